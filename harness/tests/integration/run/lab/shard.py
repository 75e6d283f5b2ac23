#!/usr/bin/python3
"""One of two shards of a store of registers. Usage: shard.py ADDRESS ID"""
import json
import sys
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

values = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        key, _, value = self.path[1:].partition("?")
        owner = zlib.crc32(key.encode()) % 2 + 1
        if key in ("ready", "refuse"):
            values[key] = True
        elif owner != int(sys.argv[2]):
            return self.answer(421, owner)
        elif value and "refuse" in values:
            return self.answer(503, "read-only")
        elif value:
            values[key] = int(value)
        return self.answer(200, values.get(key))

    def answer(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


ThreadingHTTPServer((sys.argv[1], 8000), Handler).serve_forever()
