"""NATS JetStream client for Ordeal. Usage: nats-client.py PORT READS"""
import asyncio
import json
import sys

import nats
import ordeal_client
from nats.js.api import AckPolicy, ConsumerConfig, DeliverPolicy, Header
from nats.js.errors import APIError, NoStreamResponseError, NotFoundError

port, reads = sys.argv[1:]

NO_MESSAGE = 10037                    # codes of JetStream's errors
WRONG_LAST_SEQUENCE = 10071
WRITE_IN_FLIGHT = 10164


async def ignore(_):
    """Handles an error of the connection. The operation that waits for an answer fails anyway."""


class Client(ordeal_client.Client):
    errors = nats.errors.Error, asyncio.TimeoutError, OSError

    def __init__(self, node):
        self.wait = asyncio.new_event_loop().run_until_complete
        self.offsets = {}             # of the last record that was polled, by key
        url = f"nats://{node['address']}:{port}"
        connecting = nats.connect(url, allow_reconnect=False, error_cb=ignore)
        self.nats = self.wait(asyncio.wait_for(connecting, 1))
        self.streams = self.nats.jetstream(timeout=1.5)

    def close(self):
        self.wait(self.nats.close())

    def publish(self, subject, value, headers=None):
        """Stores a message in a stream. Returns its sequence number."""
        message = json.dumps(value).encode()
        try:
            return self.wait(self.streams.publish(subject, message, headers=headers)).seq
        except NoStreamResponseError as error:    # nobody has received the message
            raise ordeal_client.Fail("no-stream") from error

    def send(self, op):
        return self.publish(f"log.{op['key']}", op["value"])

    def poll(self, op):
        return self.wait(self.fetch(op["key"]))

    async def fetch(self, key):
        """Returns all records after the last one that this client has polled."""
        # The consumer can be on a replica that lags, so the leader says where the log ends.
        try:
            end = (await self.streams.get_msg("log", subject=f"log.{key}")).seq
        except NotFoundError:
            end = 0
        offset = self.offsets.get(key, 0)
        consumer = await self.streams.pull_subscribe(f"log.{key}", stream="log", config=ConsumerConfig(
            deliver_policy=DeliverPolicy.BY_START_SEQUENCE, opt_start_seq=offset + 1,
            ack_policy=AckPolicy.NONE, inactive_threshold=10))
        records = []
        pending = (await consumer.consumer_info()).num_pending
        while pending or offset < end:
            messages = await consumer.fetch(pending or 1, timeout=1)
            records += [[m.metadata.sequence.stream, json.loads(m.data)] for m in messages]
            pending, offset = messages[-1].metadata.num_pending, records[-1][0]
        await consumer.unsubscribe()
        self.offsets[key] = offset
        return records

    # A bucket `registers` is a stream `KV_registers`, which keeps the last message of each subject.

    def get(self, key):
        """Returns a register's value and revision, or None and 0 if it was never written."""
        request = self.streams.get_msg("KV_registers", subject=f"$KV.registers.{key}",
                                       direct=reads == "direct")
        try:
            message = self.wait(request)
        except NotFoundError as error:
            if error.err_code not in (None, NO_MESSAGE):      # such as: the stream was not found
                raise
            return None, 0
        return json.loads(message.data), message.seq

    def read(self, op):
        return self.get(op["key"])[0]

    def write(self, op):
        self.publish(f"$KV.registers.{op['key']}", op["value"])

    def cas(self, op):
        old, new = op["value"]
        value, revision = self.get(op["key"])
        if value != old:
            raise ordeal_client.Fail("mismatch")
        headers = {Header.EXPECTED_LAST_SUBJECT_SEQUENCE: str(revision)}
        try:
            self.publish(f"$KV.registers.{op['key']}", new, headers)
        except APIError as error:
            if error.err_code == WRITE_IN_FLIGHT:     # no mismatch: the value may still be `old`
                raise ordeal_client.Fail("conflict") from error
            if error.err_code != WRONG_LAST_SEQUENCE:
                raise
            raise ordeal_client.Fail("mismatch") from error


ordeal_client.serve(Client)
