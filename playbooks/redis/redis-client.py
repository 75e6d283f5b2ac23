"""Redis client for Ordeal. Usage: redis-client.py SENTINEL_PORT"""
import json
import sys

import ordeal_client
import redis
import redis.sentinel

sentinel_port = sys.argv[1]


class Client(ordeal_client.Client):
    errors = redis.RedisError, OSError

    def __init__(self, node):
        """Connects to the server that the node's sentinel regards as the primary."""
        sentinel = redis.sentinel.Sentinel([(node["address"], sentinel_port)], socket_timeout=1)
        host, port = sentinel.discover_master("ordeal")
        # With a single connection, the library never reconnects by itself, to a former primary.
        # Without a pool of our own, redis-py 6 repeats commands that may have taken effect.
        pool = redis.ConnectionPool(host=host, port=port, socket_timeout=1)
        self.db = redis.Redis(connection_pool=pool, single_connection_client=True)
        if self.db.execute_command("ROLE")[0] != b"master":
            raise redis.ReadOnlyError("not the primary")

    def close(self):
        self.db.connection_pool.disconnect()

    def call(self, *command):
        try:
            return self.db.execute_command(*command)
        except redis.ResponseError as refusal:          # Redis has not executed the command
            raise ordeal_client.Fail(str(refusal), reconnect=True) from refusal

    def read(self, op):
        return json.loads(self.call("GET", op["key"]) or "null")

    def write(self, op):
        self.call("SET", op["key"], op["value"])

    def add(self, op):
        self.call("SADD", op["key"], op["value"])

    def register_delete(self, op):
        self.call("DEL", op["key"])

    queue_purge = register_delete

    def set_remove(self, op):
        self.call("SREM", op["key"], op["value"])

    def set_read(self, op):
        return [int(member) for member in self.call("SMEMBERS", op["key"])]

    def enqueue(self, op):
        self.call("LPUSH", op["key"], op["value"])

    def dequeue(self, op):
        return json.loads(self.call("RPOP", op["key"]) or "null")

    def append_txn(self, op):
        self.call("MULTI")
        for f, key, value in op["value"]:
            self.call(*(["LRANGE", key, 0, -1] if f == "r" else ["RPUSH", key, value]))
        results = zip(op["value"], self.call("EXEC"))
        return [[f, key, [int(item) for item in result] if f == "r" else value]
                for (f, key, value), result in results]


ordeal_client.serve(Client)
