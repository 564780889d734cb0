# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Print the machine, the table and its summary, and draw the plots."""

import os
import platform
import statistics
import subprocess
import sys

from helpers import HERE
from rounds import STEADY, compare, judge, spread
from servers import SERVER_TIMEOUT, Failure, file_system, private_directory

WIDTH = 48                      # of the table's first column
TOP = 12                        # functions listed

# How a figure is printed.
UNITS = {
    "iops": "%.0f/s",
    "bandwidth": "%.0f MiB/s",
    "latency": "%.3f ms",
    "cost": "%.2f us",
    "peak": "%.1f MiB",
    "kib": "%.0f KiB",
    "mib": "%.0f MiB",
    "seconds": "%.2f s",
    "number": "%.3f",
}


def progress(text):
    if sys.stderr.isatty():
        print("\r\033[K" + text, end="", file=sys.stderr, flush=True)


# -------------------------------------------------------------- machine

def output(*argv):
    try:
        run = subprocess.run(argv, stdin=subprocess.DEVNULL,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                             text=True, errors="replace",
                             timeout=SERVER_TIMEOUT)
    except OSError as e:
        return [str(e)]
    return run.stdout.splitlines() or ["(no answer)"]


def machine():
    return "%d cores, %s, Linux %s" % (len(os.sched_getaffinity(0)),
                                       cpu_model(), platform.release())


def cpu_model():
    with open("/proc/cpuinfo") as f:
        for line in f:
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.machine()


def io_uring(options):
    for line in output("nbdkit", "--dump-plugin", options.plugin):
        if line.startswith("dmio_io_uring="):
            return line.partition("=")[2]
    return "no (not in this version)"


def print_machine(options):
    print("machine:  %s, load %.2f" % (machine(), os.getloadavg()[0]))
    print("versions: %s; %s; %s; %s"
          % (output("nbdkit", options.plugin, "--version")[-1],
             output("nbdkit", "--version")[0],
             output("qemu-nbd", "--version")[0],
             output("valgrind", "--version")[0]))
    print("io_uring: %s" % io_uring(options))
    print("files:    on %s, those on a disk on %s"
          % (file_system(options.dir), file_system(options.disk_dir)))
    print("run:      rounds of %g s, for at most %g s a case" % (options.seconds, options.limit))


# ---------------------------------------------------------------- table

class Table:
    """Prints results as they come, and remembers what became of the aims."""

    def __init__(self):
        self.aims = []          # (text, verdict)

    def head(self):
        print()
        print(self.columns("", "median", "spread", "rounds", "aim"))

    @staticmethod
    def columns(what, median, interval, rounds, aim):
        return ("%-*s  %10s  %-20s  %6s  %s" % (WIDTH, what, median, interval, rounds, aim)).rstrip()

    def figures(self, name, figure, values, comparisons, exact=False, fixed=False, steady=STEADY):
        """values: peer name -> one of each round.  exact: they are counted, and not timed.  fixed: see judge."""
        progress("")
        print(name)
        for comparison in comparisons:
            self.comparison(name, comparison, compare(comparison, values), UNITS[figure], exact, fixed, steady)
        print("  " + ", ".join("%s %s" % (peer, UNITS[figure] % statistics.median(rounds))
                               for peer, rounds in values.items()), flush=True)

    def comparison(self, name, comparison, rounds, unit, exact, fixed, steady):
        what, median, aim = comparison.peer, statistics.median(rounds), comparison.aim
        if comparison.over is not None:
            what, unit = "%s / %s" % (what, comparison.over), "%.3f"
        ends = (min(rounds), max(rounds)) if exact else spread(rounds)
        verdict = ""
        if aim is not None:
            verdict = judge(rounds, aim, exact, fixed, steady)
            self.aims.append(("%s: %s" % (name, what), verdict))
            verdict = "%s %g  %s" % (aim.sign, aim.bound, verdict)
        print(self.columns("  " + what, unit % median, "..".join(unit % each for each in ends), len(rounds), verdict))

    def instructions(self, name, counted):
        print(name)
        print("  %.0f in our own code for a 4 KiB write to 2 regions, of %.0f"
              " in the process" % (sum(counted.own.values()), counted.all))
        for function, instructions in counted.own.most_common(TOP):
            print("  %8.0f  %s" % (instructions, function))

    def summary(self):
        if self.aims:
            print("\n%d of %d aims met" % (sum(verdict.startswith("met") for _, verdict in self.aims), len(self.aims)))
        for what, verdict in self.aims:
            if verdict != "met":
                print("  %s: %s" % (verdict.lower(), what))


# ---------------------------------------------------------------- plots

def points(plot, case, peers, results):
    """x -> series -> values of each round."""
    table = {}
    for load in case.loads:
        for peer in peers:
            row = table.setdefault(plot.x(peer, load), {})
            row[plot.series(peer, load)] = results[load.name][peer.name]
    return table


def draw(case, peers, results, options):
    """Write the plot of a case as an SVG file; returns its name."""
    plot = case.plot
    table = points(plot, case, peers, results)
    series = list(next(iter(table.values())))
    file = os.path.join(options.plots, plot.name + ".svg")
    with private_directory(options.dir) as directory:
        data = os.path.join(directory, "data")
        with open(data, "w") as f:
            print("x", "text", *(name + "\t\t" for name in series),
                  sep="\t", file=f)
            for x, row in sorted(table.items()):
                print(x, plot.tick(x),
                      *("%g\t%g\t%g" % (statistics.median(row[name]), *spread(row[name]))
                        for name in series), sep="\t", file=f)
        title = "%s\n%s" % (plot.title, machine())
        run = subprocess.run(
            ["gnuplot", "-c", os.path.join(HERE, "plot.gp"), file, data,
             str(len(series)), title, plot.x_label, plot.y_label],
            stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if run.returncode != 0:
        raise Failure("gnuplot: %s" % run.stderr.strip())
    return file
