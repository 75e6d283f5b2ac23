"""MongoDB client for Ordeal. Usage: mongodb-client.py PORT W READ_CONCERN"""
import sys
from typing import Any

import ordeal_client
import pymongo
from ordeal_client import Fail
from pymongo.errors import DuplicateKeyError, OperationFailure, PyMongoError
from pymongo.read_concern import ReadConcern

port, w, read_concern = sys.argv[1:]
WRITE_CONCERN = pymongo.WriteConcern(w=int(w) if w.isdigit() else w)

Op = dict[str, Any]


class Client(ordeal_client.Client):
    errors = PyMongoError

    def __init__(self, node: dict[str, Any]) -> None:
        self.mongo = pymongo.MongoClient(
            node["address"], int(port), directConnection=True, retryWrites=False, retryReads=False,
            serverSelectionTimeoutMS=500, connectTimeoutMS=500, socketTimeoutMS=2500)
        self.db = self.mongo.get_database("ordeal", write_concern=WRITE_CONCERN,
                                          read_concern=ReadConcern(read_concern))
        self.is_primary = False

    def close(self) -> None:
        self.mongo.close()

    def primary(self) -> Any:
        """Refuses before anything is sent, because "not primary" after a write is not definite."""
        if not self.is_primary:
            try:
                state = self.mongo.admin.command("isMaster")
            except PyMongoError as error:
                raise Fail(type(error).__name__, reconnect=True) from error
            self.is_primary = state["ismaster"]
            if not self.is_primary:
                raise ordeal_client.NotLeader(state.get("primary"))
        return self.db

    def read(self, op: Op) -> Any:
        document = self.primary().registers.find_one({"_id": op["key"]})
        return document and document["value"]

    def write(self, op: Op) -> None:
        self.primary().registers.update_one({"_id": op["key"]}, {"$set": {"value": op["value"]}}, upsert=True)

    def cas(self, op: Op) -> None:
        """A former primary can refuse an update because of its old state, so that is no `mismatch`."""
        old, new = op["value"]
        registers = self.primary().registers
        if old is None:
            try:
                registers.insert_one({"_id": op["key"], "value": new})
            except DuplicateKeyError as error:
                raise Fail("not-matched") from error
        elif not registers.update_one({"_id": op["key"], "value": old}, {"$set": {"value": new}}).matched_count:
            raise Fail("not-matched")

    def set_add(self, op: Op) -> None:
        self.primary().sets.update_one({"_id": op["key"]}, {"$push": {"items": op["value"]}}, upsert=True)

    def set_remove(self, op: Op) -> None:
        """Always changes the document, because a former primary could acknowledge an update that does nothing."""
        change = {"$pull": {"items": op["value"]}, "$inc": {"removals": 1}}
        self.primary().sets.update_one({"_id": op["key"]}, change, upsert=True)

    def set_read(self, op: Op) -> Any:
        document = self.primary().sets.find_one({"_id": op["key"]})
        return document and document.get("items")

    def append_txn(self, op: Op) -> list[Any]:
        lists = self.primary().lists
        with self.mongo.start_session() as session:
            session.start_transaction(ReadConcern("snapshot"), WRITE_CONCERN)
            steps = []
            try:                                  # nothing has taken effect before the commit
                for f, key, value in op["value"]:
                    if f == "r":
                        value = (lists.find_one({"_id": key}, session=session) or {}).get("items", [])
                    else:
                        lists.update_one({"_id": key}, {"$push": {"items": value}}, upsert=True, session=session)
                    steps.append([f, key, value])
            except OperationFailure as error:
                raise Fail((error.details or {}).get("codeName", str(error.code))) from error
            except PyMongoError as error:
                raise Fail(type(error).__name__, reconnect=True) from error
            session.commit_transaction()
            return steps


ordeal_client.serve(Client)
