"""Manages MongoDB on a node. It uses only the driver's BSON, because the whole driver is too slow to
load for each probe.

Usage: mongodb-admin.py PORT ADDRESS COMMAND | digest | initiate ELECTION_MS "MEMBER..."
"""
import hashlib
import json
import socket
import struct
import sys
import time
from typing import Any

import bson

OP_MSG = 2013

port, address, verb, *arguments = sys.argv[1:]


def call(host: str, command: dict[str, Any], database: str = "admin", timeout: int = 2) -> Any:
    body = bytes(5) + bson.encode(command | {"$db": database})     # no flags, and one section
    with socket.create_connection((host, int(port)), timeout) as server:
        server.sendall(struct.pack("<4i", 16 + len(body), 1, 0, OP_MSG) + body)
        answers = server.makefile("rb")
        length, *_ = struct.unpack("<4i", answers.read(16))
        answer = bson.decode(answers.read(length - 16)[5:])
    if answer["ok"] != 1:
        sys.exit(answer["errmsg"])
    return answer


def states(members: list[str]) -> dict[str, Any]:
    """Waits until all members answer."""
    while True:
        time.sleep(0.2)
        try:
            return {member: call(member, {"isMaster": 1}) for member in members}
        except OSError:
            continue


def initiate(election_ms: int, members: list[str]) -> None:
    states(members)
    call(address, {"replSetInitiate": {
        "_id": "ordeal",
        "members": [{"_id": number, "host": f"{member}:{port}"} for number, member in enumerate(members)],
        "settings": {"electionTimeoutMillis": election_ms, "heartbeatIntervalMillis": 500}}}, timeout=60)
    while True:
        now = states(members)
        primaries = [member for member in members if now[member]["ismaster"]]
        if primaries and all(state["ismaster"] or state["secondary"] for state in now.values()):
            break
    for name in "registers", "sets", "lists":
        call(primaries[0], {"create": name, "writeConcern": {"w": len(members)}}, "ordeal", timeout=60)


def position() -> str:
    """The entry of the oplog at which this member answers reads with the concern `majority`."""
    entry = call(address, {"replSetGetStatus": 1})["optimes"]["readConcernMajorityOpTime"]
    return f"{entry['t']}/{entry['ts'].time}.{entry['ts'].inc}"


def documents(name: str) -> list[Any]:
    cursor = call(address, {"find": name, "sort": {"_id": 1}, "readConcern": {"level": "majority"},
                            "$readPreference": {"mode": "nearest"}}, "ordeal")["cursor"]
    found: list[Any] = cursor["firstBatch"]
    while cursor["id"]:
        cursor = call(address, {"getMore": cursor["id"], "collection": name}, "ordeal")["cursor"]
        found += cursor["nextBatch"]
    return found


def digest() -> tuple[str, str]:
    """Returns this member's position, and a hash of its documents at that position."""
    before = position()
    data = [documents(name) for name in ("registers", "sets", "lists")]
    if position() != before:
        sys.exit("the position changed during the read")
    return before, hashlib.sha256(json.dumps(data, sort_keys=True, default=str).encode()).hexdigest()


if verb == "initiate":
    initiate(int(arguments[0]), arguments[1].split())
elif verb == "digest":
    print(json.dumps(digest()))
elif verb == "compact":
    for collection in "registers", "sets", "lists":
        call(address, {"compact": collection, "force": True}, "ordeal", timeout=20)
else:
    print(json.dumps(call(address, {verb: 1}), default=str))
