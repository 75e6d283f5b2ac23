"""Asks a Kafka broker for its view, or creates the topic. Usage: kafka-admin.py BROKER status | create"""
import json
import sys

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

broker, action = sys.argv[1:]
admin = AdminClient({"bootstrap.servers": broker, "log_level": 0})
try:
    cluster = admin.list_topics(timeout=1)
    topic = cluster.topics.get("log")
    if action == "status":
        leaders = [it.leader if it.leader > 0 else None for _, it in sorted(topic.partitions.items())] if topic else []
        leader = leaders if len(leaders) > 1 else next(iter(leaders), None)
        print(json.dumps({"brokers": list(cluster.brokers), "leader": leader}))
    elif not topic:
        admin.create_topics([NewTopic("log", num_partitions=-1)], request_timeout=5)["log"].result()
except KafkaException as error:
    sys.exit(str(error))
