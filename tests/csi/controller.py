# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Each call of the controller: repeated, with the driver killed in it, and with bad input."""

import contextlib
import json
import os
import re
import signal
import subprocess
import time
from pathlib import Path

from driver import (BLOCK, DMIOCTL, HERE, MACHINES, MIB, PATIENCE, SHORT, Driver, dmioctl, mount,
                    pairs, run, stop, wait_for)

c = Driver("controller", "c")


def wish(name, mib=4, **fields):
    return {"name": name, "range": {"required_bytes": mib * MIB}, "accesses": [BLOCK]} | fields


def files(name, role="leg"):
    return sorted(Path().glob(f"?/{name}/{role}.img"))


def holds(name, byte):
    assert [leg.read_bytes()[:MIB] == bytes([byte]) * MIB for leg in files(name)] == [True] * 3


def serve(name):
    dmioctl("host", "import", MACHINES["wxyz".index(files(name)[0].parts[0])], name)
    return dmioctl("host", "start", "--takeover-if-dead", name)


def identity():
    assert c.survive("GetPluginInfo").name == "csi.dmio"
    assert len(c.survive("GetPluginCapabilities").capabilities) == 2
    assert len(c.survive("ControllerGetCapabilities").capabilities) == 8
    c.survive("Probe")
    c.refuses("UNIMPLEMENTED", "NodeGetInfo")
    broken = c.channel.unary_unary("/csi.v1.Controller/DeleteVolume").future(b"\n\x05\xff")
    assert broken.code().name == "INVALID_ARGUMENT"


def bad_input():
    for fields in ({"name": ""}, {"accesses": []}, {"accesses": [mount(mode=5)]},
                   {"accesses": [mount("ext4 -o x")]}, {"accesses": [mount(flags=["a,bind"])]},
                   {"parameters": pairs(copies="3; true")}, {"parameters": pairs(copys="3")},
                   {"parameters": pairs(copies="2", witness="false")},
                   {"range": {"required_bytes": -1}}):
        c.refuses("INVALID_ARGUMENT", "CreateVolume", **wish("bad") | fields)
    assert "65536" in c.refuses("RESOURCE_EXHAUSTED", "CreateVolume", name="x" * 70000)
    c.refuses("RESOURCE_EXHAUSTED", "CreateVolume", **wish("bad", parameters=pairs(copies="5")))
    c.refuses("OUT_OF_RANGE", "CreateVolume", **wish("bad", range={"limit_bytes": 1000}))
    for source in {"snapshot": {"snapshot_id": "/etc/passwd"}}, {"volume": {"volume_id": "-h"}}:
        c.refuses("NOT_FOUND", "CreateVolume", **wish("bad", source=source))
    c.call("DeleteVolume", volume_id="../x")
    assert not files("*", "*")


def volumes():
    assert c.survive("GetCapacity").available_bytes > 0
    assert c.call("GetCapacity", parameters=pairs(copies="5")).available_bytes == 0
    assert c.survive("CreateVolume", **wish("a")).volume.capacity_bytes == 4 * MIB
    assert len(files("a", "*")) == 6
    c.refuses("ALREADY_EXISTS", "CreateVolume", **wish("a", 5))
    valid = c.survive("ValidateVolumeCapabilities", volume_id="a", accesses=[BLOCK])
    assert valid.confirmed.accesses
    assert c.call("ValidateVolumeCapabilities", volume_id="a", accesses=[mount(mode=5)]).message

    odd = c.survive("CreateVolume", **wish(
        "--x $(y) ../\n" * 9, parameters=pairs(witness="true", thick="true", checksums="false")
    )).volume.volume_id
    assert [leg.stat().st_blocks * 512 >= 4 * MIB for leg in files(odd)] == [True] * 3
    serve(odd)
    status = json.loads(dmioctl("host", "status", "--json", odd))
    assert status["log"]["all"] == 4 and not status["integrity"]
    c.refuses("FAILED_PRECONDITION", "DeleteVolume", volume_id=odd)
    dmioctl("host", "destroy", odd)

    first = c.survive("ListVolumes", max_entries=1)
    rest = c.call("ListVolumes", starting_token=first.next_token)
    assert [each.volume.volume_id for each in [*first.entries, *rest.entries]] == ["a", odd]
    c.survive("DeleteVolume", volume_id=odd)
    assert not files(odd, "*")


def snapshots():
    uri = serve("a")
    run("qemu-io", "-f", "raw", "-c", "write -P 1 0 1M", uri)
    dmioctl("host", "stop", "a")
    made = c.survive("CreateSnapshot", volume_id="a", name="s").snapshot
    assert made.ready_to_use and made.size_bytes == 4 * MIB
    grown = c.survive("ControllerExpandVolume", volume_id="a", range={"required_bytes": 6 * MIB})
    assert grown.capacity_bytes == files("a")[0].stat().st_size == 6 * MIB

    run("qemu-io", "-f", "raw", "-c", "write -P 2 0 1M", serve("a"))
    c.survive("CreateVolume", **wish("clone", 6, source={"volume": {"volume_id": "a"}}))
    holds("clone", 2)
    dmioctl("host", "destroy", "a")
    c.survive("CreateVolume", **wish("old", source={"snapshot": {"snapshot_id": made.snapshot_id}}))
    holds("old", 1)

    for name, source in (("a", {"volume": {"volume_id": "old"}}), ("old", None),
                         ("clone", {"snapshot": {"snapshot_id": made.snapshot_id}})):
        assert "source" in c.refuses("ALREADY_EXISTS", "CreateVolume", **wish(name, source=source))

    assert [each.snapshot for each in c.survive("ListSnapshots").entries] == [made]
    c.refuses("ALREADY_EXISTS", "CreateSnapshot", volume_id="old", name="s")
    assert "snapshot" in c.refuses("FAILED_PRECONDITION", "DeleteVolume", volume_id="a")
    c.survive("DeleteSnapshot", snapshot_id=made.snapshot_id)
    wait_for(lambda: not list(Path().glob("?/*/*.dmpoints")))


def exit_codes():
    """Of a stopped volume, and of one that is served here and on another host."""
    def check(root):
        for code, *argv in ((10, "grow", "--size=1M", "a"), (10, "grow", "--size=20T", "a"),
                            (11, "create", "b", "--size=1M", "--copies=5"),
                            (12, "create", "old", "--size=1M", "--copies=3"),
                            (12, "snapshot", "create", "a@taken"),
                            (13, "snapshot", "delete", "a@none")):
            for mode, wanted in ("detailed", code), ("", 1):
                env = os.environ | {"DMIO_ROOT": str(HERE / root), "DMIO_EXIT_CODES": mode}
                assert subprocess.call([DMIOCTL, *argv], env=env, timeout=PATIENCE) == wanted, argv

    def is_stopped():
        listed = json.loads(dmioctl("c", "list", "--json"))
        return [each["served"] for each in listed if each["name"] == "a"] == ["nowhere"]

    c.call("CreateSnapshot", volume_id="a", name="taken")
    wait_for(is_stopped)
    check("c")
    serve("a")
    check("c")
    check("host")
    dmioctl("host", "destroy", "a")
    c.call("DeleteSnapshot", snapshot_id="a@taken")


def damaged_snapshot():
    assert c.call("CreateSnapshot", volume_id="a", name="rots").snapshot.ready_to_use
    for label in Path().glob("?/a/*/rots.*.dmbackup"):
        run("fallocate", "--punch-hole", "--length=4096", label.with_suffix(""))
    run("qemu-io", "-f", "raw", "-c", "write -P 3 0 1M", serve("a"))
    dmioctl("host", "scrub", "a")
    wait_for(lambda: not c.call("ListSnapshots").entries[0].snapshot.ready_to_use)
    dmioctl("host", "destroy", "a")
    assert not c.call("CreateSnapshot", volume_id="a", name="rots").snapshot.ready_to_use
    c.refuses("FAILED_PRECONDITION", "CreateVolume",
              **wish("b", 6, source={"snapshot": {"snapshot_id": "a@rots"}}))
    c.call("DeleteSnapshot", snapshot_id="a@rots")

    c.call("CreateSnapshot", volume_id="a", name="gone")
    run("rm", *Path().glob("?/a/*/gone.*"))
    assert not c.call("ListSnapshots").entries[0].snapshot.ready_to_use
    c.call("DeleteSnapshot", snapshot_id="a@gone")


def damaged_origin():
    c.call("CreateVolume", **wish("rotten", 6, source={"volume": {"volume_id": "a"}}))
    serve("rotten")
    for leg in files("rotten"):
        run("fallocate", "--punch-hole", "--length=4096", leg)
    c.refuses("FAILED_PRECONDITION", "CreateVolume",
              **wish("b", 6, source={"volume": {"volume_id": "rotten"}}))
    dmioctl("host", "destroy", "--data", "--yes", "rotten")


def tending():
    """A missing copy of a snapshot is made, and the snapshot of an interrupted clone is deleted."""
    dmioctl("c", "snapshot", "create", "old@kept")
    lost = next(Path().glob("?/old/*/kept.*.dmbackup"))
    lost.unlink()
    wait_for(lost.exists)
    dmioctl("c", "snapshot", "create", "clone@clone.left")
    wait_for(lambda: not list(Path().glob("?/clone/*.dmpoints")))


def catch_heal(lost):
    """Stops the heal that is to make the file LOST, and returns its id."""
    def find():
        lost.unlink(missing_ok=True)
        found = subprocess.run(["pgrep", "--parent", str(c.process.pid), "--full", "heal.* old$"],
                               stdout=subprocess.PIPE, timeout=PATIENCE).stdout.split()
        with contextlib.suppress(ProcessLookupError, IndexError):
            os.kill(int(found[0]), signal.SIGSTOP)
            caught.append(int(found[0]))
        return caught

    caught = []
    wait_for(find)
    return caught[0]


def is_told_to_end(pid):
    pending = re.search(r"ShdPnd:\s*(\w+)", Path(f"/proc/{pid}/status").read_text())[1]
    return bool(int(pending, 16) >> signal.SIGTERM - 1 & 1)


def giving_way():
    """A call waits for a heal, which gives way the first time, and is left to finish the next."""
    lost = next(Path().glob("?/old/*/kept.*.dmbackup"))
    request = {"volume_id": "old", "range": {"required_bytes": 4 * MIB}}
    for gives_way in True, False:
        pid = catch_heal(lost)
        future = c.begin("ControllerExpandVolume", **request)
        if gives_way:
            wait_for(lambda: is_told_to_end(pid))
        else:
            time.sleep(3)
        assert is_told_to_end(pid) == gives_way and not future.done()
        c.refuses("ABORTED", "ControllerExpandVolume", **request)
        os.kill(pid, signal.SIGCONT)
        assert future.result().capacity_bytes == 4 * MIB
    wait_for(lost.exists)


def silent_machines():
    """They could have the volume, so it is neither deleted nor made again.  Then one is healed."""
    pids = [int(Path(f"{leg.parts[0]}.pid").read_text()) for leg in files("a")]
    for pid in pids:
        stop(pid)
    c.refuses("UNAVAILABLE", "DeleteVolume", volume_id="a")
    c.refuses("UNAVAILABLE", "CreateVolume", **wish("a"))
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    lost = files("a")[0]
    run("rm", "-r", lost.parent)
    wait_for(lambda: lost.exists() and lost.read_bytes() == files("a")[-1].read_bytes())


Path("host/etc/dmio").mkdir(parents=True)
run("cp", "key.psk", "host/etc/dmio")
slow = [] if SHORT else [tending, giving_way, silent_machines]
for case in [identity, bad_input, volumes, snapshots, exit_codes, damaged_snapshot, damaged_origin,
             *slow]:
    case()
