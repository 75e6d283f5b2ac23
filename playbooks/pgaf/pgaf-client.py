"""Client for pg_auto_failover. Usage: pgaf-client.py HOSTS PORT SYNCHRONOUS_COMMIT

It connects as an application does: the library tries all hosts until one takes writes."""
import sys
from typing import Any

import ordeal_client
import psycopg2

hosts, port, synchronous_commit = sys.argv[1:]

Operation = dict[str, Any]


class Client(ordeal_client.Client):
    errors = psycopg2.Error

    def __init__(self, node: dict[str, Any]) -> None:
        # Clients begin at different nodes, so that an old primary keeps some.
        own_first = sorted(hosts.split(","), key=lambda host: host != node["address"])
        self.db = psycopg2.connect(
            host=",".join(own_first),
            port=port,
            user="postgres",
            dbname="test",
            connect_timeout=2,
            target_session_attrs="read-write",
            options=f"-c synchronous_commit={synchronous_commit}",
        )
        self.db.autocommit = True

    def close(self) -> None:
        self.db.close()

    def query(self, text: str, *arguments: Any) -> list[Any]:
        """Returns the first column of each row."""
        self.answered_by = self.db.info.host
        with self.db.cursor() as cursor:
            cursor.execute(text, arguments)
            return [row[0] for row in cursor] if cursor.description else []

    def set_add(self, op: Operation) -> None:
        self.query("insert into sets values (%s, %s)", op["key"], op["value"])

    def set_read(self, op: Operation) -> list[Any]:
        return self.query("select element from sets where key = %s", op["key"])

    def register_write(self, op: Operation) -> None:
        upsert = "insert into registers values (%s, %s) on conflict (key) do update set value = excluded.value"
        self.query(upsert, op["key"], op["value"])

    def register_read(self, op: Operation) -> Any:
        values = self.query("select value from registers where key = %s", op["key"])
        return values[0] if values else None


ordeal_client.serve(Client)
