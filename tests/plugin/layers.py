# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""layers.py SOURCE BUILD: check the structure of lib/ and plugin/, by nm on the built objects.

A layer is a directory, with its FOLDERS.  A module is a header X.h with X.c and each X-*.c that
has no header of its own; any other .c file is a module by itself.  X-private.h is part of X.  These
are faults:

- a call or an #include of a layer above; modules that call, or files that include, in a circle;
- a directory with more than MOST_FILES files;
- a name of ours that begins with nbd_, as the next libnbd may have it; nbdkit's names in lib/;
- writable global data, exit, printing and asking in the layers of which a process can have many
  instances;
- a call that can open a member for writing, or make, rename or delete a file, beside the gate (L7).

To take the address of a function, or to use a variable, counts as a call.  $CC is the compiler of
the build, which is needed if the objects were made for link-time optimization.
"""

import collections
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

# From the bottom up, as in HACKING.md.
LAYERS = [
    "lib", "lib/base", "lib/block-device", "lib/block-device/file", "lib/block-device/nbd",
    "lib/dm-io", "lib/dm-log", "lib/dm-sum", "lib/dm-mirror", "lib/config", "lib/inspect",
    "lib/cluster", "lib/devices", "lib/assemble", "lib/backup", "lib/volume",
    "lib/offline", "lib/backup/target", "lib/create", "lib/host",
    "plugin/text", "plugin/control", "plugin/tool", "plugin/csi", "plugin/request",
    "plugin/leg", "plugin",
]
FOLDERS = {
    "plugin/csi": "controller pods",
    "lib/block-device/file": "timeout",
    "lib/cluster": "machines rebuild",
    "lib/dm-mirror": "members io repair monitor",
    "lib/host": "commands",
    "lib/volume": "machines members scrub snapshots",
    "plugin/leg": "connections writes",
    "plugin/tool": "attach backup create disks machines service status",
}
MOST_FILES = 30  # in a directory, beside those of tests/lint/exempt
# These count as one module: sparse-zero.c makes requests of the layer that it serves.
ONE_MODULE = ["lib/block-device"]

EXITS = r"_?exit|_Exit|quick_exit|v?errx?"
PRINTS = (r"(__)?(v?[fd]?printf|v?syslog)(_chk)?|f?puts|putchar|perror|v?warnx?|stdout|stderr"
          r"|g_print|g_printerr|g_v?f?printf")
ASKS = r"stdin|getchar|getpass|(__isoc\d+_)?v?scanf|isatty|getopt\w*|g_option_\w+"
OPENS_OR_CLOSES = r"(bdev|dm_log)_(release|reopen)|dm_bdev_open|bdev_open_begin|dm_sum_close_unused"
# The layers without global state, and what they must not use.  A volume logs through its owner,
# and opens and closes the members for its mirror.
FORBIDDEN = {
    "lib/dm-mirror": re.compile(f"{EXITS}|{PRINTS}|{OPENS_OR_CLOSES}"),
    **{f"lib/{layer}": re.compile(f"{EXITS}|{PRINTS}|{ASKS}|g_logv?|g_log_structured.*")
       for layer in ["config", "inspect", "cluster", "devices", "assemble", "backup", "volume",
                     "offline", "backup/target", "create", "host"]},
}
# From this layer up, only these files may make these calls.  None of those below the gate's own is
# for a member of a volume.
GATED_FROM = "lib/config"
GATED = re.compile(r"(?:__)?(dm_bdev_open|bdev_open_begin|file_bdev_open|nbdev_begin"
                   r"|open_file_(?:create|open|get)|small_file_write|g_file_set_contents"
                   r"|(?:g_)?(?:f?open|creat|unlink|remove|rename|truncate|symlink|link|mkstemp))"
                   r"(?:at2?)?(?:_full)?(?:64)?(?:_2)?")
MAY_CALL = {
    "lib/devices/write-gate.c": "bdev_open_begin open open_file_create rename small_file_write"
                                " symlink truncate unlink",
    # Restore points, in a directory of their own.
    "lib/backup/folder-files.c": "open rename unlink",
    "lib/backup/folder.c": "dm_bdev_open",
    # They only read.
    "lib/backup/usage.c": "open",
    "lib/config/config-file.c": "fopen",
    "lib/inspect/identity.c": "open",
    "lib/inspect/inspect.c": "dm_bdev_open",
    "lib/inspect/mounted.c": "open",
    "lib/cluster/machine.c": "dm_bdev_open",
    "lib/volume/scrub/scrub-file.c": "open",
    "plugin/tool/probe.c": "open",
    # Sockets, locks, keys, configuration, temporary files and the attached device.
    "lib/cluster/machine-keys.c": "dm_bdev_open",
    "lib/host/files.c": "open rename unlink",
    "lib/host/machines.c": "open",
    "plugin/control/attachment.c": "open",
    "plugin/control/control-socket.c": "unlink",
    "plugin/csi/filesystem.c": "open",
    "plugin/csi/host.c": "unlink",
    "plugin/csi/inputs.c": "g_file_set_contents",
    "plugin/csi/main.c": "unlink",
    "plugin/csi/mounts.c": "open unlink",
    "plugin/csi/node.c": "g_file_set_contents unlink",
    "plugin/csi/pods/api.c": "g_file_set_contents",
    "plugin/csi/pods/guard.c": "g_file_set_contents",
    "plugin/csi/pods/leg-pod.c": "g_file_set_contents",
    "plugin/csi/volumes.c": "g_file_set_contents",
    "plugin/request/listener.c": "unlink",
    "plugin/tool/attach/attach.c": "open",
    "plugin/tool/attach/block.c": "open",
    "plugin/tool/attach/files.c": "open symlink unlink",
    "plugin/tool/attach/libvirt.c": "open",
    "plugin/tool/attach/loop.c": "open",
    "plugin/tool/attach/mount.c": "open",
    "plugin/tool/attach/sysfs.c": "open",
    "plugin/tool/attach/state.c": "open unlink",
    "plugin/tool/backup/hook.c": "open",
    "plugin/tool/backup/serve.c": "unlink",
    "plugin/tool/backup/spool.c": "g_mkstemp unlink",
    "plugin/tool/service/daemon.c": "open rename unlink",
    "plugin/tool/machines/keys.c": "open",
    "plugin/tool/machines/own-server.c": "unlink",
    "plugin/tool/create/machines.c": "open unlink",
    "plugin/tool/names.c": "open unlink",
    "plugin/tool/service/register.c": "open unlink",
    "plugin/tool/service/service.c": "g_file_set_contents unlink",
}
WRITABLE = re.compile(r"\.t?bss|\.t?data(?!\.rel\.ro)|\*COM\*")
OF_COMPILER = re.compile(r"__|\.L|anon\.")  # such as the data of sanitizers and coverage

INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"', re.M)
LIBNBD = re.compile(r"^(?:extern .*|(?:struct|enum|union) )?\b(nbd_\w+) [({]", re.M)

Symbol = collections.namedtuple("Symbol", "name kind section")


def layer_of(path):
    above = str(path.parent.parent)
    return above if path.parent.name in FOLDERS.get(above, "").split() else str(path.parent)


def is_above(path, other):
    return LAYERS.index(layer_of(path)) > LAYERS.index(layer_of(other))


def module_of(path, files):
    if layer_of(path) in ONE_MODULE:
        return layer_of(path)
    words = path.stem.removesuffix("-private").split("-")
    for n in range(len(words), 0, -1):
        name = "-".join(words[:n])
        if path.with_name(name + ".h") in files:
            return str(path.with_name(name))
    return str(path.with_suffix(""))


def shortest_circle(graph, start):
    """The nodes of a circle from START to START, or None."""
    paths, seen = collections.deque([[start]]), set()
    while paths:
        path = paths.popleft()
        for node in sorted(graph.get(path[-1], ())):
            if node == start:
                return path + [node]
            if node not in seen:
                seen.add(node)
                paths.append(path + [node])
    return None


def circles(graph, what):
    """A circle for each node that is in any.  GRAPH[a][b] has the reasons why a needs b."""
    shown = set()
    for circle in sorted(filter(None, (shortest_circle(graph, n) for n in sorted(graph))), key=len):
        if not shown.issuperset(circle):
            shown.update(circle)
            yield f"a circle of {what}:" + "".join(
                f"\n  {a} -> {b}: {', '.join(sorted(graph[a][b]))}"
                for a, b in zip(circle, circle[1:]))


def new_graph():
    return collections.defaultdict(lambda: collections.defaultdict(set))


def check_text(top, files):
    """What leaves no trace in objects: types, macros and inline functions."""
    graph = new_graph()
    for path in sorted(files):
        text = (top / path).read_text(encoding="utf-8")
        for name in LIBNBD.findall(text):
            yield f"{path}: {name} may become a name of libnbd"
        for name in INCLUDE.findall(text):
            other = next((p for p in (Path("lib", name), Path("plugin", name)) if p in files), None)
            if other is None:
                yield f"{path}: includes {name}, which is not there"
            elif is_above(other, path):
                yield f"{path}: includes {name} from a layer above"
            elif path.suffix == ".c" and other.match(f"{path.parent}/*-private.h"):
                pass  # that builds on the public headers of its directory; nm shows what is called
            elif other.with_suffix("") != path.with_suffix(""):
                graph[str(path.with_suffix(""))][str(other.with_suffix(""))].add(path.name)
    yield from circles(graph, "includes")


def find_object(build, path):
    """The newest object of a source, or None.  automake may put the target's name in front."""
    name = re.compile(rf"(\w+_la-|dmioctl-|dmio_csi-)?{re.escape(path.stem)}\.o")
    directory = build / path.parent
    found = [p for p in [*directory.glob("*.o"), *directory.glob(".libs/*.o")]
             if name.fullmatch(p.name)]
    return max(found, key=os.path.getmtime, default=None)


def with_machine_code(obj, scratch):
    """In an object for link-time optimization nm sees no static data, and no call of a built-in."""
    data = obj.read_bytes()
    if data.startswith(b"BC"):
        flags = ["-c", "-fPIC", "-x", "ir"]
    elif b"__gnu_lto_slim" in data:
        flags = ["-r", "-nostdlib", "-flto", "-flinker-output=nolto-rel"]
    else:
        return obj
    compiler = shlex.split(os.environ.get("CC", "cc"))
    subprocess.run([*compiler, "-w", *flags, obj, "-o", scratch], check=True)
    return scratch


def read_symbols(objects):
    """By the keys of the objects.  One nm reads all, as it is slow to start."""
    with tempfile.TemporaryDirectory() as directory:
        code = [with_machine_code(obj, Path(directory, f"{i}.o"))
                for i, obj in enumerate(objects.values())]
        output = subprocess.run(["nm", "--format=sysv", *code], check=True, text=True,
                                stdout=subprocess.PIPE).stdout if code else ""
    symbols = {}
    for path, table in zip(objects, output.split("\nSymbols from ")[1:], strict=True):
        rows = ([cell.strip() for cell in line.split("|")] for line in table.splitlines())
        symbols[path] = [Symbol(row[0], row[2], row[6]) for row in rows if len(row) == 7]
    return symbols


def check_symbol(path, symbol):
    forbidden = FORBIDDEN.get(layer_of(path))
    if symbol.kind == "U":
        if path.parts[0] == "lib" and symbol.name.startswith("nbdkit_"):
            yield f"{path}: calls {symbol.name}, but lib/ does not know nbdkit"
        gated = GATED.fullmatch(symbol.name)
        # A leg server is the gate of what it serves (Q1).
        if (gated and LAYERS.index(layer_of(path)) >= LAYERS.index(GATED_FROM)
                and layer_of(path) != "plugin/leg"
                and gated[1] not in MAY_CALL.get(str(path), "").split()):
            yield f"{path}: calls {symbol.name}, and not the gate"
        if forbidden and forbidden.fullmatch(symbol.name):
            yield f"{path}: uses {symbol.name}, but must not print, ask or exit"
    elif re.fullmatch(r"nbd_\w+", symbol.name) and symbol.kind.isupper():
        yield f"{path}: {symbol.name} may become a name of libnbd"
    elif forbidden and WRITABLE.match(symbol.section) and not OF_COMPILER.match(symbol.name):
        yield f"{path}: {symbol.name} is writable global data"


def check_objects(build, files):
    objects, graph = {}, new_graph()
    for path in sorted(p for p in files if p.suffix == ".c"):
        obj = find_object(build, path)
        if obj is None:
            yield f"{path}: has no object in {build}"
        else:
            objects[path] = obj
    symbols = read_symbols(objects)
    home = {s.name: path for path in symbols for s in symbols[path]
            if s.kind.isupper() and s.kind != "U"}
    for path in symbols:
        for symbol in symbols[path]:
            yield from check_symbol(path, symbol)
            other = home.get(symbol.name) if symbol.kind == "U" else None
            if other is None:
                continue
            if is_above(other, path):
                yield f"{path}: calls {symbol.name} of {other}, in a layer above"
            elif module_of(path, files) != module_of(other, files):
                graph[module_of(path, files)][module_of(other, files)].add(symbol.name)
    if not graph:
        yield f"no call between modules was found in {build}"
    yield from circles(graph, "calls")


def check_sizes(top, files):
    exempt = top / "tests/lint/exempt"
    old = set(map(Path, exempt.read_text(encoding="utf-8").split())) if exempt.exists() else set()
    for directory, count in sorted(collections.Counter(p.parent for p in files - old).items()):
        if count > MOST_FILES:
            yield f"{directory}: has {count} files; split it by concept"


def check(top, build):
    files = {p.relative_to(top) for part in ("lib", "plugin") for p in (top / part).rglob("*.[ch]")}
    files -= {p for p in files if p.match("*.pb-c.[ch]")}  # generated
    if not (build / "plugin/dmio-csi").exists():
        files -= {p for p in files if p.is_relative_to("plugin/csi")}
    strays = {p for p in files if layer_of(p) not in LAYERS}
    for path in sorted(strays):
        yield f"{path}: {layer_of(path)} is not one of the layers"
    yield from check_sizes(top, files)
    yield from check_text(top, files - strays)
    yield from check_objects(build, files - strays)


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    faults = list(check(Path(sys.argv[1]), Path(sys.argv[2])))
    sys.exit("\n".join(faults) or None)


if __name__ == "__main__":
    main()
