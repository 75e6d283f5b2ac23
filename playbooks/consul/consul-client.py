"""Consul client for Ordeal. Usage: consul-client.py PORT READS RESEND"""
import base64
import http.client
import json
import sys
import uuid
from typing import Any

import ordeal_client
from ordeal_client import Fail, Info

port, reads, resend = sys.argv[1:]
MODE = {"default": "", "consistent": "consistent", "stale": "stale"}[reads]

# Sessions end when their node leaves the catalog, so they belong to one that is no server.
OWNER = "ordeal-clients"

Op = dict[str, Any]


class Client(ordeal_client.Client):
    errors: Any = OSError, http.client.HTTPException

    def __init__(self, node: dict[str, Any]) -> None:
        self.http = http.client.HTTPConnection(node["address"], int(port), timeout=1.5)
        self.http.connect()
        self.is_registered = False

    def close(self) -> None:
        self.http.close()

    def call(self, method: str, path: str, body: Any = None, harmless: bool = False) -> Any:
        """Returns the answer, or None for 404. The operation fails if a `harmless` request does."""
        try:
            self.http.request(method, "/v1/" + path, None if body is None else json.dumps(body))
            answer = self.http.getresponse()
            text = answer.read()
        except self.errors as error:
            if harmless:
                raise Fail(type(error).__name__, reconnect=True) from error
            raise
        if answer.status == 404:
            return None
        if answer.status not in (200, 409):       # 409: a transaction was rolled back
            raise (Fail if harmless else Info)(text.decode()[:60])
        return json.loads(text)

    def get(self, key: str, mode: str) -> tuple[Any, int]:
        """Returns a key's value and index, or None and 0."""
        found = self.call("GET", f"kv/{key}?{mode}", harmless=True)
        if not found:
            return None, 0
        return json.loads(base64.b64decode(found[0]["Value"])), found[0]["ModifyIndex"]

    def put(self, key: str, value: int) -> None:
        if self.call("PUT", f"kv/{key}", value) is not True:
            raise Info("not-true")

    def read(self, op: Op) -> Any:
        return self.get(op["key"], MODE)[0]

    def write(self, op: Op) -> None:
        self.put(op["key"], op["value"])

    def cas(self, op: Op) -> None:
        old, new = op["value"]
        value, index = self.get(op["key"], "consistent")
        # No value is written twice, so another index means another value.
        if value != old or not self.call("PUT", f"kv/{op['key']}?cas={index}", new):
            raise Fail("mismatch")

    def set_add(self, op: Op) -> None:
        self.put(f"{op['key']}/{op['value']}", op["value"])

    def set_remove(self, op: Op) -> None:
        if self.call("DELETE", f"kv/{op['key']}/{op['value']}") is not True:
            raise Info("not-true")

    def set_read(self, op: Op) -> list[int]:
        keys = self.call("GET", f"kv/{op['key']}/?keys&{MODE}", harmless=True) or []
        return [int(key.rsplit("/", 1)[1]) for key in keys]

    def inc(self, op: Op) -> Any:
        """Stores a new value. The counter is the key's index."""
        value = base64.b64encode(json.dumps(uuid.uuid4().hex).encode()).decode()
        for _ in range(2 if resend == "true" else 1):
            done = self.call("PUT", "txn", [{"KV": {"Verb": "set", "Key": op["key"], "Value": value}}])
            if done["Errors"]:
                raise Info(done["Errors"][0]["What"][:60])
        return done["Results"][0]["KV"]["ModifyIndex"]

    def monotonic_read(self, op: Op) -> int:
        return self.get(op["key"], MODE)[1]

    def acquire(self, op: Op) -> Any:
        """The fencing token is the index of the lock's key. Only its TTL can end the session."""
        if not self.is_registered:
            self.call("PUT", "catalog/register", {"Node": OWNER, "Address": "127.0.0.1"}, harmless=True)
            self.is_registered = True
        settings = {"Node": OWNER, "TTL": f"{op['value']['ttl_ms']}ms", "LockDelay": "0s", "Checks": []}
        session = self.call("PUT", "session/create", settings, harmless=True)["ID"]
        done = self.call("PUT", "txn", [{"KV": {"Verb": "lock", "Key": op["key"], "Session": session}}])
        if done["Errors"]:
            self.call("PUT", f"session/destroy/{session}", harmless=True)
            raise Fail("held")
        return done["Results"][0]["KV"]["ModifyIndex"]

    def session(self, op: Op) -> Any:
        """The session that holds the lock with the operation's token."""
        found = self.call("GET", f"kv/{op['key']}?consistent", harmless=True)
        if not found or found[0]["ModifyIndex"] != op["value"]["token"] or not found[0].get("Session"):
            raise Fail("not-held")
        return found[0]["Session"]

    def renew(self, op: Op) -> None:
        if not self.call("PUT", f"session/renew/{self.session(op)}"):
            raise Fail("not-held")

    def release(self, op: Op) -> None:
        if not self.call("PUT", f"kv/{op['key']}?release={self.session(op)}"):
            raise Fail("not-held")


ordeal_client.serve(Client)
