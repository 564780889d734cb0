# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What the runner prints."""

import re
from pathlib import Path


def clock(seconds):
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def failure(label, result):
    """The last things that the test did, its servers' errors, and what a sanitizer has found."""
    text = Path(result.log).read_text(errors="replace")
    own = re.split(r"^(?:\++ finish|=== .*\.log)$", text, maxsplit=1, flags=re.M)[0]
    lines = re.findall(r"^(?:FAIL|XPASS|ERROR): .*", own, re.M) + own.splitlines()[-40:]
    lines += re.findall(r"^nbdkit: .*error: .*", text, re.M)[-15:]
    for finding in re.findall(r"^=== sanitizer(?:.*\n){1,40}", text, re.M):
        lines += finding.splitlines()
    print(f"FAIL: {label}")
    for line in lines:
        print(f"| {line[:300]}")


def slowest(outcomes):
    print("The slowest tests, in seconds:\nelapsed processor")
    for label, result in sorted(outcomes.items(), key=lambda item: -item[1].elapsed)[:10]:
        print(f"{result.elapsed:7.1f} {result.processor:9.1f}  {label}")


def times(stages, results):
    rows = [(stage.name, results.seconds(stage.name), stage.minutes * 60)
            for stage in stages if stage.minutes]
    if len(rows) > 1:
        rows.append(("all", sum(row[1] for row in rows), sum(row[2] for row in rows)))
    if rows:
        print(f"{'stage':22}   time  budget")
    for name, seconds, budget in rows:
        remark = "  over its budget" if seconds > budget else ""
        print(f"{name:22} {clock(seconds):>6}  {clock(budget):>6}{remark}")


def totals(outcomes, skips_fail):
    """Lists all that has not passed, and returns the numbers of its closing line."""
    passed = sum(result.passed for result in outcomes.values())
    failed = sum(result.failed for result in outcomes.values())
    skips = [f"SKIP: {label}: {case}" for label, one in outcomes.items() for case in one.skipped]
    # A case counts once, in however many builds it is open.
    opens = sorted({f"OPEN: {one.test}: {case}" for one in outcomes.values() for case in one.open})
    failures = [f"FAIL: {label}: see {one.log}" for label, one in outcomes.items() if one.failed]
    for line in opens + skips + failures:
        print(line)
    if opens:
        print(f"{len(opens)} open")
    if skips_fail:
        failed, skips = failed + len(skips), []
    print(f"{passed} passed, {failed} failed" + (f", {len(skips)} skipped" if skips else ""))
    return passed, failed, len(skips)
