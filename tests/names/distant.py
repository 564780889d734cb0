# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""distant.py SOCKET SERVER FLAG: what goes to SERVER takes 0.1 s while the file FLAG exists."""

import asyncio
import contextlib
import os
import sys
import time

own, server, flag = sys.argv[1:]


async def deliver(on_the_way, writer):
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while item := await on_the_way.get():
            due, data = item
            await asyncio.sleep(max(due - time.monotonic(), 0))
            writer.write(data)
            await writer.drain()


async def receive(reader, on_the_way, is_delayed):
    with contextlib.suppress(OSError):
        while data := await reader.read(1 << 22):
            delay = 0.1 if is_delayed and os.path.exists(flag) else 0
            on_the_way.put_nowait((time.monotonic() + delay, data))
    on_the_way.put_nowait(None)


async def carry(reader, writer, is_delayed):
    """As on a long cable, the delays of several pieces do not add up."""
    on_the_way = asyncio.Queue()
    await asyncio.gather(receive(reader, on_the_way, is_delayed), deliver(on_the_way, writer))


async def relay(reader, writer):
    far_reader, far_writer = await asyncio.open_unix_connection(server)
    await asyncio.gather(carry(reader, far_writer, True), carry(far_reader, writer, False))


async def main():
    await (await asyncio.start_unix_server(relay, own, limit=1 << 22)).serve_forever()


asyncio.run(main())
