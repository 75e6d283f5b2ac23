"""A client for Valkey Cluster. Usage: valkey-client.py WAIT primary|replica follow|report"""
import json
import sys
from typing import Any

import ordeal_client
import redis
from redis.crc import key_slot

REPLICAS, READS, REDIRECTS = int(sys.argv[1]), sys.argv[2], sys.argv[3]
REDIRECTS_MAX = 5
# After these errors, the server has not executed the command.
REFUSALS = {"CLUSTERDOWN", "TRYAGAIN", "NOREPLICAS", "MISCONF"}
# Some versions of the library turn the first word of these errors into a class, and remove it from the text.
FIRST_WORDS = {"MovedError": "MOVED", "AskError": "ASK", "ClusterDownError": "CLUSTERDOWN", "TryAgainError": "TRYAGAIN"}


def words_of(error: Exception) -> list[str]:
    """The words of an error as the server has sent it."""
    first_word = FIRST_WORDS.get(type(error).__name__)
    return ([first_word] if first_word else []) + str(error).split()


class Client(ordeal_client.Client):
    errors = redis.RedisError, OSError

    def __init__(self, node: dict[str, Any]) -> None:
        self.home: str = node["address"]
        self.connections: dict[str, Any] = {}
        self.primaries: dict[int, str] = {}

    def close(self) -> None:
        for connection in self.connections.values():
            connection.disconnect()

    def call(self, host: str, *command: Any) -> Any:
        if host not in self.connections:
            # WAIT refers to the writes of its own connection. A bare connection never retries.
            connection = redis.Connection(host=host, socket_timeout=1.5, socket_connect_timeout=1)
            try:
                connection.connect()
            except redis.RedisError as error:
                raise ordeal_client.Fail("cannot connect", reconnect=True) from error
            self.connections[host] = connection
            if READS == "replica":
                self.call(host, "READONLY")
        self.connections[host].send_command(*command)
        return self.connections[host].read_response()

    def route(self, command: str, key: str, *arguments: Any) -> tuple[str, Any]:
        """Follows MOVED and ASK. Returns the node that has executed the command, and its answer."""
        slot = key_slot(key.encode())
        host = self.primaries.get(slot, self.home)
        for _ in range(REDIRECTS_MAX):
            self.answered_by = host
            try:
                return host, self.call(host, command, key, *arguments)
            except redis.ResponseError as error:
                kind, *details = words_of(error)
                if kind in REFUSALS:
                    raise ordeal_client.Fail(kind, reconnect=True) from error
                if kind not in ("MOVED", "ASK"):
                    raise
            host = details[1].rsplit(":", 1)[0]
            if kind == "ASK":
                self.call(host, "ASKING")
            elif REDIRECTS == "report":
                raise ordeal_client.NotLeader(host)
            elif READS == "primary":
                self.primaries[slot] = host
        raise ordeal_client.Fail("too many redirects", reconnect=True)

    def change(self, command: str, op: dict[str, Any]) -> None:
        host, _ = self.route(command, op["key"], op["value"])
        if REPLICAS and self.call(host, "WAIT", REPLICAS, 800) < REPLICAS:
            raise ordeal_client.Info("not replicated")

    def read(self, op: dict[str, Any]) -> Any:
        return json.loads(self.route("GET", op["key"])[1] or "null")

    def write(self, op: dict[str, Any]) -> None:
        self.change("SET", op)

    def set_add(self, op: dict[str, Any]) -> None:
        self.change("SADD", op)

    def set_read(self, op: dict[str, Any]) -> list[int]:
        return [int(member) for member in self.route("SMEMBERS", op["key"])[1]]


ordeal_client.serve(Client)
