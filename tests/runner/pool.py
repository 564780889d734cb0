# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Runs jobs side by side, each under supervise.py, until they are done or a signal arrives."""

import contextlib
import os
import signal
import subprocess
import sys
import time

from tree import Refusal

MARK = "DMIO_JOB_OF"  # in the environment of all processes of a job: mark_of() its tree
CLEANUP_SECONDS = 30


class Interrupted(Exception):
    """Its argument is the signal."""


def mark_of(tree):
    """The path is not enough, since a run in a chroot or container can have the same one."""
    found = tree.directory.stat()
    return f"{found.st_dev}:{found.st_ino}:{tree.directory.resolve()}"


def marked(tree):
    """The ids of the processes that jobs of this tree have started."""
    mark = os.fsencode(f"{MARK}={mark_of(tree)}")
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as environment:
            if mark in environment.read().split(b"\0"):
                found.append(int(pid))
    return found


def end_orphans(tree):
    """The tree is locked, so a process that has its mark has lost its supervisor."""
    for number in signal.SIGTERM, signal.SIGKILL:
        for pid in marked(tree):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
                os.kill(pid, signal.SIGCONT)
        deadline = time.monotonic() + CLEANUP_SECONDS
        while (left := marked(tree)) and time.monotonic() < deadline:
            time.sleep(0.1)
        if not left:
            return
    raise Refusal(f"these processes of the last run do not end: {left}; end them, and try again")


class Pool:
    def __init__(self, tree, environment):
        end_orphans(tree)
        self._tree = tree
        self._environment = environment | {MARK: mark_of(tree)}
        self._cores = len(os.sched_getaffinity(0))
        self._running = {}  # by job, its supervisor and when it began
        self._signal = None
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._interrupt)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
            signal.signal(signal.SIGHUP, self._interrupt)

    def _interrupt(self, number, _frame):
        self._signal = number

    def _start(self, job):
        job.clear()
        command = [sys.executable, "-IS", self._tree.scripts / "supervise.py",
                   "nice", "-n", str(job.niceness), *job.command]
        with job.output.open("w") as output:
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output,
                                       cwd=self._tree.builds, env=self._environment | job.variables,
                                       pass_fds=[self._tree.jobs_lock], process_group=0)
        self._running[job] = process, time.monotonic()

    def _start_ready(self, waiting):
        """In their order, so that small jobs do not keep a large one waiting."""
        free = self._cores - sum(job.cores for job in self._running)
        for job in list(waiting):
            if job.build not in self._running:
                free -= job.cores
                if free < 0:
                    break
                waiting.remove(job)
                self._start(job)

    def _reap(self, job):
        """Its result, or None while it runs."""
        process, began = self._running[job]
        pid, status, usage = os.wait4(process.pid, os.WNOHANG)
        if pid:
            process.returncode = os.waitstatus_to_exitcode(status)
        if self._signal or os.WIFSIGNALED(status):
            raise Interrupted(self._signal or signal.SIGTERM)
        if not pid:
            return None
        process.stdin.close()
        del self._running[job]
        result = job.result(process.returncode)
        result.elapsed = round(time.monotonic() - began, 1)
        result.processor = round(usage.ru_utime + usage.ru_stime, 1)
        return result

    def _stop(self):
        for process, _ in self._running.values():
            process.stdin.close()
        for process, _ in self._running.values():
            process.wait()  # a supervisor bounds its own waits
        self._running.clear()

    def run(self, jobs, on_result, on_time):
        """Calls on_result(job, result) for each job that ends by itself, and on_time(seconds) as
        time passes.  Tests are left out if their build fails."""
        waiting = sorted(jobs, key=lambda job: job.cores > 0)
        counted = time.monotonic()
        try:
            while waiting or self._running:
                self._start_ready(waiting)
                time.sleep(0.1)
                for job in list(self._running):
                    if result := self._reap(job):
                        on_result(job, result)
                        if result.failed:
                            waiting = [other for other in waiting if other.build is not job]
                if (seconds := time.monotonic() - counted) > 5:
                    on_time(seconds)
                    counted += seconds
        except Interrupted:
            for job in self._running:
                if result := job.failure_so_far():
                    on_result(job, result)
            raise
        finally:
            self._stop()
            on_time(time.monotonic() - counted)
