# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""'supervise.py COMMAND...' runs the command, and leaves none of its descendants behind.

Standard input is a pipe from the runner.  Its end interrupts the command, so that also happens when
the runner is killed.  This process then dies by a signal; otherwise it has the command's status.
"""

import contextlib
import ctypes
import os
import select
import signal
import subprocess
import sys
import time

PR_SET_CHILD_SUBREAPER = 36
CLEANUP_SECONDS = 30  # for a test to unmount its file systems and to detach its devices


def descendants():
    """Their ids, parents first."""
    children = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            with open(f"/proc/{pid}/stat", "rb") as stat:
                parent = int(stat.read().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(pid))
    found = [os.getpid()]
    for pid in found:
        found += children.pop(pid, [])
    return found[1:]


def signal_all(*signals):
    for pid in descendants():
        for number in signals:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, number)


def all_end_within(seconds):
    deadline = time.monotonic() + seconds
    try:
        while True:
            if os.waitpid(-1, os.WNOHANG)[0] == 0:
                if time.monotonic() >= deadline:
                    return False
                time.sleep(0.05)
    except ChildProcessError:
        return True


def end_descendants(grace):
    if all_end_within(0):
        return True
    signal_all(signal.SIGTERM, signal.SIGCONT)
    for seconds in [grace] + [1] * CLEANUP_SECONDS:
        if all_end_within(seconds):
            return True
        signal_all(signal.SIGKILL)
    print(f"these processes do not end: {descendants()}", file=sys.stderr)
    return False


def wait(child, signals):
    """Its exit status, or None at an interruption.  Orphans are reaped meanwhile."""
    while sys.stdin not in select.select([sys.stdin, signals], [], [])[0]:
        if set(os.read(signals, 4096)) != {signal.SIGCHLD}:
            break
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            if ended[0] == child.pid:
                status = os.waitstatus_to_exitcode(ended[1])
                return status if status >= 0 else 128 - status
    return None


def main():
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        sys.exit(f"cannot become a subreaper: {os.strerror(ctypes.get_errno())}")
    signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(wakeup)
    for number in signal.SIGCHLD, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM:
        signal.signal(number, lambda *_: None)
    # In our process group, so that a signal to that is an interruption and no failure.
    child = subprocess.Popen(sys.argv[1:], stdin=subprocess.DEVNULL)
    status = wait(child, signals)
    if status is None:
        end_descendants(CLEANUP_SECONDS)
        signal.raise_signal(signal.SIGKILL)
    sys.exit(status if end_descendants(2) else 1)


main()
