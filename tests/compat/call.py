# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Call one method on a control socket, and print the whole answer.

call.py SOCKET METHOD [PARAMS]

PARAMS is JSON.  Nothing of dmioctl is used, so this is what any other program sees.
"""

import json
import socket
import sys


def call(path: str, request: dict[str, object]) -> bytes:
    body = json.dumps(request).encode()
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(150)
        connection.connect(path)
        connection.sendall(f"Content-Length: {len(body)}\r\n\r\n".encode() + body)
        with connection.makefile("rb") as answer:
            headers = {}
            while line := answer.readline().strip():
                name, _, value = line.partition(b":")
                headers[name.lower()] = value
            return answer.read(int(headers[b"content-length"]))


def main() -> None:
    request: dict[str, object] = {"jsonrpc": "2.0", "id": 7, "method": sys.argv[2]}
    if len(sys.argv) > 3:
        request["params"] = json.loads(sys.argv[3])
    print(call(sys.argv[1], request).decode())


if __name__ == "__main__":
    main()
