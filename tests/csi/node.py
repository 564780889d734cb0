# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Each call of the node service, repeated and with the driver killed in it; and two nodes."""

import hashlib
import os
import shutil
import signal
import socket
import subprocess
import time
import threading
from pathlib import Path

from driver import BLOCK, HERE, MIB, PATIENCE, SHORT, Driver, dmioctl, mount, run, stop, wait_for

# The arguments of each mount are noted.
MOUNTS = HERE / "mounts"
Path("bin").mkdir()
Path("bin/mount").write_text(
    f'#!/bin/sh\necho "$*" >> {MOUNTS}\nexec {shutil.which("mount")} "$@"\n')
Path("bin/mount").chmod(0o755)
os.environ["PATH"] = f"{HERE}/bin:{os.environ['PATH']}"

c = Driver("controller", "c")
agents = [Driver("agent", root) for root in "ab"]
a, b = (Driver("node", root) for root in "ab")
DATA = b"data" * 1024
Path("data").write_bytes(DATA)


class Use:
    """A volume on a node, with the fields of its requests."""

    def __init__(self, node, name, access):
        self.node, self.name = node, name
        self.staging, self.path = (HERE / node.root / f"{name} {end}" for end in ("staged", "pod"))
        self.staging.mkdir(exist_ok=True)
        self.stage = {"volume_id": name, "staging_path": str(self.staging), "access": access}
        self.at = {"volume_id": name, "path": str(self.path)}
        digest = hashlib.sha256(f"{HERE}/{node.root}/{node.root}/{name}".encode()).hexdigest()
        with open("nodes", "a", encoding="utf-8") as nodes:
            print(f"/dev/dmio-csi-{digest[:24]}", file=nodes)

    def __enter__(self):
        self.node.survive("NodeStageVolume", **self.stage)
        self.node.survive("NodePublishVolume", **self.stage | self.at)
        return self

    def __exit__(self, failure, *unused):
        if failure is None:
            self.node.survive("NodeUnpublishVolume", **self.at)
            self.node.survive("NodeUnstageVolume", **self.at | {"path": str(self.staging)})
            assert not self.path.exists() and not os.path.ismount(self.staging)
            assert not Path(f"{self.node.root}/etc/dmio/{self.name}.conf").exists()

    def server(self):
        return int(Path(f"{self.node.root}/run/dmio/{self.name}/pid").read_text())

    def expand(self, mib):
        wanted = {"required_bytes": mib * MIB}
        c.call("ControllerExpandVolume", volume_id=self.name, range=wanted)
        grown = self.node.survive("NodeExpandVolume", **self.at, range=wanted)
        assert grown.capacity_bytes == mib * MIB

    def check_read_only(self, file):
        at = self.at | {"path": f"{self.path} reader"}
        self.node.call("NodePublishVolume", **self.stage | at, readonly=True)
        self.node.refuses("ALREADY_EXISTS", "NodePublishVolume", **self.stage | at)
        assert DATA in Path(at["path"], file).read_bytes() and not writes(Path(at["path"], file))
        self.node.call("NodeUnpublishVolume", **at)


def create(name, access, **fields):
    c.call("CreateVolume", name=name, accesses=[access], range={"required_bytes": 16 * MIB},
           **fields)


def writes(path, *options):
    """In another process, as that may wait for good."""
    dd = subprocess.Popen(["dd", "if=data", f"of={path}", "bs=4k", "conv=notrunc",
                           *(options or ["conv=fsync"])])
    return dd.wait(PATIENCE) == 0


def identity():
    assert a.survive("NodeGetInfo").node_id == "a"
    assert len(a.survive("NodeGetCapabilities").capabilities) == 5
    assert a.call("GetInfo").endpoint == str(a.socket)
    a.call("NotifyRegistrationStatus", registered=True)
    a.refuses("NOT_FOUND", "NodeStageVolume", **Use(a, "none", mount()).stage)


def ext4():
    create("fs", mount())
    with Use(a, "fs", mount(flags=["noatime"])) as use:
        assert "noatime" in run("findmnt", "-t", "ext4", use.path)
        b.refuses("FAILED_PRECONDITION", "NodeStageVolume", **Use(b, "fs", mount()).stage)
        a.refuses("ALREADY_EXISTS", "NodeStageVolume", **use.stage | {"access": BLOCK})
        a.refuses("FAILED_PRECONDITION", "NodeUnstageVolume", volume_id="fs", path=str(use.staging))
        figures = a.survive("NodeGetVolumeStats", **use.at)
        assert not figures.condition.abnormal and 0 < figures.usage[0].available < 16 * MIB

        # The mount outlives the driver, and its server.
        a.restart()
        os.kill(use.server(), signal.SIGKILL)
        assert writes(use.path / "file")
        use.check_read_only("file")
    with Use(b, "fs", mount()) as use:
        assert (use.path / "file").read_bytes() == DATA


def failed_stage():
    """A program holds the device, so the clean-up fails, too.  kubelet must be told to unstage."""
    create("held", mount())
    with Use(a, "held", mount()):
        pass
    use = Use(a, "held", mount(flags=["nosuchoption"]))
    a.call("NodeStageVolume", **use.stage | {"access": mount()})
    run("umount", use.staging)
    with open("a/dev/dmio/held", "rb"):
        a.refuses("UNAVAILABLE", "NodeStageVolume", **use.stage)
    a.call("NodeUnstageVolume", volume_id="held", path=str(use.staging))
    with Use(b, "held", mount()):
        pass


def forgotten_unstage():
    """An unstage has to wait, and is never repeated.  The volume is set free all the same."""
    create("pinned", mount())
    use = Use(a, "pinned", mount())
    a.call("NodeStageVolume", **use.stage)
    with open(use.staging / "file", "wb"):
        a.refuses("UNAVAILABLE", "NodeUnstageVolume", volume_id="pinned", path=str(use.staging))
        # The agent's first attempt fails, as a program has the device open.
        device = os.open("a/dev/dmio/pinned", os.O_RDONLY)
    time.sleep(3)
    os.close(device)
    wait_for(lambda: not Path("a/etc/dmio/pinned.conf").exists())
    with Use(b, "pinned", mount()):
        pass


def refused_ext4():
    """The kernel refuses a file system whose journal is pending.  The error leads to e2fsck."""
    create("flawed", mount())
    with Use(a, "flawed", mount()) as use:
        run("xfs_io", "-x", "-c", "shutdown", use.staging)
    with Use(a, "flawed", BLOCK) as raw:
        run("debugfs", "-w", "-R", "set_bg 0 checksum 0x1234", raw.path)
    assert "e2fsck" in a.refuses("FAILED_PRECONDITION", "NodeStageVolume", **use.stage)


def full_nodes():
    """The journal of ext4 outlasts a stage while its contents cannot be written to their places."""
    disks = [Path(machine, "full") for machine in "xyz"]
    for disk in disks:
        disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=64M", "none", disk)
    create("full", mount())
    with Use(a, "full", mount()) as use:
        for n in range(50):
            (use.path / str(n)).mkdir()
            (use.path / f"{n}/file").write_bytes(DATA)
            run("sync", use.path / f"{n}/file", use.path / str(n), use.path)
        for disk in disks:
            subprocess.run(["cp", "/dev/zero", disk / "filler"], check=False)
    assert "make room" in a.refuses("UNAVAILABLE", "NodeStageVolume", **use.stage)
    a.call("NodeUnstageVolume", volume_id="full", path=str(use.staging))
    for disk in disks:
        (disk / "filler").unlink()
    # A mount for the replay alone could pass for the stage, if the driver were killed then.
    MOUNTS.write_text("")
    with Use(a, "full", mount(flags=["nosuid"])) as use:
        assert all((use.path / f"{n}/file").read_bytes() == DATA for n in range(50))
    staged = [line for line in MOUNTS.read_text().splitlines() if line.endswith(str(use.staging))]
    assert staged and all("nosuid" in line for line in staged), staged
    for disk in disks:
        run("umount", "--lazy", disk)


def block():
    """What is not blank is not formatted, unless it has the mark of an interrupted format."""
    create("raw", BLOCK)
    with Use(a, "raw", BLOCK) as use:
        use.expand(20)
        assert writes(use.path, "seek=4500")
        use.check_read_only("")
    before = Path("x/raw/leg.img").read_bytes()
    assert before.index(DATA) == 4500 * 4096
    assert "not formatted" in b.refuses("FAILED_PRECONDITION", "NodeStageVolume",
                                        **Use(b, "raw", mount()).stage)
    assert Path("x/raw/leg.img").read_bytes() == before
    if SHORT:
        return
    with Use(a, "raw", BLOCK) as use:
        use.path.write_text("dmio-csi is making a file system on this volume\n")
    with Use(b, "raw", mount()):
        assert DATA not in Path("x/raw/leg.img").read_bytes()


def unreadable():
    """The superblock is lost on all legs."""
    for leg in Path().glob("?/fs/leg.img"):
        run("fallocate", "--punch-hole", "--length=16M", leg)
    a.refuses("UNAVAILABLE", "NodeStageVolume", **Use(a, "fs", mount()).stage)
    assert not any(Path("x/fs/leg.img").read_bytes())


def stopped():
    """The next pod gets a new mount.  A file system that is held elsewhere keeps its device."""
    with Use(a, "fs", mount()) as use:
        run("xfs_io", "-x", "-c", "shutdown", use.path)
        assert a.call("NodeGetVolumeStats", **use.at).condition.abnormal
        a.call("NodeUnpublishVolume", **use.at)
        a.call("NodePublishVolume", **use.stage | use.at)
        with open(use.path / "late", "wb") as file:
            run("umount", "--lazy", use.path, use.staging)
            assert "still" in a.refuses("UNAVAILABLE", "NodeUnstageVolume", volume_id="fs",
                                        path=str(use.staging))
            a.call("NodePublishVolume", **use.stage | use.at)
            file.write(DATA)
        run("fsfreeze", "--freeze", use.path)
    with Use(b, "fs", mount()) as use:
        assert (use.path / "late").read_bytes() == DATA


def xfs():
    create("big", mount("xfs"))
    with Use(a, "big", mount("xfs")) as use:
        assert writes(use.path / "file")
        use.expand(500)
        assert a.call("NodeGetVolumeStats", **use.at).usage[0].total > 400 * MIB
        create("twin", mount("xfs"), source={"volume": {"volume_id": "big"}})
        with Use(a, "twin", mount()) as twin:
            assert (twin.path / "file").read_bytes() == DATA
    assert "holds xfs" in a.refuses("FAILED_PRECONDITION", "NodeStageVolume",
                                    **Use(a, "big", mount("ext4")).stage)


def takeover():
    """The old device only fails, and its number leads to no other volume."""
    create("moved", BLOCK)
    with Use(a, "moved", BLOCK) as old:
        assert writes(old.path)
        stop(old.server())
        with Use(b, "moved", BLOCK) as new:
            os.kill(old.server(), signal.SIGCONT)
            assert not writes(old.path, "oflag=direct", "seek=1")
            wait_for(lambda: not Path("a/etc/dmio/moved.conf").exists())
            assert a.call("NodeGetVolumeStats", **old.at).condition.abnormal
            with Use(a, "raw", BLOCK):
                assert not writes(old.path, "oflag=direct", "seek=1")
            assert new.path.read_bytes().rstrip(b"\0") == DATA
            dmioctl("b", "wait", "moved")


def lingering_socket():
    """As if a child of the killed driver had not yet closed it."""
    a.process.kill()
    a.process.wait(PATIENCE)
    a.socket.unlink()
    old = socket.socket(socket.AF_UNIX)
    old.bind(str(a.socket))
    old.listen()
    threading.Timer(0.5, old.close).start()
    a.start()
    assert a.process.poll() is None


LONG = [] if SHORT else [stopped, failed_stage, forgotten_unstage, refused_ext4, full_nodes,
                         unreadable, xfs, takeover]
for case in [lingering_socket, identity, ext4, block] + LONG:
    case()
