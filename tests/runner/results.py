# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What the tests of one tree have shown, and how long its stages have taken."""

import json
import os
import shutil
from dataclasses import dataclass, field

from tree import Refusal

# Bytes that are set aside, so that a test which has filled the disk is still recorded.
RESERVE = 1 << 19


@dataclass
class Result:
    """Of one test.  A script is one case, and a TAP program has many."""
    test: str
    passed: int = 0
    failed: int = 0
    skipped: list = field(default_factory=list)  # for each such case, its name and the reason
    open: list = field(default_factory=list)     # the same for expected failures
    log: str = ""
    elapsed: float = 0
    processor: float = 0


class Results:
    """They are kept by the job's label, which names the test, its build and its variables."""

    def __init__(self, directory):
        self._file = directory / "results.json"
        self._logs = directory / "failed"
        self._results = {}
        self._seconds = {}
        self._logs.mkdir(exist_ok=True)
        self._reserve = directory / "reserve"
        self._reserve.write_bytes(os.urandom(RESERVE))
        if self._file.exists():
            try:
                stored = json.loads(self._file.read_text())
                self._results = {label: Result(**one) for label, one in stored["results"].items()}
                self._seconds = stored["seconds"]
            except (ValueError, KeyError, TypeError) as error:
                raise Refusal(f"{self._file} is damaged ({error}); remove {directory}") from error

    def _save(self):
        new = self._file.with_suffix(".new")
        text = json.dumps({"results": self._results, "seconds": self._seconds}, default=vars)
        try:
            new.write_text(text)
        except OSError:
            self._reserve.unlink(missing_ok=True)
            new.write_text(text)
        new.replace(self._file)

    def settled(self, label):
        """The result, unless the test has yet to run or has skipped something."""
        result = self._results.get(label)
        return result if result and (result.failed or not result.skipped) else None

    def failures(self, tests):
        """Those of these tests by label, in whatever build or run they happened."""
        return {label: result for label, result in self._results.items()
                if result.failed and result.test in tests}

    def add(self, label, result):
        """Nothing replaces a failure."""
        if label in self.failures([result.test]):
            return
        if result.failed:
            name = f"{len(os.listdir(self._logs)) + 1}-{os.path.basename(result.log)}"
            result.log = str(shutil.move(result.log, self._logs / name))
        self._results[label] = result
        self._save()

    def seconds(self, stage):
        return self._seconds.get(stage, 0)

    def add_seconds(self, stage, seconds):
        self._seconds[stage] = self.seconds(stage) + seconds
        self._save()
