"""A server that keeps each register in a file, with a flaw in how it writes.

Usage: files.py ADDRESS FLAW"""
import mmap
import os
import socketserver
import sys
import zlib

ADDRESS, FLAW = sys.argv[1:]
os.chdir("/var/lib/files")


def sync_folder():
    folder = os.open(".", os.O_RDONLY)
    if FLAW != "no-folder-sync":
        os.fsync(folder)
    os.close(folder)


def checksum(data):
    return b"" if FLAW == "no-checksum" else b"%08x" % zlib.crc32(data)


def store(name, data, in_place=False):
    data = checksum(data) + data
    # Without O_TRUNC, the calls are the same if a kill has left the file behind, so every run can reach them.
    descriptor = os.open(name if in_place else "new.tmp", os.O_RDWR | os.O_CREAT | os.O_TRUNC * in_place)
    with open(descriptor, "r+b", buffering=0) as file:
        # ext4 flushes a file that is closed after it was emptied, which would hide a missing sync.
        if not in_place and (FLAW != "no-sync" or os.path.getsize("new.tmp")):
            file.truncate(0)
        if FLAW == "mapped":
            file.truncate(len(data))
            with mmap.mmap(file.fileno(), 0) as memory:
                memory[:] = data
        else:
            file.write(data)
        if FLAW != "no-sync" or name == "format":
            os.fsync(file.fileno())
    if not in_place:
        os.rename("new.tmp", name)
    sync_folder()


def load(name):
    try:
        with open(name, "rb") as file:
            stored = file.read()
    except FileNotFoundError:
        stored = b""
    data = stored[len(checksum(b"")):]
    if stored and stored != checksum(data) + data:
        sys.exit(f"{name} is damaged")
    return data if data.isdigit() and not data.startswith(b"0") else b"null"


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        method, path, _ = self.rfile.readline().decode().split()
        while self.rfile.readline().strip():
            pass
        key, _, value = path[1:].partition("=")
        try:
            if method == "PUT":
                store(key, value.encode(), FLAW == "in-place")
            elif method == "DELETE" and os.path.exists(key):
                os.remove(key)
                sync_folder()
        except OSError as error:
            print(error, flush=True)
            os._exit(1)
        body = load(key)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))


# A kill may have come between a rename and its sync.
sync_folder()
if not os.path.exists("format"):
    store("format", b"1", FLAW == "half-made")
if load("format") != b"1":
    sys.exit("the data has an unknown format")
for entry in set(os.listdir()) - {"new.tmp"}:
    load(entry)
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer((ADDRESS, 8000), Handler).serve_forever()
