#!/usr/bin/python3
"""What an operator does to a Valkey Cluster. Usage: valkey-admin.py ACTION CLI OWN_ADDRESS ADDRESS..."""
from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ACTION, CLI, OWN_HOST, *HOSTS = sys.argv[1:]
SHARDS = 3
SLOTS = 16384
# Has the slot whose migration is under way, and the node that it goes to.
OPEN_SLOT = Path("/var/lib/ordeal/valkey-open-slot")


class NotYetError(Exception):
    """A server has refused a command, has not answered, or is not in the expected state."""


@dataclass(frozen=True)
class Member:
    id: str
    host: str
    is_primary: bool
    has_failed: bool
    primary_id: str
    slots: list[str]


def call(host: str, *command: object) -> str:
    argv = [CLI, "-e", "-h", host, *map(str, command)]
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=3, check=False)
    except subprocess.TimeoutExpired as error:
        raise NotYetError(f"{host} did not answer") from error
    if done.returncode != 0:
        raise NotYetError(f"{host} refused {command[:3]}: {(done.stdout + done.stderr).strip()}")
    return done.stdout.strip()


def expect(condition: bool, why: str) -> None:
    if not condition:
        raise NotYetError(why)


def retry(step: Callable[[], Any], seconds: float = 20) -> None:
    deadline = time.monotonic() + seconds
    while True:
        try:
            step()
        except NotYetError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
        else:
            return


def members(host: str) -> list[Member]:
    rows = [line.split() for line in call(host, "CLUSTER", "NODES").splitlines()]
    return [
        Member(row[0], row[1].split("@")[0].rsplit(":", 1)[0], "master" in row[2], "fail" in row[2], row[3], row[8:])
        for row in rows
        if "handshake" not in row[2]
    ]


def primary_of(host: str) -> Member:
    """The primary of a node's shard, as that node knows it."""
    known = members(host)
    own = next(member for member in known if member.host == host)
    return own if own.is_primary else next(member for member in known if member.id == own.primary_id)


def form() -> None:
    for number, host in enumerate(HOSTS):
        if number < SHARDS and not primary_of(host).slots:
            call(host, "CLUSTER", "ADDSLOTSRANGE", SLOTS * number // SHARDS, SLOTS * (number + 1) // SHARDS - 1)
        for peer in HOSTS[:number]:
            call(peer, "CLUSTER", "MEET", host, 6379)
    retry(lambda: expect(all(len(members(host)) == len(HOSTS) for host in HOSTS), "the nodes have not met"))
    replicas = HOSTS[SHARDS:]
    for number, host in enumerate(replicas):
        call(host, "CLUSTER", "REPLICATE", call(HOSTS[number % SHARDS], "CLUSTER", "MYID"))

    def is_formed(host: str) -> bool:
        is_synced = host not in replicas or "link_status:up" in call(host, "INFO", "replication")
        return is_synced and sum(not member.is_primary for member in members(host)) == len(replicas)

    retry(lambda: expect(all(map(is_formed, HOSTS)), "the replicas have not synced"))


def failover() -> None:
    primary = primary_of(OWN_HOST)
    replicas = [it for it in members(OWN_HOST) if it.primary_id == primary.id and not it.has_failed]
    expect(bool(replicas), "the shard has no replica")
    host = replicas[0].host
    call(host, "CLUSTER", "FAILOVER")
    retry(lambda: expect(primary_of(host).host == host, f"{host} has not taken over"), seconds=6)


def busiest_slot(primary: Member) -> int:
    """The slot of the key that was used last, or else the shard's first one."""
    keys = call(primary.host, "KEYS", "*").split()[:50]
    if not keys:
        return int(primary.slots[0].split("-")[0])
    key = min(keys, key=lambda it: int(call(primary.host, "OBJECT", "IDLETIME", it) or 0))
    return int(call(primary.host, "CLUSTER", "KEYSLOT", key))


def move_keys(slot: int, source: Member, target: Member) -> None:
    while keys := call(source.host, "CLUSTER", "GETKEYSINSLOT", slot, 100).split():
        call(source.host, "MIGRATE", target.host, 6379, "", 0, 2000, "KEYS", *keys)


def begin_migration() -> tuple[int, str]:
    # A node may not have heard of a failover yet, but the old primary has.
    source = primary_of(primary_of(OWN_HOST).host)
    # Just after a failover, the new primary still lists the old one as a primary, but without slots.
    others = [it for it in members(source.host) if it.slots and not it.has_failed and it.id != source.id]
    expect(bool(others), "there is no other shard")
    slot, target = busiest_slot(source), primary_of(others[0].host)
    call(target.host, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
    call(source.host, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
    move_keys(slot, source, target)
    return slot, target.host


def complete_migration(slot: int, target_host: str) -> None:
    """Either shard may have failed over since the migration began."""
    target, source = primary_of(target_host), primary_of(OWN_HOST)
    # A replica that took over may still have keys, which the source would delete when it loses the slot.
    move_keys(slot, source, target)
    call(target.host, "CLUSTER", "SETSLOT", slot, "NODE", target.id)
    call(source.host, "CLUSTER", "SETSLOT", slot, "NODE", target.id)


def migrate() -> None:
    slot, target_host = begin_migration()
    retry(lambda: complete_migration(slot, target_host))


def open_slot() -> None:
    OPEN_SLOT.write_text(json.dumps(begin_migration()))


def close_slot() -> None:
    if OPEN_SLOT.exists():
        slot, target_host = json.loads(OPEN_SLOT.read_text())
        retry(lambda: complete_migration(slot, target_host))
        OPEN_SLOT.unlink()


ACTIONS = {"form": form, "failover": failover, "migrate": migrate, "open-slot": open_slot, "close-slot": close_slot}
try:
    ACTIONS[ACTION]()
except NotYetError as error:
    sys.exit(f"{ACTION}: {error}")
