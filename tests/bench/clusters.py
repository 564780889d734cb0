# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Ceph and GlusterFS with three copies on one machine, for bench-clusters.

They use fixed ports and paths, and GlusterFS leaves daemons behind.  So this is only for the first
process of private network, mount, UTS and PID namespaces.
"""

import os
import socket
import time
import uuid
from collections.abc import Callable
from contextlib import ExitStack

from mounts import run
from servers import Failure, MiB, child

HOST = "192.0.2.1"              # on the loopback device: both refuse 127.0.0.1
START_TIMEOUT = 90
OSD_SIZE = 4096 * MiB

CEPH_CONF = """[global]
fsid = {fsid}
mon host = v2:{host}:3300
public addr = {host}
cluster addr = {host}
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = {home}
crash dir = {home}
log file = {home}/$name.log
mon cluster log file = {home}/cluster.log
mon data = {home}/$name
osd data = {home}/$name
osd crush chooseleaf type = 0
osd pool default size = 3
osd pool default pg autoscale mode = off
bluestore block size = {size}
bluestore debug enforce settings = ssd
"""


def prepare_namespaces() -> None:
    socket.sethostname("localhost")
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", HOST + "/24", "dev", "lo")
    for path in "/run", "/var/log", "/var/lib/glusterd":
        run("mount", "-t", "tmpfs", "tmpfs", path)
    os.mkdir("/var/log/glusterfs")


def daemon(stack: ExitStack, home: str, *argv: str) -> None:
    with open(os.path.join(home, "daemons.log"), "ab") as log:
        stack.enter_context(child(argv, home, stdout=log, stderr=log))


def wait_until(is_ready: Callable[[], bool], home: str) -> None:
    deadline = time.monotonic() + START_TIMEOUT
    while not is_ready():
        if time.monotonic() > deadline:
            with open(os.path.join(home, "daemons.log"), errors="replace") as log:
                raise Failure(f"{os.path.basename(home)} does not start:\n{log.read()[-2000:]}")
        time.sleep(0.5)


def start_ceph(stack: ExitStack, volume: int, directory: str) -> list[str]:
    """Returns fio's options for an image."""
    home = os.path.join(directory, "ceph")
    os.mkdir(home)
    os.environ["CEPH_CONF"] = os.path.join(home, "ceph.conf")
    with open(os.environ["CEPH_CONF"], "w") as conf:
        conf.write(CEPH_CONF.format(fsid=uuid.uuid4(), host=HOST, home=home, size=OSD_SIZE))
    run("ceph-mon", "--mkfs", "-i", "a")
    daemon(stack, home, "ceph-mon", "-f", "-i", "a")
    for _ in range(3):
        name = str(uuid.uuid4())
        number = run("ceph", "osd", "new", name).strip()
        os.mkdir(os.path.join(home, "osd." + number))
        run("ceph-osd", "--mkfs", "-i", number, "--osd-uuid", name)
        daemon(stack, home, "ceph-osd", "-f", "-i", number)
    wait_until(lambda: " 3 up" in run("ceph", "osd", "stat"), home)
    run("ceph", "osd", "pool", "create", "rbd", "32")
    run("rbd", "create", "--size", str(volume // MiB), "vol")
    # Or writes would be acknowledged before any server has them.
    run("rbd", "config", "image", "set", "vol", "rbd_cache", "false")
    return ["--ioengine=rbd", "--pool=rbd", "--rbdname=vol"]


def start_gluster(stack: ExitStack, directory: str) -> list[str]:
    """Returns fio's options for a file."""
    home = os.path.join(directory, "gluster")
    os.mkdir(home)
    daemon(stack, home, "glusterd", "--no-daemon", "--log-file=/dev/stderr")
    wait_until(lambda: os.path.exists("/run/glusterd.socket"), home)
    command = "gluster", "--mode=script", "volume"
    run(*command, "create", "vol", "replica", "3", *(f"{HOST}:{home}/{n}" for n in range(3)),
        "force")
    # As for Ceph: no cache in the client.
    for cache in "write-behind", "quick-read", "read-ahead", "io-cache":
        run(*command, "set", "vol", "performance." + cache, "off")
    run(*command, "start", "vol")
    return ["--ioengine=gfapi_async", "--volume=vol", "--brick=" + HOST, "--filename=image"]
