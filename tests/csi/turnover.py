"""Nodes with the processes of the chart's pods.  /etc/hosts stands for their Service."""

import itertools
import json
import os
import signal
import subprocess
from pathlib import Path

from driver import DRIVER, HERE, MIB, PATIENCE, Driver, dmioctl, mount, pairs, run, stop, wait_for

LEGS = "--legs=legs.test"
GUARDS = "--guard-port=9730"
NEW_KEY = "dmio-2-0123abcd:" + "5a" * 32
edits = itertools.count()
nodes = []


def edit_secret(*lines):
    """As kubelet does, behind a link whose old target is deleted."""
    old, new = Path("secret").resolve(), Path(f"secret-{next(edits)}")
    new.write_text("\r\n".join(lines))
    Path("link").symlink_to(new)
    Path("link").rename("secret")
    if old.name != "secret":
        old.unlink()


def publish(which):
    with open("hosts", "r+", encoding="utf-8") as hosts:
        hosts.write("".join(f"{node.ip} legs.test\n" for node in which).ljust(200))


def end(process):
    process.kill()
    process.wait(PATIENCE)


class Node:
    def __init__(self, name, number, mib=500):
        self.name, self.disk = name, HERE / name
        self.disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={mib}m", "tmpfs", self.disk)
        self.boot(number)

    def spawn(self, role, *options, **streams):
        root = HERE / f"{self.name}-{role.split('-')[0]}"
        return subprocess.Popen([DRIVER, role, f"--machine=nbds://{self.ip}", *options], text=True,
                                env=os.environ | {"DMIO_ROOT": str(root)}, **streams)

    def start(self, role, *options):
        with open(f"{self.name}-{role}.log", "a", encoding="utf-8") as log:
            return self.spawn(role, f"--key={HERE}/secret", *options, stderr=log)

    def probe(self, role):
        """What it objects to."""
        process = self.spawn(role, stderr=subprocess.PIPE)
        said = process.communicate(timeout=PATIENCE)[1]
        assert bool(said) == bool(process.returncode)
        return said

    def boot(self, number):
        self.ip = f"127.0.0.{number}"
        self.leg = self.start("leg", "--", "nbdkit", "-f", "-i", self.ip, "--tls=require",
                              f"--tls-psk={HERE}/{self.name}-leg/etc/dmio/key.psk",
                              os.environ["LEG_PLUGIN"], f"dir={self.disk}", "keep-free=20%")
        wait_for(lambda: not self.probe("leg-alive"))
        nodes.append(self)
        publish(nodes)
        self.start_guard()

    def start_guard(self):
        Path(f"{self.name}-guard/verdict").unlink(missing_ok=True)
        self.guard = self.start("guard", LEGS, GUARDS, "--ignore=ignore")

    def leave(self, mib):
        """Other programs take all but so much, beyond keep-free=."""
        free = os.statvfs(self.disk)
        length = (free.f_bavail - free.f_blocks // 5) * free.f_frsize - mib * MIB
        run("fallocate", f"--length={length}", self.disk / ".images")

    def power_off(self):
        end(self.guard)
        server = Path(f"/proc/{self.leg.pid}/task/{self.leg.pid}/children").read_text()
        os.kill(int(server), signal.SIGKILL)
        assert self.leg.wait(PATIENCE) == 1
        nodes.remove(self)


def guards_say(text, *which):
    wait_for(lambda: all(text in node.probe("guard-ready") for node in which or nodes))


def guards_are_ready(*which):
    wait_for(lambda: not any(node.probe("guard-ready") for node in which or nodes))


def wish(name, mib=16, kind="", **parameters):
    return {"name": name, "range": {"required_bytes": mib * MIB}, "accesses": [mount(kind)],
            "parameters": pairs(**parameters)}


def stage(driver, name, kind=""):
    path = HERE / driver.root / name
    path.mkdir(exist_ok=True)
    driver.insist("NodeStageVolume", volume_id=name, staging_path=str(path), access=mount(kind))
    return path


def unstage(driver, name):
    driver.call("NodeUnstageVolume", volume_id=name, path=str(HERE / driver.root / name))


def room():
    largest = c.call("GetCapacity").largest_bytes.value // MIB
    assert 360 < largest < 400
    c.refuses("OUT_OF_RANGE", "CreateVolume", **wish("big", 900))
    c.refuses("RESOURCE_EXHAUSTED", "CreateVolume", **wish("big", largest + 1))
    c.call("CreateVolume", **wish("big", largest, "xfs"))
    c.call("CreateVolume", **wish("thick", thick="true"))
    stage(a, "big", "xfs")
    unstage(a, "big")
    assert "nrext64=0" in run("xfs_info", "x/big/leg.img")

    for node in nodes:
        node.leave(40)
    for future in [c.begin("CreateVolume", **wish(name, 25, thick="true")) for name in "pqr"]:
        future.exception()
    assert len(list(x.disk.glob("[pqr]/leg.img"))) <= 1
    for name in "pqr":
        c.insist("DeleteVolume", volume_id=name)
    for name, mib in ("big", largest + 1), ("thick", 100):
        c.refuses("OUT_OF_RANGE", "ControllerExpandVolume", volume_id=name,
                  range={"required_bytes": mib * MIB})
    dmioctl("c", "import", f"nbds://{x.ip}", "big")
    writer = ["qemu-io", "-f", "raw", dmioctl("c", "start", "big"), "-c"]
    run(*writer, "write 0 25M")
    c.refuses("FAILED_PRECONDITION", "CreateSnapshot", volume_id="big", name="s")
    assert subprocess.call([*writer, "write 0 60M"], timeout=PATIENCE) != 0
    assert 95 * MIB < os.statvfs(x.disk).f_bavail * 4096
    for node in nodes:
        (node.disk / ".images").unlink()
    for name in "big", "thick":
        c.insist("DeleteVolume", volume_id=name)


def single_copy():
    end(z.guard)
    c.call("CreateVolume", **wish("one", copies="1"))
    assert not (z.disk / "one/leg.img").exists(), "the only copy is on a drained node"
    z.start_guard()
    guards_say("volume 'one' has only one copy")
    for word in "one", "copies=1":
        Path("ignore").write_text(word)
        guards_are_ready()
        Path("ignore").write_text("")
        guards_say("volume 'one'")
    Path("ignore").write_text("copies=1")
    guards_are_ready()
    end(z.guard)
    guards_say("volume 'one' has a vote", x, y)
    hook = x.spawn("leg-stop", LEGS, GUARDS, stderr=subprocess.PIPE)
    assert "a drained node counts as off" in hook.stderr.readline()
    z.start_guard()
    assert hook.wait(PATIENCE) == 0
    c.insist("DeleteVolume", volume_id="one")


def move():
    """Past a pod with a hostPath, and in the middle of a scrub."""
    def scrub(root):
        return json.loads(dmioctl(root, "status", "--json", "used"))["scrub"] or {}

    (stage(a, "used") / "file").write_text("data")
    wait_for(lambda: scrub("a").get("last"))
    dmioctl("a", "scrub", "used", "--rate=1K")
    wait_for(lambda: scrub("a")["now"]["progress"] > 0)
    dmioctl("a", "scrub", "pause", "used")
    before = scrub("a")
    bystander = subprocess.Popen(["unshare", "--mount", "sh", "-c", "touch began; exec sleep 600"])
    wait_for(Path("began").exists)
    unstage(a, "used")
    assert (stage(b, "used") / "file").read_text() == "data" and Path("a/used").is_dir()
    assert scrub("b") == before
    end(bystander)


def keys():
    def all_have(text):
        wait_for(lambda: {each.read_text() for each in copies} == {text})
        assert not x.probe("leg-alive")

    copies = list(Path().glob("*/etc/dmio/key.psk"))
    edit_secret("no key")
    wait_for(lambda: "correct the Secret" in Path("x-leg.log").read_text())
    all_have(FIRST_KEY + "\n")
    for lines in (FIRST_KEY, NEW_KEY), (NEW_KEY, FIRST_KEY), (NEW_KEY,):
        edit_secret(*lines)
        all_have("\n".join(lines) + "\n")
    old = ["nbdinfo", "--list", f"nbds://dmio@{x.ip}?tls-psk-file=key.psk"]
    assert subprocess.call(old, timeout=PATIENCE) != 0


def new_address():
    x.power_off()
    guards_say("have another ready for the rebuild")
    x.boot(21)
    guards_are_ready()
    assert x.ip in dmioctl("b", "status", "--json", "used")
    for node in y, z:
        node.power_off()
    guards_say("the volume is lost")
    y.boot(22)
    z.boot(23)
    run("dd", "if=/dev/zero", "of=b/used/later", "count=1", "conv=fsync")
    guards_are_ready()


def out_of_sight():
    """That no listed node has a volume does not prove its deletion, so its device waits."""
    empty = Node("empty", 29)
    publish([empty])
    os.kill(int(Path("b/run/dmio/used/pid").read_text()), signal.SIGKILL)
    wait_for(lambda: "no leg server has it" in Path("b-agent.log").read_text())
    empty.power_off()
    publish(nodes)
    run("dd", "if=/dev/zero", "of=b/used/later", "count=1", "conv=fsync")
    guards_are_ready()


def broken_disk():
    """Only its own guard objects, so that node can be drained, and no other."""
    run("mount", "--bind", "--read-only", y.disk, y.disk)
    wait_for(lambda: "cannot write" in y.probe("leg-ready"))
    assert not y.probe("leg-alive")
    guards_say("is not whole", y)
    guards_are_ready(x, z)
    run("umount", "--lazy", y.disk)
    guards_are_ready()


def replacement():
    """The volumes are older than the setting."""
    c.options += ("--rebuild-after=1s",)
    c.restart()
    for number, old in enumerate((x, y, z), 31):
        end(old.guard)
        new = Node(f"new-{old.name}", number)
        guards_say(f"on nbds://{old.ip}, where no guard answers", new)
        old.power_off()
        guards_are_ready(new)
        assert {log.parent.name for log in new.disk.glob("*/log.img")} == {"used", "unused"}


def full_node():
    """It has no copy of the unused volume, which would stay there and make the guards object."""
    next(node for node in nodes if not (node.disk / "unused/leg.img").exists()).leave(0)
    run("dd", "if=/dev/urandom", "of=b/used/later", "bs=1M", "count=4", "conv=fsync")
    wait_for((Node("roomy", 41).disk / "used/log.img").exists)
    guards_are_ready(nodes[-1])


def taken_while_cut_off():
    """The old server reaches no leg server that could tell it."""
    stop(agents[1].process.pid)
    moving = list(nodes)
    for node in moving:
        node.power_off()
    for number, node in enumerate(moving, 51):
        node.boot(number)
    stage(a, "used")
    agents[1].process.send_signal(signal.SIGCONT)
    wait_for(lambda: not Path("b/etc/dmio/used.conf").exists())


def data():
    unstage(b, "used")
    for name in "used", "unused":
        assert (stage(a, name) / "file").read_text() == "data"
        unstage(a, name)
        c.insist("DeleteVolume", volume_id=name)


FIRST_KEY = Path("key.psk").read_text().strip()
edit_secret(FIRST_KEY)
Path("ignore").touch()
os.environ.pop("KUBERNETES_SERVICE_HOST", None)
x, y, z = Node("x", 11), Node("y", 12), Node("z", 13, 1000)
c, a, b, *agents = (Driver(role, root, LEGS, GUARDS, f"--key={HERE}/secret") for role, root in
                    zip(("controller", "node", "node", "agent", "agent"), "cabab"))
may_flush = "sys_resource" in run("setpriv", "--dump")
assert ("I/O flusher" in Path("x-leg.log").read_text()) != may_flush
room()
c.call("CreateVolume", **wish("used"))
c.call("CreateVolume", **wish("unused", copies="2"))
(stage(a, "unused") / "file").write_text("data")
unstage(a, "unused")
for case in (single_copy, move, keys, new_address, out_of_sight, broken_disk, replacement,
             full_node, taken_while_cut_off, data):
    print(case.__name__, flush=True)
    case()
