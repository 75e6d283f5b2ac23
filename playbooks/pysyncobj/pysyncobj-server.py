"""A key-value store on PySyncObj. Usage: pysyncobj-server.py DATA ADDRESS PORT OWN_PEER_ADDRESS PEER...

    POST /        ["write", KEY, 5], ["add", KEY, 5] or ["read", KEY, null]; reads go through the log, too
    GET  /status  the node's Raft state
    GET  /data    the index of the last applied entry, and a hash of the values
"""
import hashlib
import json
import os
import socket
import sys
import threading
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import SimpleQueue
from types import TracebackType
from typing import Any

from pysyncobj import SyncObj, SyncObjConf, SyncObjException, replicated
from pysyncobj.version import VERSION

data, address, port, own, *peers = sys.argv[1:]


class Store(SyncObj):
    def __init__(self) -> None:
        settings = SyncObjConf(autoTick=False, journalFile=f"{data}/journal", fullDumpFile=f"{data}/dump",
                               useFork=False, connectionRetryTime=0.5, appendEntriesPeriod=0.02,
                               logCompactionMinEntries=int(os.environ.get("SNAPSHOT_ENTRIES", "5000")))
        super().__init__(own, [peer for peer in peers if peer != own], settings)
        self.values: dict[str, Any] = {}

    @replicated  # type: ignore[untyped-decorator]
    def submit(self, f: str, key: str, value: Any) -> str:
        """Returns the result as JSON."""
        if f == "read":
            return json.dumps(self.values.get(key))
        if f == "write":
            self.values[key] = value
        else:
            self.values.setdefault(key, []).append(value)
        return "null"

    def state(self) -> str:
        """Call it between two ticks, so that all values are from one instant."""
        return json.dumps({"id": own, "term": self.raftCurrentTerm, "commit": self.raftCommitIndex,
                           "leader": own if self._isLeader() else None, "version": VERSION})

    def digest(self) -> str:
        """Call it between two ticks, so that the hash belongs to the index."""
        values = json.dumps(self.values, sort_keys=True).encode()
        return json.dumps({"applied": self.raftLastApplied, "hash": hashlib.sha256(values).hexdigest()})


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Requests are not logged."""

    def answer(self, code: int, text: str) -> None:
        self.send_response(code)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self) -> None:
        if self.path == "/data":
            reply: SimpleQueue[str] = SimpleQueue()
            digest_requests.put(reply)
            self.answer(200, reply.get())
            return
        self.answer(200, state)

    def do_POST(self) -> None:
        operation = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            self.answer(200, store.submit(*operation, sync=True, timeout=1))
        except SyncObjException as error:
            self.answer(503, str(error.errorCode))


class Server(ThreadingHTTPServer):
    address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
    request_queue_size = 128

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):    # the client has given up
            super().handle_error(request, client_address)


def crash(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """An exception of the library is a crash. A plain exit could be by design, and would leave the verdict unknown."""
    traceback.print_exception(kind, error, trace)
    os.abort()


store = Store()
state = store.state()
digest_requests: SimpleQueue[SimpleQueue[str]] = SimpleQueue()
threading.Thread(target=Server((address, int(port)), Handler).serve_forever, daemon=True).start()
sys.excepthook = crash
while True:
    store.doTick(0.01)
    state = store.state()
    if not digest_requests.empty():
        digest_requests.get().put(store.digest())
