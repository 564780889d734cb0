# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The bench's own programs, compiled from the C files beside this one."""

import os
import subprocess

from servers import Failure

HERE = os.path.dirname(os.path.realpath(__file__))
BUILD_TIMEOUT = 300
SHARED = ["-shared", "-fPIC"]

# name -> (options of the compiler, packages).
PROGRAMS = {
    "load": ([], ["libnbd", "glib-2.0"]),
    "floor": (SHARED, ["nbdkit"]),
    "floor-direct": (SHARED, ["nbdkit"]),
    "count-syncs": (SHARED, []),
}

path = {}                       # name -> the program, once it is built


def run_tool(*argv):
    run = subprocess.run(argv, stdin=subprocess.DEVNULL, text=True, capture_output=True, timeout=BUILD_TIMEOUT)
    if run.returncode != 0:
        raise Failure("%s failed:\n%s" % (argv[0], run.stderr.strip()))
    return run.stdout


def build(directory):
    for name, (flags, packages) in PROGRAMS.items():
        path[name] = os.path.join(directory, name + (".so" if flags == SHARED else ""))
        libraries = run_tool("pkg-config", "--cflags", "--libs", *packages).split() if packages else []
        run_tool("cc", "-O2", "-g", *flags, "-o", path[name], os.path.join(HERE, name + ".c"), *libraries)
