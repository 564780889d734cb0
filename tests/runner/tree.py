# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The directory that is kept for one state of the source, named by the hash of its files.

    lock           held by the runner
    jobs.lock      held by its supervisors, which take a moment to end after it is killed
    results.json   see results.py, also for reserve
    failed/        the logs of the tests that have failed
    builds/        a copy of the files, and all that is made of them; only recent trees have it
"""

import fcntl
import hashlib
import os
import stat
import subprocess
import time

TREES_WITH_BUILDS = 3


class Refusal(Exception):
    """The run cannot begin.  The message has the remedy."""


def read_source(checkout):
    """The name, mode and contents of each file that git would commit."""
    script = "set -o pipefail; . tests/lib/source.sh; list_source"
    listed = subprocess.run(["bash", "-c", script], cwd=checkout, stdout=subprocess.PIPE)
    if listed.returncode != 0:
        raise Refusal(f"the files of {checkout} cannot be listed; see what 'git status' says")
    files = []
    for name in sorted(set(os.fsdecode(listed.stdout).split("\0")[:-1])):
        path = checkout / name
        if not path.is_file():
            raise Refusal(f"{path} is no file; remove it, or let git ignore it")
        mode = 0o755 if path.stat().st_mode & stat.S_IXUSR else 0o644
        files.append((name, mode, path.read_bytes()))
    return files


def hash_of(files):
    digest = hashlib.sha256()
    for name, mode, contents in files:
        digest.update(b"%s\0%o %d\0%s" % (os.fsencode(name), mode, len(contents), contents))
    return digest.hexdigest()[:16]


def make_store(store):
    """Others may read it, as some tests run programs as another user."""
    store.mkdir(parents=True, exist_ok=True)
    found = store.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
        raise Refusal(f"{store} is not a directory that only you can write to; "
                      "remove it, or name another in DMIO_RUNS")


def lock(path, seconds=0):
    """A descriptor that holds the lock, or None."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    deadline = time.monotonic() + seconds
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return descriptor
        except BlockingIOError:
            if time.monotonic() >= deadline:
                os.close(descriptor)
                return None
            time.sleep(0.1)


def remove(directory):
    if directory.exists():
        subprocess.run(["chmod", "-R", "u+w", directory], check=True)  # for distcheck
        subprocess.run(["rm", "-rf", "--one-file-system", directory], check=True)


def prune(store):
    locks = sorted(store.glob("*/jobs.lock"), key=lambda path: path.stat().st_mtime)
    for path in locks[:-TREES_WITH_BUILDS]:
        if (held := lock(path)) is not None:
            builds, pruned = path.with_name("builds"), path.with_name("pruned")
            remove(pruned)
            if builds.exists():
                remove(builds.rename(pruned))  # half of a build must not pass for one
            os.close(held)


class Tree:
    def __init__(self, checkout, store):
        if store.resolve().is_relative_to(checkout):
            raise Refusal(f"{store} is inside the checkout; name another directory in DMIO_RUNS")
        files = read_source(checkout)
        make_store(store)
        self.directory = store / hash_of(files)
        self.builds = self.directory / "builds"
        self.scripts = self.builds / "files/tests/runner"
        self.directory.mkdir(exist_ok=True)
        self.run_lock = lock(self.directory / "lock")
        if self.run_lock is None:
            raise Refusal(f"another run is using {self.directory}; wait for it, or interrupt it")
        self.jobs_lock = lock(self.directory / "jobs.lock", 90)
        if self.jobs_lock is None:
            raise Refusal("the tests of the last run do not end; "
                          f"'fuser -v {self.directory}/jobs.lock' shows them")
        os.utime(self.jobs_lock)
        prune(store)
        if not (self.builds / "files").exists():
            self._copy(files)

    def _copy(self, files):
        copy = self.builds / "files.new"
        for name, mode, contents in files:
            path = copy / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(contents)
            path.chmod(mode)
        copy.rename(self.builds / "files")
