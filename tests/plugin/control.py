# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What a client of the control socket should not send: SOCKET is the argument.
# After each message the server has to answer others still.

import json
import os
import random
import socket
import sys
import time

path = sys.argv[1]


class Connection:
    def __init__(self):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(20)
        self.socket.connect(path)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *args):
        self.file.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def send_body(self, body, header=""):
        if isinstance(body, str):
            body = body.encode()
        self.send(f"Content-Length: {len(body)}\r\n{header}\r\n".encode() +
                  body)

    def receive(self):
        """The next message, or None if the connection has ended."""
        length = 0
        try:
            for line in self.file:
                name, _, value = line.decode().partition(":")
                if name.lower() == "content-length":
                    length = int(value)
                elif line == b"\r\n":
                    return json.loads(self.file.read(length))
        except ConnectionResetError:
            pass
        return None

    def ask(self, body):
        self.send_body(body if isinstance(body, (str, bytes)) else
                       json.dumps(body))
        return self.receive()


def request(**members):
    return {"jsonrpc": "2.0", "id": 7, "method": "status", "params": {},
            **members}


def without(key):
    return {k: v for k, v in request().items() if k != key}


def still_answers():
    with Connection() as c:
        answer = c.ask(request(id="ä"))
        assert answer["id"] == "ä" and answer["jsonrpc"] == "2.0", answer
        assert answer["result"]["degraded"] is False, answer


def check_error(body, code, answered_id):
    print("error", code, str(body)[:60])
    with Connection() as c:
        answer = c.ask(body)
        assert answer["error"]["code"] == code, answer
        assert answer["error"]["message"] != "", answer
        assert answer["id"] == answered_id, answer
        assert "result" not in answer, answer
        # This connection is still good.
        assert "result" in c.ask(request()), answer
    still_answers()


def check_ended(data, code=None):
    print("ended", data[:60])
    with Connection() as c:
        c.send(data)
        if code is None:
            c.socket.shutdown(socket.SHUT_WR)
        else:
            answer = c.receive()
            assert (answer["id"], answer["error"]["code"]) == (None, code), answer
        answer = c.receive()
        assert answer is None, answer
    still_answers()


def await_status(c, key, value):
    end = time.monotonic() + 20
    while True:
        answer = c.ask(request(id=8))
        assert answer["id"] == 8, answer
        if answer["result"][key] == value:
            return
        assert time.monotonic() < end, answer
        time.sleep(0.01)


def notification(method, **params):
    return {"jsonrpc": "2.0", "method": method, "params": params}


def is_json(body):
    try:
        json.loads(body.decode("utf-8-sig"), parse_constant=int)
    except ValueError:
        return False
    return True


PARSE_ERROR, INVALID_REQUEST = -32700, -32600
NO_SUCH_METHOD, INVALID_PARAMS = -32601, -32602

# Right.
still_answers()
with Connection() as c:
    assert c.ask(request())["id"] == 7
    assert c.ask(without("params"))["id"] == 7
    for each in 1.5, None, 2**64 - 1, -10**30, "", "\0\x1f\ud800":
        answer = c.ask(request(id=each))
        assert answer["id"] == each and "result" in answer, answer
    assert c.ask(request(extra=[1, {"a": None}]))["id"] == 7
    assert c.ask(request(method="wait"))["result"]["to_reconcile"] == 0
    assert c.ask(request(method="wait", params={"timeout": 5}))["id"] == 7
    # Several at once.
    for i in range(100):
        c.send_body(json.dumps(request(id=i)))
    assert {c.receive()["id"] for i in range(100)} == set(range(100))
# One that has nothing more to ask.
with Connection() as c:
    c.send_body(json.dumps(request()))
    c.socket.shutdown(socket.SHUT_WR)
    assert c.receive()["id"] == 7
    assert c.receive() is None
# One byte after another.
with Connection() as c:
    body = json.dumps(request())
    for byte in f"Content-Length: {len(body)}\r\n\r\n{body}".encode():
        c.send(bytes([byte]))
    assert c.receive()["id"] == 7

# No JSON, or nothing that is a request.
for body in "{", "x", "{}}", '{"a":}', b"\xff\xfe", b"{\0}", '"\\u12"':
    check_error(body, PARSE_ERROR, None)
for body in "{}", "[]", "1", "null", '"status"', "true":
    check_error(body, INVALID_REQUEST, None)
check_error("[" * 5000 + "]" * 5000, PARSE_ERROR, None)
for body in without("jsonrpc"), without("method"), request(jsonrpc="1.0"), \
        request(jsonrpc=2.0), request(method=3), request(method=None):
    check_error(body, INVALID_REQUEST, 7)
for body in request(id=[]), request(id={}), request(id=True):
    check_error(body, INVALID_REQUEST, None)
for method in "", "Status", "status ", "__init__", "x" * 10000:
    check_error(request(method=method), NO_SUCH_METHOD, 7)
check_error(request(method="sum", params=[1, 2]), NO_SUCH_METHOD, 7)
for params in [], [1], None, 1, "x":
    check_error(request(params=params), INVALID_PARAMS, 7)
for timeout in -1, "1", None, [], True, -1.5:
    check_error(request(method="wait", params={"timeout": timeout}),
                INVALID_PARAMS, 7)
for name in "full", "overwrite":
    check_error(request(method="add", params={"leg": 1, name: 1}),
                INVALID_PARAMS, 7)

# Characters that no name has.
for odd in "\0", "\ud800", "\udc00\ud800", "\ud800A":
    check_error(request(method="status" + odd), INVALID_REQUEST, 7)
    check_error(request(method="fail", params={"leg": "b.img" + odd}), INVALID_PARAMS, 7)
check_error(request(method="\x1f"), NO_SUCH_METHOD, 7)

# Messages with a few mistakes: a parse error for just those that are no JSON.
random.seed(1)
right = json.dumps(request(params={"leg": "ä", "timeout": 1.5}),
                   ensure_ascii=False).encode()
pieces = b"{", b"[", b'"', rb"\u0000", rb"\ud800", b"\xc3", b"1e999", b"null", b"-"
for i in range(2000):
    body = bytearray(right)
    for j in range(random.randrange(1, 4)):
        at = random.randrange(len(body))
        body[at:at + random.randrange(2)] = random.choice(
            [*pieces, bytes([random.randrange(256)])])
    with Connection() as c:
        c.send_body(bytes(body))
        c.socket.shutdown(socket.SHUT_WR)
        code = (c.receive() or {}).get("error", {}).get("code")
        assert (code != PARSE_ERROR) == is_json(body), body
still_answers()

# A notification is carried out and never answered, also if its client hangs up at once.
with Connection() as c:
    for body in notification("status"), notification("wait"), notification("what"), \
            notification("fail"), notification("fail", leg=9), [notification("status")] * 2, \
            notification("pause"):
        c.send_body(json.dumps(body))
    await_status(c, "paused", True)
    with Connection() as brief:
        brief.send_body(json.dumps(request()))
        brief.send_body(json.dumps([notification("fail", leg=9)] * 40))
        brief.send_body(json.dumps(notification("resume")))
    await_status(c, "paused", False)
    c.socket.shutdown(socket.SHUT_WR)
    assert c.receive() is None

# A batch has one answer, when the last of its requests has ended.
with Connection() as c:
    events = c.ask(request(method="events"))["result"]
    later = {"run": events["run"], "since": events["last"], "timeout": 0.1}
    answers = c.ask([request(id=0, method="events", params=later), notification("status"), 1,
                     *(request(id=i, method="fail", params={"leg": 9}) for i in range(1, 41))])
    codes = {each["id"]: each.get("error", {}).get("code") for each in answers}
    assert len(answers) == 42, answers
    assert codes == {0: None, None: INVALID_REQUEST, **dict.fromkeys(range(1, 41), -32000)}, codes

# What ends too early; wrong headers and too much, which are refused at once.
for data in b"", b"Content-Length: 10\r\n\r\n{}", b"Content-Le", b"\xff" * 4096 + b"\n":
    check_ended(data)
for data in b"\r\n\r\n", b"GET / HTTP/1.0\r\n\r\n", b"Content-Length: -5\r\n\r\n{}", \
        b"Content-Length: x\r\n\r\n", json.dumps(request()).encode():
    check_ended(data, PARSE_ERROR)
for data in b"Content-Length: 99999999999999999999\r\n\r\n{}", b"x" * 100000, \
        b"Content-Length: 1000000\r\n\r\n" + b"[" * 1000000:
    check_ended(data, INVALID_REQUEST)

# The other encoding that the library knows.
for kind in "a{sv}", "s", "v", "ai", "(":
    print("gvariant", kind)
    with Connection() as c:
        c.send_body(os.urandom(64), "Content-Type: application/gvariant\r\n"
                    f"X-GVariant-Type: {kind}\r\n")
        c.socket.shutdown(socket.SHUT_WR)
        c.receive()
    still_answers()

# Who hangs up without reading the answers, or asks for many and reads none.
for i in range(50):
    with Connection() as c:
        c.send_body(json.dumps(request(method="wait")))
with Connection() as c:
    c.socket.settimeout(1)
    try:
        for i in range(20000):
            c.send_body(json.dumps(request()))
    except (TimeoutError, socket.timeout):
        pass
still_answers()
