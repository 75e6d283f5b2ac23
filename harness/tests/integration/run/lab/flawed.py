"""A server with registers and one queue, and a flaw that shows from its second start on.

Usage: flawed.py ADDRESS FLAW"""
import ctypes
import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ADDRESS, FLAW = sys.argv[1:]
DATA = Path("/var/lib/flawed")

with open(DATA / "starts", "ab", buffering=0) as file:
    file.write(b"x")
    os.fsync(file.fileno())
STARTS = (DATA / "starts").stat().st_size
flaw = FLAW if STARTS > 1 else "none"

if flaw == "hangs":
    print("waiting for the lock on the journal", flush=True)
    threading.Event().wait()
if flaw == "exits":
    sys.exit("the journal has an unknown record")
if flaw == "panics-once" and STARTS == 2:
    sys.exit("panic: the journal is shorter than its index")
with open("/var/log/flawed-worker-1.log", "a") as file:
    print("PANIC:  the worker has failed" if flaw == "worker-panics" else "the worker has started", file=file)
if flaw == "slow":
    for step in range(130):
        print("replaying part", step, flush=True)
        time.sleep(0.1)

journal = os.open(DATA / "journal", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
registers = dict(map(json.loads, (DATA / "journal").read_text().splitlines()))
lock = threading.Lock()
# The queue ignores keys, and hands out an item only at every other request.
queue, requests = [], [0]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self):
        if FLAW == "aborts-at-read" and self.path != "/ready":
            os.abort()
        with lock:
            self.answer(500 if flaw == "bad-key" and self.path == "/k0" else 200, registers.get(self.path))

    def do_PUT(self):
        value = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if flaw == "read-only":
            return self.answer(503, None)
        if flaw == "writes-hang":
            threading.Event().wait()
        with lock:
            if self.path == "/queue":
                queue.append(value)
            else:
                os.write(journal, json.dumps([self.path, value]).encode() + b"\n")
                if FLAW == "syncfs":
                    ctypes.CDLL(None).syncfs(journal)
                elif FLAW != "no-sync":
                    os.fsync(journal)
                registers[self.path] = value
        self.answer(200, None)

    def do_DELETE(self):
        with lock:
            requests[0] += 1
            self.answer(200, queue.pop(0) if queue and requests[0] % 2 else None)

    def answer(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer((ADDRESS, 8000), Handler).serve_forever()
