"""Client programs for Ordeal in Python. A client is a class with a method for each operation:

    import ordeal_client
    import my_database

    class Client(ordeal_client.Client):
        errors = my_database.Error

        def __init__(self, node):
            self.db = my_database.connect(node["address"], timeout=1)

        def read(self, op):
            return self.db.get(op["key"])

        def write(self, op):
            self.db.put(op["key"], op["value"])

    ordeal_client.serve(Client)

A method returns the operation's result. It is named after the operation, with `_` for `-`, or after
the workload and the operation, such as `set_read`. To report anything but success, it raises `Fail`,
`Info` or `NotLeader`. After one of the class's `errors`, the outcome is unknown and the next operation
gets a new client. Any other exception ends the program, and the run with it: a mistake in a client
is never mistaken for a fault of the system."""
import contextlib
import json
import os
import select
import signal
import socket
import sys
import threading

_WAITING_MAX = 256                # well below the usual limit of open files


class Fail(Exception):
    """The operation did not take effect, and never will. With `reconnect`, the next operation gets a
    new client."""

    def __init__(self, error, reconnect=False):
        super().__init__(error)
        self.reconnect = reconnect


class Info(Exception):
    """The operation may have taken effect, or still may. The next operation gets a new client."""


class NotLeader(Exception):
    """The node refused the operation, because only the leader serves clients. Has the leader's name,
    id or address, or None if the node does not know it."""

    def __init__(self, leader=None):
        super().__init__(leader)
        self.leader = leader


UNKNOWN = "unknown node"          # for `answered_by`, if the client cannot tell


class Client:
    """A connection to one node. If it cannot be created, the outcome is `fail`, because nothing was sent."""

    errors = OSError              # exceptions of the database's library, also as a tuple
    answered_by = None            # if a library chooses the server, each method sets this to its name, id or address

    def __init__(self, node):
        """`node` has a `name`, an `id` and an `address`."""

    def close(self):
        """Closes the connection, also after an error."""


class SqlClient(Client):
    """A client for an SQL database, whose cursor is `self.sql`. A subclass defines `get(key)`,
    `put(key, value)`, `list_step(f, key, value)`, which returns the step with its result, and
    `transaction(steps)`, which calls a function in a transaction and returns its result."""

    def one(self, query, *arguments):
        self.sql.execute(query, arguments)
        row = self.sql.fetchone()
        return row and row[0]

    def read(self, op):
        return self.transaction(lambda: self.get(op["key"]))

    def write(self, op):
        self.transaction(lambda: self.put(op["key"], op["value"]))

    def step(self, f, key, value):
        """One step of a transaction. Returns it with its result."""
        if f == "r":
            value = self.get(key)
        else:
            self.put(key, value)
        return [f, key, value]

    def rw_transactions_txn(self, op):
        return self.transaction(lambda: [self.step(*step) for step in op["value"]])

    def append_txn(self, op):
        return self.transaction(lambda: [self.list_step(*step) for step in op["value"]])


def serve(make):
    """Answers operations until there are no more. `make` is the class, or a function that creates a
    client for a node. Starts a process for each connection if Ordeal asks for it."""
    errors = getattr(make, "errors", OSError)
    path = os.environ.get("ORDEAL_SOCKET")
    if path is None:
        return converse(make, errors, sys.stdin, sys.stdout)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        server.listen(1024)
        poll = select.poll()
        poll.register(server, select.POLLIN)
        # Ordeal keeps stdin open for as long as it lives.
        poll.register(0, select.POLLHUP)
        waiting: "list[socket.socket]" = []
        while not dict(poll.poll(0 if waiting else None)).get(0, 0) & select.POLLHUP:
            connection = _newest(server, waiting)
            if connection is None:
                continue
            if os.fork() == 0:
                for other in [server, *waiting]:
                    other.close()
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                threading.Thread(target=end_with, args=[connection], daemon=True).start()
                converse(make, errors, connection.makefile("r"), connection.makefile("w"))
                os._exit(0)
            connection.close()


def _newest(server: socket.socket, waiting: "list[socket.socket]") -> "socket.socket | None":
    """Takes the newest connection that is still open. Each timeout makes a new one, so a busy machine
    that served the oldest first might never again answer in time."""
    while len(waiting) < _WAITING_MAX and _has_event(server, select.POLLIN):
        waiting.append(server.accept()[0])
    for closed in [it for it in waiting if _has_event(it, select.POLLRDHUP)]:
        waiting.remove(closed)
        closed.close()
    return waiting.pop() if waiting else None


def _has_event(endpoint: socket.socket, event: int) -> bool:
    poll = select.poll()
    poll.register(endpoint, event)
    return bool(poll.poll(0))


def end_with(connection):
    """Ends this process as soon as Ordeal closes the connection, even if an operation hangs."""
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    poll.poll()
    os._exit(0)


def converse(make, errors, requests, answers):
    client = None
    for line in requests:
        op = json.loads(line)
        client, answer = execute(make, errors, client, op)
        if getattr(client, "answered_by", None) is not None:
            answer["node"] = None if client.answered_by == UNKNOWN else client.answered_by
            client.answered_by = getattr(type(client), "answered_by", None)
        answers.write(json.dumps(answer) + "\n")
        answers.flush()
    if client is not None:
        with contextlib.suppress(errors):
            client.close()


def execute(make, errors, client, op):
    """Executes one operation. Returns the client for the next one, or None, and the answer."""
    if client is None:
        try:
            client = make(op["node"])
        except errors as error:
            return None, {"type": "fail", "error": name(error)}
    f = op["f"].replace("-", "_")
    method = getattr(client, f"{op['workload'].replace('-', '_')}_{f}", None) or getattr(client, f)
    try:
        return client, {"type": "ok", "value": method(op)}
    except NotLeader as refusal:
        return client, {"type": "fail", "leader": refusal.leader}
    except Fail as failure:
        answer = {"type": "fail", "error": str(failure)}
        if not failure.reconnect:
            return client, answer
    except Info as unknown:
        answer = {"type": "info", "error": str(unknown)}
    except errors as error:
        answer = {"type": "info", "error": name(error)}
    try:
        client.close()
    except errors:
        pass                      # it is broken already
    return None, answer


_LOGGED_MAX = 100
_logged = set()


def name(error):
    """A short text that the report uses to group errors. The whole text goes into the client's log, once."""
    text = f"{type(error).__name__}: {error}"
    if text not in _logged and len(_logged) < _LOGGED_MAX:
        _logged.add(text)
        print(text, file=sys.stderr, flush=True)
    return type(error).__name__
