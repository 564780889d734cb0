# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Read the #include lines of lib/ and plugin/, below the directory that is the argument.

Fails if a file includes one of a room above its own, if files include each other in a circle,
where a source and the header of the same name count as one, or if a file defines a name that
begins with nbd_: those are libnbd's, and its next release may have the same one.

In rooms that have a header for all their files, the linker's view would be needed to see
circles of calls; the header's comment says who lies above whom.
"""

import os
import re
import sys

# From the bottom up.  The public header is below all.
ROOMS = [
    "lib", "lib/base", "lib/block-device", "lib/block-device/file",
    "lib/block-device/nbd", "lib/dm-io", "lib/dm-log", "lib/dm-sum", "lib/dm-mirror",
    "lib/volume", "plugin/text", "plugin/control", "plugin/tool", "plugin/request", "plugin/leg", "plugin",
]
INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"', re.M)
LIBNBD = re.compile(r'^(?:extern .*|(?:struct|enum|union) )?\b(nbd_\w+) [({]', re.M)


def sources(top):
    for part in "lib", "plugin":
        for folder, _, names in os.walk(os.path.join(top, part)):
            for name in names:
                if name.endswith((".c", ".h")):
                    yield os.path.relpath(os.path.join(folder, name), top)


def find(name, files):
    for part in "lib", "plugin":
        path = os.path.join(part, name)
        if path in files:
            return path
    return None


def circle(graph):
    """A list of files that include each other in a circle, or None."""
    done, path = set(), []

    def visit(unit):
        if unit in path:
            return path[path.index(unit):] + [unit]
        if unit in done:
            return None
        path.append(unit)
        for other in sorted(graph.get(unit, ())):
            found = visit(other)
            if found:
                return found
        done.add(path.pop())
        return None

    for unit in sorted(graph):
        found = visit(unit)
        if found:
            return found
    return None


def main(top):
    files = set(sources(top))
    wrong, graph = [], {}
    for path in sorted(files):
        room = os.path.dirname(path)
        if room not in ROOMS:
            wrong.append(f"{path}: {room} is not one of the rooms")
            continue
        with open(os.path.join(top, path), encoding="utf-8") as f:
            text = f.read()
        names = INCLUDE.findall(text)
        for name in LIBNBD.findall(text):
            wrong.append(f"{path}: {name} may become a name of libnbd")
        for name in names:
            other = find(name, files)
            if other is None:
                wrong.append(f"{path}: includes {name}, which is not there")
                continue
            above = ROOMS.index(os.path.dirname(other)) > ROOMS.index(room)
            if above:
                wrong.append(f"{path}: includes {name} from a room above")
            units = os.path.splitext(path)[0], os.path.splitext(other)[0]
            if units[0] != units[1]:
                graph.setdefault(units[0], set()).add(units[1])
    found = circle(graph)
    if found:
        wrong.append("a circle: " + " -> ".join(found))
    if len(files) < 50:
        wrong.append(f"only {len(files)} files in {top}")
    for line in wrong:
        print(line, file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
