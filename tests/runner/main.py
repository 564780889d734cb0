# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""'main.py RUN [ARGUMENT...]' goes through the stages of a run.  run.sh starts it."""

import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import jobs
import report
from pool import Interrupted, Pool
from results import Results
from runs import RUNS
from stage import Check, Stage, Tests
from tree import Refusal, Tree

CHECKOUT = Path(__file__).resolve().parents[2]
# No kept build or result may depend on the caller's variables.
OF_BUILDS = "CC", "CPPFLAGS", "CFLAGS", "LDFLAGS", "LIBS", "CONFIG_SITE"
OF_TESTS = re.compile(r"DMIO_|G_|\w+SAN_OPTIONS|SHELLCHECK_OPTS|VALGRIND_OPTS")
INHERITED = "DMIO_GIT", "DMIO_PATIENCE", "DMIO_RELEASES"


def environment(tree, inherit_all):
    variables = {name: value for name, value in os.environ.items()
                 if inherit_all or name in INHERITED or not OF_TESTS.match(name)}
    if (CHECKOUT / ".git").exists():
        variables.setdefault("DMIO_GIT", str(CHECKOUT))
    variables.setdefault("DMIO_BUILDS", str(tree.builds / "releases"))
    return variables


class Run:
    def __init__(self, tree, inherit_all):
        self._tree = tree
        self._results = Results(tree.directory)
        self._pool = Pool(tree, environment(tree, inherit_all))
        self._outcomes = {}  # by label, the results that this run reports
        self._began = time.monotonic()

    def _say(self, text):
        print(f"== {report.clock(time.monotonic() - self._began):>5}  {text}")

    def _on_result(self, job, result):
        if result.failed:
            report.failure(job.label, result)
        if not isinstance(job, jobs.Build):
            self._results.add(job.label, result)
        elif not result.failed:
            self._say(f"{job.label} is done")
            return
        self._outcomes[job.label] = result

    def _execute(self, stage_name, some):
        self._pool.run(some, self._on_result,
                       lambda seconds: self._results.add_seconds(stage_name, seconds))

    def build(self, stage_name, name, sets=()):
        job = jobs.Build(self._tree, name, sets)
        self._execute(stage_name, [job])
        return job.label not in self._outcomes

    def _jobs(self, stage):
        """The later builds of a stage use the time that the first tests leave idle."""
        builds = {}
        for tests in stage.tests:
            if tests.build not in builds:
                sets = [other.set for other in stage.tests if other.build == tests.build]
                niceness = 10 + 3 * len(builds) if builds else 0
                builds[tests.build] = jobs.Build(self._tree, tests.build, sets, niceness)
            for name in tests.names(self._tree.builds / "config/tests"):
                yield jobs.Test(self._tree, name, tests, builds[tests.build])
        for check in stage.checks:
            yield jobs.Check(self._tree, check)

    def _run_stage(self, stage):
        every, due = list(self._jobs(stage)), []
        for job in every:
            if not stage.repeats and (result := self._results.settled(job.label)):
                self._outcomes[job.label] = result
            else:
                due.append(job)
        self._say(f"{stage.name}: {len(due)} of {len(every)} tests to run")
        builds = list(dict.fromkeys(job.build for job in due if job.build))
        self._execute(stage.name, builds + due)
        self._outcomes |= self._results.failures({job.name for job in every})

    def run(self, stages, skips_fail):
        """Returns how many cases have passed, failed and been skipped."""
        self._say(f"builds and results are in {self._tree.directory}")
        if self.build(stages[0].name, "config"):
            for stage in stages:
                self._run_stage(stage)
        self._say("end")
        report.slowest(self._outcomes)
        report.times(stages, self._results)
        return report.totals(self._outcomes, skips_fail)


def stages_of(mode, arguments):
    if mode == "named":
        # The variable sets these results apart: the caller's own may have changed the tests.
        tests = Tests("plain", " ".join(arguments), 3, {"DMIO_BY_NAME": "yes"})
        return [Stage("named", 0, [tests], repeats=True)]
    if mode == "lint":
        return [Stage("lint", 0, checks=[Check("lint")])]
    stages = {stage.name: stage for stage in RUNS["short" if mode == "ci" else mode]}
    for name in arguments:
        if name not in stages:
            raise Refusal(f"there is no stage '{name}'; name one of these: {' '.join(stages)}")
    return [stages[name] for name in arguments or stages]


def test(store, mode, arguments):
    stages = stages_of(mode, arguments)
    run = Run(Tree(CHECKOUT, store), inherit_all=mode == "named")
    passed, failed, skipped = run.run(stages, skips_fail=mode == "ci")
    if failed:
        return 1
    # Somebody who is not root cannot run all, and still wants to know whether the rest works.
    return jobs.SKIPPED if not passed or (skipped and mode not in ("short", "named")) else 0


def search(store, arguments):
    tree = Tree(CHECKOUT, store)
    run = Run(tree, inherit_all=True)
    if not (run.build("search", "config") and run.build("search", "plain", ["histories"])):
        return 1
    os.set_inheritable(tree.run_lock, True)
    os.set_inheritable(tree.jobs_lock, True)
    os.chdir(tree.builds / "plain/tests")
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores these
        signal.signal(number, signal.SIG_DFL)
    os.execvpe("bash", ["bash", CHECKOUT / "tests/sim/search.sh", *arguments],
               environment(tree, inherit_all=True))


def main(mode, *arguments):
    sys.stdout.reconfigure(line_buffering=True, errors="replace")
    os.umask(0o022)
    for name in "MAKEFLAGS", "MAKELEVEL", "MFLAGS", "AM_COLOR_TESTS", *OF_BUILDS:
        os.environ.pop(name, None)
    if mode == "ci":
        with tempfile.TemporaryDirectory(prefix="dmio-runs.") as store:
            os.chmod(store, 0o755)
            return test(Path(store), mode, arguments)
    store = Path(os.environ.get("DMIO_RUNS") or f"/var/tmp/dmio-runs-{os.geteuid()}").absolute()
    return search(store, arguments) if mode == "search" else test(store, mode, arguments)


try:
    sys.exit(main(*sys.argv[1:]))
except (Refusal, OSError, subprocess.CalledProcessError) as error:
    print(f"run.sh: {error}", file=sys.stderr)
    sys.exit(2)
except (Interrupted, KeyboardInterrupt) as interruption:
    print("run.sh: interrupted; repeat the command to run the remaining tests", file=sys.stderr)
    sys.exit(128 + (interruption.args[0] if interruption.args else signal.SIGINT))
