# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""distant.py SOCKET SERVER FLAG: what goes to SERVER takes 0.1 s while the file FLAG exists."""

import asyncio
import contextlib
import os
import sys

own, server, flag = sys.argv[1:]


async def carry(reader, writer, is_delayed):
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(1 << 22):
            if is_delayed and os.path.exists(flag):
                await asyncio.sleep(0.1)
            writer.write(data)
            await writer.drain()


async def relay(reader, writer):
    far_reader, far_writer = await asyncio.open_unix_connection(server)
    await asyncio.gather(carry(reader, far_writer, True), carry(far_reader, writer, False))


async def main():
    await (await asyncio.start_unix_server(relay, own, limit=1 << 22)).serve_forever()


asyncio.run(main())
