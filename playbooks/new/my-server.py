#!/usr/bin/env python3
"""A small key-value server, to try my-system.yaml with. Replace it with your own system.

The first node has the only copy of the data, and syncs every write before it acknowledges it. The
other nodes pass requests on, or refuse them with the option `--refuse`. It does not fail over, so
it breaks the promise in my-system.yaml if the first node is away for long."""
import http.client
import json
import os
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ADDRESS, PORT = sys.argv[sys.argv.index("--listen") + 1].rsplit(":", 1)
# In a lab, the first node's address ends with 1.
PRIMARY = sys.argv[sys.argv.index("--primary") + 1] if "--primary" in sys.argv else ADDRESS.rsplit(".", 1)[0] + ".1"
for flag in {"--peers", "--join"} & set(sys.argv):
    PRIMARY = sys.argv[sys.argv.index(flag) + 1].split(",")[0].rsplit(":", 1)[0]
if "--bootstrap" in sys.argv:
    PRIMARY = ADDRESS
LOG = "/var/lib/my-system/data/log"

values, lock = {}, threading.Lock()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path == "/ready":
            self.answer(200, {})
        elif self.path == "/status":
            self.answer(200, {"leader": PRIMARY, "version": "1.0"})
        elif ADDRESS != PRIMARY:
            self.pass_on(None)
        else:
            with lock:
                found, value = self.path in values, values.get(self.path)
            self.answer(200 if found else 404, {"value": value})

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        if ADDRESS != PRIMARY:
            return self.pass_on(body)
        with lock:
            value = json.loads(body)
            log.write(json.dumps([self.path, value]) + "\n")
            log.flush()
            os.fsync(log.fileno())
            values[self.path] = value
        self.answer(200, {})

    def pass_on(self, body):
        if "--refuse" in sys.argv:
            return self.answer(421, {"leader": f"{PRIMARY}:{PORT}"})
        try:
            primary = http.client.HTTPConnection(PRIMARY, int(PORT), timeout=1)
            primary.request(self.command, self.path, body)
            response = primary.getresponse()
            self.answer(response.status, json.loads(response.read()))
            primary.close()
        except (OSError, http.client.HTTPException):
            self.answer(503, {})

    def answer(self, status, value):
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


os.makedirs(os.path.dirname(LOG), exist_ok=True)
log = open(LOG, "a+")
log.seek(0)
for line in log:
    if line.endswith("\n"):
        key, value = json.loads(line)
        values[key] = value
ThreadingHTTPServer.request_queue_size = 256
ThreadingHTTPServer((ADDRESS, int(PORT)), Handler).serve_forever()
