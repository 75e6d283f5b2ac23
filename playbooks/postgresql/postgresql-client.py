"""PostgreSQL client for Ordeal. Usage: postgresql-client.py PORT ISOLATION"""
import random
import sys
import time
import zlib

import ordeal_client
import psycopg2

port, isolation = sys.argv[1:]


class Client(ordeal_client.SqlClient):
    errors = psycopg2.Error

    def __init__(self, node):
        self.db = psycopg2.connect(host=node["address"], port=port, user="postgres", connect_timeout=1)
        self.db.set_session(isolation_level=isolation)
        self.sql = self.db.cursor()

    def close(self):
        self.db.close()

    def transaction(self, steps):
        """Executes a function in a transaction. Returns its result."""
        try:
            result = steps()
        except psycopg2.Error as error:       # nothing has taken effect before the commit
            self.refuse(error)
            raise ordeal_client.Fail(error.pgcode or "connection", reconnect=True) from error
        try:
            self.db.commit()
        except psycopg2.Error as error:
            self.refuse(error)
            raise
        return result

    def refuse(self, error):
        """Reports a conflict between transactions, after which the connection can still be used, or
        that this server is a standby, which refuses writes and serializable transactions."""
        if error.pgcode in ("25006", "0A000"):
            self.db.rollback()
            raise ordeal_client.NotLeader() from error
        if error.pgcode in ("40001", "40P01", "23505"):
            self.db.rollback()
            raise ordeal_client.Fail(error.pgcode) from error

    def get(self, key):
        return self.one("select value from registers where key = %s", key)

    def put(self, key, value):
        self.sql.execute("insert into registers values (%s, %s) "
                         "on conflict (key) do update set value = excluded.value", (key, value))

    def register_delete(self, op):
        self.transaction(lambda: self.row_step("w", op["key"], None))

    def cas(self, op):
        def steps():
            if old is None:                   # `for update` cannot lock a row that does not exist
                self.sql.execute("insert into registers values (%s, %s) on conflict do nothing",
                                 (op["key"], new))
                return self.sql.rowcount == 1
            if self.one("select value from registers where key = %s for update", op["key"]) != old:
                return False
            self.put(op["key"], new)
            return True

        old, new = op["value"]
        if not self.transaction(steps):
            raise ordeal_client.Fail("mismatch")

    def append_txn(self, op):
        """Some transactions pause after their snapshot or after a write, so that others begin and end meanwhile."""
        def pause():
            time.sleep(min(random.expovariate(1 / 0.05), 0.25))

        def steps():
            if random.random() < 0.25:
                self.sql.execute("select 1")
                pause()
            done = []
            for f, key, value in op["value"]:
                if f == "r" and done and done[-1][0] != "r" and random.random() < 0.3:
                    pause()
                done.append(self.list_step(f, key, value))
            return done

        return self.transaction(steps)

    def list_step(self, f, key, value):
        """Varies the statements, because each takes other locks. `alias` is a secondary key."""
        # A small index is locked as a whole, so the keys are spread over several tables.
        table = f"lists{zlib.crc32(key.encode()) % 8}"
        column = random.choice(["key", "alias"])
        insert = f"insert into {table} values (%s, array[%s], %s)"
        if f == "r":
            value = self.one(f"select items from {table} where {column} = %s", key) or []
        elif random.random() < 0.5:
            self.sql.execute(insert + " on conflict (key) "
                             f"do update set items = {table}.items || excluded.items", (key, value, key))
        else:
            self.sql.execute(f"update {table} set items = items || %s where {column} = %s", (value, key))
            if not self.sql.rowcount:
                self.sql.execute(insert, (key, value, key))
        return [f, key, value]

    def scan(self, op):
        return self.transaction(lambda: [self.row_step(*step) for step in op["value"]])

    update = scan_update = scan

    def row_step(self, f, key, value):
        if f == "rp":
            _, modulus, remainder = key.get("where", ["mod", 1, 0])
            self.sql.execute("select key, value from registers where key like %s and value %% %s = %s",
                             (key["prefix"] + "%", modulus, remainder))
            return [f, key, dict(self.sql.fetchall())]
        if f == "w" and value is None:
            self.sql.execute("delete from registers where key = %s", (key,))
            return [f, key, value]
        return self.step(f, key, value)

    def transfer(self, op):
        def steps():
            for account, change in (value["from"], -value["amount"]), (value["to"], value["amount"]):
                self.sql.execute("insert into accounts values (%s, %s) on conflict (key) "
                                 "do update set balance = accounts.balance + excluded.balance",
                                 (account, change))

        value = op["value"]
        self.transaction(steps)

    def bank_read(self, op):
        def steps():
            self.sql.execute("select key, balance from accounts")
            return dict(self.sql.fetchall())

        return {account: 0 for account in op["value"]} | self.transaction(steps)


ordeal_client.serve(Client)
