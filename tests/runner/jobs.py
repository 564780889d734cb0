# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The kinds of job in a stage: the command of each, and how its result is read."""

import re
from fractions import Fraction

from results import Result

SKIPPED = 77


def text_of(path):
    return path.read_text(errors="replace")


def reason_to_skip(log):
    """As 'skip' of lib/functions.sh gives it."""
    reasons = re.findall(r"^[^+\s]\S*: skipped: (.*)", text_of(log), re.M)
    return reasons[-1] if reasons else f"see {log}"


class Job:
    cores = 0      # its share of the machine; a job without one begins at once
    niceness = 0
    build = None   # the job that has to succeed first

    def __init__(self, tree, name, details, variables, command):
        self.name = name
        self.variables = variables
        self.command = command
        details = " ".join(details + [f"{key}={value}" for key, value in variables.items()])
        self.label = f"{name} ({details})" if details else name
        self.output = tree.builds / "output" / (re.sub(r"\W+", "-", self.label).strip("-") + ".log")

    def clear(self):
        self.output.parent.mkdir(exist_ok=True)

    def failure_so_far(self):
        """The result of a job that has not ended, if one of its cases has failed."""
        return None

    def result(self, status):
        result = Result(self.name, log=str(self.output))
        if status == 0:
            result.passed = 1
        elif status == SKIPPED:
            result.skipped = [reason_to_skip(self.output)]
        else:
            result.failed = 1
        return result


class Build(Job):
    def __init__(self, tree, name, sets=(), niceness=0):
        super().__init__(tree, "build", [name], {},
                         ["bash", tree.scripts / "build.sh", name, *sets])
        self.niceness = niceness

    def result(self, status):
        return Result(self.name, failed=int(status != 0), log=str(self.output))


class Check(Job):
    def __init__(self, tree, check):
        super().__init__(tree, check.name, [], check.variables,
                         ["bash", tree.scripts / "checks.sh", *check.name.split()])
        self.niceness = check.niceness


class Test(Job):
    """automake's drivers run and judge it, as they do for 'make check'."""

    def __init__(self, tree, name, tests, build):
        directory = tree.builds / tests.build / "tests"
        target = name.removesuffix(".sh") + ".log"
        super().__init__(tree, name, [tests.build], tests.variables,
                         ["make", "-C", directory, target])
        self.cores = Fraction(1, tests.per_core)
        self.build = build
        self._log = directory / target
        self._verdicts = self._log.with_suffix(".trs")

    def clear(self):
        super().clear()
        self._log.unlink(missing_ok=True)
        self._verdicts.unlink(missing_ok=True)

    def _cases(self, verdict):
        """What the driver has said of each case with this verdict."""
        return re.findall(rf"^{verdict}: \S+(?: \d+)?(?: -)? ?(.*)", text_of(self.output), re.M)

    def failure_so_far(self):
        failed = len(re.findall(r"^FAIL: \S+ \d+", text_of(self.output), re.M))
        return Result(self.name, failed=failed, log=str(self.output)) if failed else None

    def result(self, status):
        verdicts = []
        if status == 0 and self._verdicts.exists():
            verdicts = re.findall(r"^:test-result: (\w+)", text_of(self._verdicts), re.M)
        if not verdicts:
            return Result(self.name, failed=1, log=str(self.output))
        result = Result(self.name, passed=verdicts.count("PASS"), log=str(self._log))
        result.skipped = [case.replace(" # SKIP", ":") or reason_to_skip(self._log)
                          for case in self._cases("SKIP")]
        result.open = [re.sub(r" # \w+( open:)?", ":", case, count=1)
                       for case in self._cases("XFAIL")]
        result.failed = len(verdicts) - result.passed - len(result.skipped) - len(result.open)
        return result
