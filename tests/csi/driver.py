# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Processes of dmio-csi, and a client for them.  The arguments of the script name the machines."""

import os
import subprocess
import sys
import time
from pathlib import Path

import csi_pb2
import grpc
import registration_pb2

HERE = Path.cwd()
DMIOCTL = os.environ["DMIOCTL"]
DRIVER = Path(DMIOCTL).with_name("dmio-csi")
SHORT = bool(os.environ.get("DMIO_SHORT"))
PATIENCE = 120
MIB = 1 << 20
MACHINES = [f"nbds+unix:///?socket={HERE}/{name}.sock" for name in sys.argv[1:]]
METHODS = {method.name: (module, method) for module in (csi_pb2, registration_pb2)
           for service in module.DESCRIPTOR.services_by_name.values() for method in service.methods}
BLOCK = {"block": {}, "mode": {"type": 1}}


def mount(kind="", mode=1, flags=()):
    return {"mount": {"fs_type": kind, "mount_flags": flags}, "mode": {"type": mode}}


def pairs(**values):
    return [{"key": key, "value": value} for key, value in values.items()]


def wait_for(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "it does not happen"
        time.sleep(0.02)


def run(*argv, **options):
    return subprocess.run(argv, check=True, timeout=PATIENCE, stdout=subprocess.PIPE, text=True,
                          **options).stdout.strip()


def stop(pid):
    run(Path(__file__).parents[1] / "lib/stop.sh", str(pid))


def dmioctl(root, *arguments):
    return run(DMIOCTL, *arguments, env=os.environ | {"DMIO_ROOT": str(HERE / root)})


class Driver:
    def __init__(self, role, root, *options):
        self.role, self.root, self.options = role, root, options
        self.socket = HERE / root / f"{role}.sock"
        self.killed = set()
        self.start()

    def start(self):
        argv = [DRIVER, self.role, f"--endpoint={self.socket}", f"--node-id={self.root}",
                f"--registration={HERE}/{self.root}/kubelet.sock", f"--key={HERE}/key.psk",
                *(f"--machine={machine}" for machine in MACHINES), *self.options]
        with open(f"{self.root}-{self.role}.log", "a", encoding="utf-8") as log:
            self.process = subprocess.Popen(argv, stdout=log, stderr=log,
                                            env=os.environ | {"DMIO_ROOT": str(HERE / self.root)})
        wait_for(lambda: subprocess.call([DRIVER, "probe", f"--endpoint={self.socket}"],
                                         stderr=subprocess.DEVNULL) == 0)
        self.channel = self.connect(self.socket)

    @staticmethod
    def connect(socket):
        return grpc.insecure_channel(f"unix:{socket}", [("grpc.use_local_subchannel_pool", 1)])

    def restart(self):
        self.process.kill()
        self.process.wait(PATIENCE)
        self.start()

    def begin(self, method, /, **fields):
        module, about = METHODS[method]
        channel = self.channel if module is csi_pb2 else \
            self.connect(self.socket.with_name("kubelet.sock"))
        request = getattr(module, about.input_type.name)(**fields)
        print(self.root, method, str(fields)[:200], flush=True)
        return channel.unary_unary(
            f"/{about.containing_service.full_name}/{method}", type(request).SerializeToString,
            getattr(module, about.output_type.name).FromString).future(request, timeout=PATIENCE)

    def call(self, method, /, **fields):
        return self.begin(method, **fields).result()

    def refuses(self, code, method, /, **fields):
        future = self.begin(method, **fields)
        assert future.code().name == code, (future.code(), future.details())
        return future.details()

    def insist(self, method, /, **fields):
        """As Kubernetes does after a fault: what the last call has begun may still be ending."""
        end = time.monotonic() + PATIENCE
        while (future := self.begin(method, **fields)).code().name in (
                "ABORTED", "UNAVAILABLE", "FAILED_PRECONDITION") and time.monotonic() < end:
            time.sleep(0.3)
        return future.result()

    def survive(self, method, /, **fields):
        """The driver is killed later and later in the call, which is then made twice.

        The short run kills it only in the first call of each method, and less often.
        """
        delay = 0.0002
        while not (SHORT and method in self.killed) and delay < PATIENCE:
            future = self.begin(method, **fields)
            try:
                future.exception(timeout=delay)
                if future.code().name == "OK":
                    break
            except grpc.FutureTimeoutError:
                print(f"killed after {delay:.4f} s", flush=True)
                self.restart()
            delay = max(delay * (4 if SHORT else 1.5), 0.02 if SHORT else 0.002)
        self.killed.add(method)
        reply = self.insist(method, **fields)
        again = self.call(method, **fields)
        assert again == reply or method in ("GetCapacity", "NodeGetVolumeStats"), (reply, again)
        return reply
