"""Kafka client for Ordeal. Usage: kafka-client.py PORT ACKS TRANSACTIONS ISOLATION [PARTITIONS]

Keys can share a partition, so the offsets of a key have gaps."""
from __future__ import annotations

import json
import sys
import uuid
from typing import Any

import ordeal_client
from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)

PORT, ACKS, TRANSACTIONS, ISOLATION = sys.argv[1], sys.argv[2], json.loads(sys.argv[3]), sys.argv[4]
PARTITIONS = int(sys.argv[5]) if sys.argv[5:] else 1
TOPIC = "log"
PATIENCE = 2                          # seconds for each step
SENDS_PER_ABORT = 5


def partition(key: str) -> int:
    return sum(key.encode()) % PARTITIONS


class Client(ordeal_client.Client):
    errors: Any = KafkaException

    def __init__(self, node: dict[str, Any]) -> None:
        host = f"[{node['address']}]" if ":" in node["address"] else node["address"]
        self.settings = {"bootstrap.servers": f"{host}:{PORT}", "log_level": 0, "enable.metrics.push": False}
        self.offsets: dict[str, int] = {}     # where the next poll of each key begins
        self.sends = 0
        self.producer: Any = None
        self.consumer: Any = None

    def close(self) -> None:
        if self.producer is not None:
            self.producer.purge()
        if self.consumer is not None:
            self.consumer.close()

    def connect_producer(self) -> None:
        settings = {**self.settings, "acks": ACKS, "linger.ms": 0, "message.timeout.ms": PATIENCE * 1000}
        # Without idempotence, which needs all replicas, a retry could store a record twice.
        settings |= {"enable.idempotence": True} if ACKS == "all" else {"retries": 0}
        if TRANSACTIONS:
            settings |= {"transactional.id": uuid.uuid4().hex, "transaction.timeout.ms": 2 * PATIENCE * 1000}
        self.producer = Producer(settings)
        if TRANSACTIONS:
            try:
                self.producer.init_transactions(PATIENCE)
            except KafkaException as error:
                raise ordeal_client.Fail("no-coordinator", reconnect=True) from error

    def send(self, op: dict[str, Any]) -> int:
        if self.producer is None:
            self.connect_producer()
        if not TRANSACTIONS:
            return self.produce(op)
        self.producer.begin_transaction()
        offset = self.produce(op)
        self.sends += 1
        if self.sends % SENDS_PER_ABORT == 0:
            self.producer.abort_transaction(PATIENCE)
            raise ordeal_client.Fail("aborted")
        self.producer.commit_transaction(PATIENCE)
        return offset

    def produce(self, op: dict[str, Any]) -> int:
        reports: list[tuple[Any, Any]] = []
        self.producer.produce(TOPIC, json.dumps(op["value"]), op["key"], partition=partition(op["key"]),
                              on_delivery=lambda error, record: reports.append((error, record)))
        self.producer.flush(PATIENCE)
        if not reports:
            raise ordeal_client.Info("timeout")
        error, record = reports[0]
        if error:
            raise ordeal_client.Info(error.name())
        offset: int | None = record.offset()
        if offset is None or offset < 0:      # the answer to a retry need not have it
            raise ordeal_client.Info("no-offset")
        return offset

    def poll(self, op: dict[str, Any]) -> list[list[int]]:
        """Returns the key's records up to the end of the partition."""
        if self.consumer is None:
            self.consumer = Consumer({
                **self.settings, "group.id": "ordeal", "enable.auto.commit": False, "enable.partition.eof": True,
                "auto.offset.reset": "error", "isolation.level": ISOLATION, "fetch.wait.max.ms": 20})
        key = op["key"]
        offset = 0 if op["value"] else self.offsets.get(key, 0)
        self.consumer.assign([TopicPartition(TOPIC, partition(key), offset)])
        records = []
        while (record := self.consumer.poll(PATIENCE)) is not None and not record.error():
            offset = record.offset() + 1
            if record.key().decode() == key:
                records.append([record.offset(), json.loads(record.value())])
        if record is None or record.error().code() != KafkaError._PARTITION_EOF:
            raise ordeal_client.Info("timeout" if record is None else record.error().name())
        self.consumer.unassign()
        self.offsets[key] = offset
        return records


ordeal_client.serve(Client)
