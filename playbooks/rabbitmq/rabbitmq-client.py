"""RabbitMQ client for Ordeal. Usage: rabbitmq-client.py PORT QUEUE"""
import contextlib
import json
import signal
import sys
import time
import uuid

import ordeal_client
import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError, UnroutableError

port, kind = sys.argv[1:]
durable = kind != "transient"
# From 4.0 on, a quorum queue drops a message after 20 deliveries by default. Earlier versions refuse -1 as a limit.
QUORUM_QUEUE = {"x-queue-type": "quorum", "x-delivery-limit": 1_000_000_000}
arguments = QUORUM_QUEUE if kind == "quorum" else {"x-queue-type": "classic"}
properties = pika.BasicProperties(delivery_mode=2 if durable else 1)

PATIENCE = 1.5                        # seconds; less than `client.timeout`, after which the outcome is unknown


class Timeout(Exception):
    """The server has not answered in time."""


@contextlib.contextmanager
def within(seconds):
    """Interrupts a call that takes longer. pika would wait for a frozen server until its heartbeats fail."""
    def interrupt(*_):
        raise Timeout()

    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, max(seconds, 0.01))
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def connect(node):
    return pika.BlockingConnection(pika.ConnectionParameters(
        node["address"], port, socket_timeout=1, stack_timeout=1.2))


class Client(ordeal_client.Client):
    errors = AMQPError, AMQPConnectorException, OSError, Timeout

    def __init__(self, node):
        self.created = time.monotonic()
        with within(PATIENCE):
            self.connection = connect(node)
            self.channel = self.connection.channel()
            self.channel.confirm_delivery()
        self.queues = set()

    def close(self):
        """Closes the socket in any case, so that the server requeues what was not acknowledged."""
        socket = getattr(self.connection._impl._transport, "_sock", None)
        try:
            with within(0.1):
                self.connection.close()
        finally:
            if socket:
                socket.close()

    def declare(self, queue, durable=durable, arguments=arguments):
        if queue not in self.queues:
            try:
                self.channel.queue_declare(queue, durable=durable, arguments=arguments)
            except self.errors as error:          # nothing was sent to the queue yet
                raise ordeal_client.Fail("no-queue", reconnect=True) from error
            self.queues.add(queue)

    def enqueue(self, op):
        self.declare(op["key"])
        try:
            self.channel.basic_publish("", op["key"], json.dumps(op["value"]).encode(), properties,
                                       mandatory=True)
        except UnroutableError as error:          # the queue does not exist any more
            raise ordeal_client.Fail("no-queue", reconnect=True) from error

    def dequeue(self, op):
        """Takes a message and acknowledges it. RabbitMQ does not confirm an acknowledgement. If it
        gets lost, the message is delivered again, and marked: then nobody knows who has taken it."""
        # Connecting is part of a client's first operation.
        spent = 0 if self.queues else time.monotonic() - self.created
        try:
            with within(PATIENCE - spent):
                self.declare(op["key"])
                message, _, body = self.channel.basic_get(op["key"])
        except self.errors as error:              # a message stays in the queue until it is acknowledged
            raise ordeal_client.Fail(ordeal_client.name(error), reconnect=True) from error
        if message is None:
            return None
        self.channel.basic_ack(message.delivery_tag)
        if message.redelivered:
            raise ordeal_client.Info("redelivered")
        return json.loads(body)

    # A stream keeps its messages when they are read, so it is tested as a set.

    def stream(self, key):
        name = f"stream-{key}"
        self.declare(name, durable=True, arguments={"x-queue-type": "stream"})
        return name

    def add(self, op):
        self.enqueue(op | {"key": self.stream(op["key"])})

    def set_read(self, op):
        """A consumer cannot tell where a stream ends, so this publishes a marker and reads up to it.
        Each read starts from the beginning, because earlier messages may have been lost since."""
        stream, marker = self.stream(op["key"]), uuid.uuid4().hex
        self.enqueue({"key": stream, "value": marker})
        received = set()

        def receive(channel, message, _, body):
            received.add(json.loads(body))
            if message.delivery_tag % 100 == 0:
                channel.basic_ack(message.delivery_tag, multiple=True)

        # A separate connection: pika ends a consumer by rejecting its pending messages, and streams
        # treat that as a connection error.
        reader = connect(op["node"])
        try:
            channel = reader.channel()
            channel.basic_qos(prefetch_count=1000)
            channel.basic_consume(stream, receive, arguments={"x-stream-offset": "first"})
            while marker not in received:
                reader.process_data_events(time_limit=1)
        finally:
            with contextlib.suppress(*self.errors):
                reader.close()
        return sorted(value for value in received if isinstance(value, int))


ordeal_client.serve(Client)
