# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Measure peers in turn, until their ratios are steady.

What else the machine does weighs alike on measurements that are next to each other.  So a ratio is taken in each round,
and the median of these counts.  Its spread is the interval in which the true median lies with a confidence of 95 %,
which is found from the order of the ratios alone, whatever their distribution is.
"""

import math
import statistics
import time
from collections import namedtuple
from typing import Callable, TypeVar

STEADY = 0.05                   # the widest spread, as a part of the median
FEWEST = 10                     # rounds, unless the time is over
FEWEST_LATE = 3                 # and then

Result = TypeVar("Result")

# sign: ">=" or "<=".
Aim = namedtuple("Aim", "sign bound")

# A figure of a peer, or its ratio to that of another one.
Comparison = namedtuple("Comparison", "peer over aim", defaults=(None, None))


def at_least(bound):
    return Aim(">=", bound)


def at_most(bound):
    return Aim("<=", bound)


def compare(comparison, values):
    """values: peer -> a figure of each round.  Returns the comparison's."""
    if comparison.over is None:
        return values[comparison.peer]
    return [a / b for a, b in zip(values[comparison.peer], values[comparison.over])]


def spread(rounds):
    """With too few rounds for that confidence: the smallest and the largest."""
    n, ordered = len(rounds), sorted(rounds)
    outside = max(math.floor(n / 2 - 0.98 * math.sqrt(n)) - 1, 0)
    return ordered[outside], ordered[-1 - outside]


def is_steady(rounds, steady=STEADY):
    low, high = spread(rounds)
    return len(rounds) >= FEWEST and high - low <= steady * statistics.median(rounds)


def judge(rounds, aim, exact, fixed=False, steady=STEADY):
    """exact: the figures are counted, and not timed; then each of them has to meet the aim.
    fixed: the number of rounds was given, so they need not be steady.
    """
    def meets(value):
        return value >= aim.bound if aim.sign == ">=" else value <= aim.bound

    if exact:
        return "met" if all(map(meets, rounds)) else "MISSED"
    if not fixed and not is_steady(rounds, steady):
        return "not steady"
    met = meets(statistics.median(rounds))
    close = any(meets(end) != met for end in spread(rounds))
    return ("met" if met else "MISSED") + (", narrowly" if close else "")


def in_turn(measures, comparisons, options, steady=None):
    """measures: peer -> function that gives a figure.  Returns peer -> a figure of each round.

    After the first rounds only those peers go on whose comparison has an aim and is not steady yet.  The order is turned
    round each time, as it matters who comes first.

    steady: the widest spread, if it is not STEADY; then all comparisons have to reach that, also those without an aim.
    """
    values = {peer: [] for peer in measures}
    peers, end = list(measures), time.monotonic() + options.limit
    aimed = [each for each in comparisons if each.aim is not None or steady]
    n = 0
    while peers and (n < FEWEST_LATE or time.monotonic() < end):
        for peer in peers[::-1] if n % 2 else peers:
            values[peer].append(measures[peer]())
        n += 1
        if n >= FEWEST:
            aimed = [each for each in aimed if not is_steady(compare(each, values), steady or STEADY)]
            peers = [peer for peer in peers if any(peer in (each.peer, each.over) for each in aimed)]
    return values


def fixed_rounds(measures: dict[str, Callable[[], Result]], rounds: int) -> dict[str, list[Result]]:
    """As in_turn, for measurements that take too long to go on until they are steady."""
    results: dict[str, list[Result]] = {peer: [] for peer in measures}
    for n in range(rounds):
        for peer in reversed(measures) if n % 2 else measures:
            results[peer].append(measures[peer]())
    return results
