# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Run the commands of a page of the manual as they stand there, and compare what they print.

Commands are in blocks marked "console", after a prompt, and go on after a backslash at the end of
a line.  Each must succeed.  The lines up to the next prompt are its standard output, where "..."
stands for any text, and alone in a line for any number of lines.

The prompt "$" is a shell in the current directory.  "NAME$" is a shell in the network namespace
and the subdirectory NAME, and "each$" is all of --hosts in turn.

Servers that go into the background become children of this process.  It reaps them, and ends only
those that it has not reaped, so it never signals a process id that another process may have got.
"""

import argparse
import ctypes
import dataclasses
import os
import pathlib
import re
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time

PATIENCE = 120  # seconds for one command
PR_SET_CHILD_SUBREAPER = 36


@dataclasses.dataclass
class Command:
    line: int
    host: str
    text: str
    output: list


def read_commands(page, section):
    """The commands of the page, or of its section with that heading."""
    commands = []
    heading = block = command = None
    for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("```"):
            block, command = (line[3:] if block is None else None), None
            if block not in (None, "console", "text"):
                sys.exit(f"{page}:{number}: a block must be marked 'console' or 'text'")
        elif block is None and line.startswith("#"):
            heading = line.lstrip("# ")
        elif block != "console" or section not in (None, heading):
            continue
        elif command and command.text.endswith("\\"):
            command.text += "\n" + line
        elif prompt := re.match(r"([a-z]*)\$ (.*)", line):
            command = Command(number, prompt[1], prompt[2], [])
            commands.append(command)
        elif command:
            command.output.append(line)
        else:
            sys.exit(f"{page}:{number}: no prompt")
    return commands


def matches(expected, output):
    pattern = "".join(
        r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
        for line in expected)
    return re.fullmatch(pattern, output) is not None


def reap():
    """Reap the children that have ended; none may have crashed.  True if there are more."""
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return False
        if pid == 0:
            return True
        if os.WIFSIGNALED(status):
            sys.exit(f"process {pid} has ended by signal {os.WTERMSIG(status)}")


def children():
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            parent = int(stat.read_bytes().rpartition(b")")[2].split()[1])
        except (OSError, IndexError):
            continue
        if parent == os.getpid():
            yield int(stat.parent.name)


def kill_children():
    """Also their children, which become ours as their parents end."""
    while pids := list(children()):
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        for pid in pids:
            os.waitpid(pid, 0)


def await_condition(condition, what):
    """The condition does the pausing."""
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"{what} after {PATIENCE} s")


class Shell:
    """One bash, so that variables last from one command to the next."""

    def __init__(self, host):
        enter = ["ip", "netns", "exec", host] if host else []
        self.process = subprocess.Popen(enter + ["bash", "-u", "-o", "pipefail"], cwd=host or ".",
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def has_answered(self):
        reap()
        return bool(select.select([self.process.stdout], [], [], 0.02)[0])

    def run(self, text):
        """Returns the exit status and the standard output."""
        with tempfile.NamedTemporaryFile("r", dir=".", encoding="utf-8") as output:
            path = shlex.quote(os.path.abspath(output.name))
            script = f"eval {shlex.quote(text)} < /dev/null > {path}; echo $?\n"
            self.process.stdin.write(script.encode())
            await_condition(self.has_answered, "the command has not ended")
            return int(self.process.stdout.readline() or -1), output.read()


def run(args, shells):
    commands = read_commands(args.page, args.section)
    commands = [c for c in commands if c.text.split()[0] not in args.omit]
    if not commands:
        sys.exit(f"{args.page}: no commands")
    for command in commands:
        for host in args.hosts if command.host == "each" else [command.host]:
            print(f"{host}$ {command.text}", flush=True)
            if host not in shells:
                shells[host] = Shell(host)
            status, output = shells[host].run(command.text)
            print(output, end="", flush=True)
            if status != 0:
                sys.exit(f"{args.page}:{command.line}: exit status {status}")
            if not matches(command.output, output):
                sys.exit(f"{args.page}:{command.line}: the page shows other output")


def all_have_ended():
    time.sleep(0.02)
    return not reap()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("page", type=pathlib.Path)
    parser.add_argument("--section", help="only the commands under this heading")
    parser.add_argument("--omit", nargs="+", default=[], help="programs that are not run")
    parser.add_argument("--hosts", nargs="+", default=[])
    parser.add_argument("--leaves-servers", action="store_true",
                        help="the page need not stop what it starts")
    args = parser.parse_args()

    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0) != 0:
        sys.exit("cannot become a subreaper")
    for number in signal.SIGHUP, signal.SIGTERM:
        signal.signal(number, lambda *_: sys.exit("ended by a signal"))
    shells = {}
    try:
        run(args, shells)
        if not args.leaves_servers:
            for shell in shells.values():
                shell.process.stdin.close()
            await_condition(all_have_ended, "a server of the page still runs")
    finally:
        for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)
        kill_children()


if __name__ == "__main__":
    main()
