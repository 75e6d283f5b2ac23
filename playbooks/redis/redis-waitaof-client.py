"""Redis client whose writes count only once WAITAOF confirms them. Usage: redis-waitaof-client.py PORT"""
import sys
from typing import Any

import ordeal_client
import redis


class Client(ordeal_client.Client):
    errors = redis.RedisError

    def __init__(self, node: dict[str, Any]) -> None:
        # WAITAOF refers to the writes of its own connection. A bare connection never retries.
        self.db = redis.Connection(host=node["address"], port=int(sys.argv[1]), socket_timeout=3.5)
        self.db.connect()

    def close(self) -> None:
        self.db.disconnect()

    def call(self, *command: Any) -> Any:
        self.db.send_command(*command)
        return self.db.read_response()

    def wait_for_disk(self) -> None:
        if self.call("WAITAOF", 1, 0, 3000)[0] != 1:
            raise ordeal_client.Info("not-synced")

    def set_add(self, op: dict[str, Any]) -> None:
        self.call("SADD", op["key"], op["value"])
        self.wait_for_disk()

    def set_remove(self, op: dict[str, Any]) -> None:
        self.call("SREM", op["key"], op["value"])
        self.wait_for_disk()

    def append_txn(self, op: dict[str, Any]) -> list[list[Any]]:
        self.call("MULTI")
        for f, key, value in op["value"]:
            self.call(*(["LRANGE", key, 0, -1] if f == "r" else ["RPUSH", key, value]))
        if all(step[0] == "r" for step in op["value"]):
            self.call("INCR", "reads")    # so that what it reads is on disk, too
        results = zip(op["value"], self.call("EXEC"), strict=False)
        self.wait_for_disk()
        return [[f, key, [int(item) for item in result] if f == "r" else value]
                for (f, key, value), result in results]

    def set_read(self, op: dict[str, Any]) -> list[int]:
        return [int(member) for member in self.call("SMEMBERS", op["key"])]


ordeal_client.serve(Client)
