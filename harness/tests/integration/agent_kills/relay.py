#!/usr/bin/python3
"""Takes the agent's place on a node of a lab, passes its frames on, and kills something at one request.

/opt/plan has `VICTIM before|after NUMBER`. /opt/requests gets the name of each request, and /opt/struck appears at the kill.
With `refuse|garble NAME 0`, the relay itself answers all requests of that name.
"""

import os
import struct
import subprocess
import sys
import threading
from pathlib import Path

AGENT = "/opt/real-agent"
REQUEST, CREDIT, PING, REPLY, REJECTION = 1, 7, 4, 8, 9
ANSWERS = {"refuse": (REJECTION, b'{"Failed": "saboteur"}'), "garble": (REPLY, b"saboteur")}
KILLS = {
    "agent": "pkill -9 -x ordeal-agent",
    "connection": "pkill -9 -f '^sshd[^:]*: root'",
    # The test kills it.
    "harness": "until [ -e /opt/done ]; do sleep 0.05; done",
    "host": "kill -STOP -1; iptables -F; iptables -X; umount -l /var/lib/kills; rm -rf /run/ordeal /run/fault; kill -9 -1",
}

assert Path("/run/ordeal-lab").is_dir()
if sys.argv[1] != "agent":
    os.execv(AGENT, sys.argv)
victim, moment, count = Path("/opt/plan").read_text().split()
agent = subprocess.Popen([AGENT, "agent"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
chosen = set()


def strike():
    Path("/opt/struck").touch()
    subprocess.run(KILLS[victim], shell=True, check=False, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    os._exit(1)


def relay(source, target):
    while len(header := source.read(13)) == 13:
        kind, number, length = struct.unpack(">BQI", header)
        payload = source.read(length)
        if kind == REQUEST:
            with open("/opt/requests", "ab") as requests:
                requests.write(payload.split()[0] + b"\n")
            if victim in ANSWERS and payload.split()[0].decode() == moment:
                kind, payload = ANSWERS[victim]
                sys.stdout.buffer.write(struct.pack(">BQI", kind, number, len(payload)) + payload)
                sys.stdout.buffer.flush()
                continue
            if Path("/opt/requests").read_text().count("\n") == int(count):
                chosen.add(number)
        if number in chosen and (moment == "before" or kind > PING and kind != CREDIT):
            strike()
        target.write(header + payload)
        target.flush()
    os._exit(0)


os.write(1, agent.stdout.readline())
threading.Thread(target=relay, args=(agent.stdout, sys.stdout.buffer)).start()
relay(sys.stdin.buffer, agent.stdin)
