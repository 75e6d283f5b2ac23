"""ZooKeeper client for Ordeal. Usage: zookeeper-client.py PORT READS"""
import json
import sys
import threading

import ordeal_client
from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, KazooException, NodeExistsError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

port, reads = sys.argv[1:]


class Client(ordeal_client.Client):
    errors = KazooException, KazooTimeoutError, OSError

    def __init__(self, node):
        host = f"[{node['address']}]" if ":" in node["address"] else node["address"]
        self.zk = KazooClient(f"{host}:{port}", timeout=4)
        self.zk.start(timeout=1)
        self.watches = {}                     # by key: the event that its watch sets, and the last revision

    def close(self):
        self.zk.stop()
        self.zk.close()

    def refresh(self):
        """Makes the server catch up, so that the next read is not stale."""
        if reads == "sync":
            self.zk.sync("/")
        elif reads == "quorum":
            self.zk.set("/", b"")

    def get(self, key):
        """Returns a znode's value and version, or (None, None) if it does not exist."""
        self.refresh()
        try:
            data, stat = self.zk.get(f"/{key}")
        except NoNodeError:
            return None, None
        return json.loads(data), stat.version

    def read(self, op):
        return self.get(op["key"])[0]

    def write(self, op):
        path, data = f"/{op['key']}", json.dumps(op["value"]).encode()
        try:
            self.zk.set(path, data)
        except NoNodeError:
            try:
                self.zk.create(path, data)
            except NodeExistsError:           # another client has just created it
                self.zk.set(path, data)

    def cas(self, op):
        old, new = op["value"]
        value, version = self.get(op["key"])
        if value != old:
            raise ordeal_client.Fail("mismatch")
        path, data = f"/{op['key']}", json.dumps(new).encode()
        try:
            if version is None:
                self.zk.create(path, data)
            else:
                self.zk.set(path, data, version)
        except (BadVersionError, NodeExistsError) as error:
            raise ordeal_client.Fail("mismatch") from error

    def set_remove(self, op):
        self.zk.delete(f"/{op['key']}/{op['value']}")

    def set_add(self, op):
        self.zk.create(f"/{op['key']}/{op['value']}", makepath=True)

    def set_read(self, op):
        self.refresh()
        try:
            return [int(name) for name in self.zk.get_children(f"/{op['key']}")]
        except NoNodeError:
            return None

    # A watched key is the znode /KEY-watched/value. Revisions are zxids; its parent has that of a delete.

    def watch_write(self, op):
        path, data = f"/{op['key']}-watched/value", json.dumps(op["value"]).encode()
        while True:
            try:
                return self.zk.set(path, data).mzxid
            except NoNodeError:
                try:
                    return self.zk.create(path, data, makepath=True, include_data=True)[1].mzxid
                except NodeExistsError:       # another client has just created it
                    pass

    def watch_delete(self, op):
        both = self.zk.transaction()
        both.delete(f"/{op['key']}-watched/value")
        both.set_data(f"/{op['key']}-watched", b"")
        deleted, parent = both.commit()
        if isinstance(deleted, NoNodeError):
            return None
        if isinstance(parent, Exception):
            raise parent
        return parent.mzxid

    def latest(self, key, watch=None):
        """Returns the revision and the value of a key's last change. `watch` is called at the next."""
        while True:
            try:
                data, stat = self.zk.get(f"/{key}-watched/value", watch)
                return [stat.mzxid, json.loads(data)]
            except NoNodeError:
                if self.zk.exists(f"/{key}-watched/value", watch):
                    continue
            parent = self.zk.exists(f"/{key}-watched")
            if parent is None or parent.cversion == 0:
                return [0, None]
            if parent.numChildren == 0:
                return [parent.pzxid, None]

    def watch_read(self, op):
        self.refresh()
        return self.latest(op["key"])

    def watch(self, op):
        """Reads the key only after its watch has fired, so a notification that is lost gets noticed."""
        fired, seen = self.watches.get(op["key"], (None, 0))
        if fired and not op["value"].get("reconnect") and not fired.wait(0.02):
            return []
        fired = threading.Event()
        revision, value = self.latest(op["key"], lambda _: fired.set())
        self.watches[op["key"]] = fired, revision
        # A server may lag behind `after`, but must not go back within a session.
        return [[revision, value]] if revision > op["value"]["after"] or revision < seen else []


ordeal_client.serve(Client)
