#!/usr/bin/env python3
"""A correct single node for reads and writes, whose timing could gain from pauses in the load.

uneven.py defers SECONDS       answers at once, and does each operation's work once no request has come for so long
uneven.py stalls SECONDS EVERY sleeps so long after every so many requests
"""
import json
import os
import select
import sys
import time

MODE, SECONDS = sys.argv[1], float(sys.argv[2])
WORK_S, ABSENT = 0.001, 20
values, requests, owed_s, rest = {}, 0, 0, b""


def answer(body):
    if body["type"] == "write":
        values[body["key"]] = body["value"]
    if body["type"] != "read":
        return {}
    return {"value": values[body["key"]]} if body["key"] in values else {"type": "error", "code": ABSENT}


while True:
    if owed_s and not select.select([0], [], [], SECONDS)[0]:
        until, owed_s = time.process_time() + owed_s, 0
        while time.process_time() < until:
            pass
    *lines, rest = (rest + (os.read(0, 1 << 16) or sys.exit())).split(b"\n")
    for message in map(json.loads, lines):
        body, requests = message["body"], requests + 1
        if MODE == "defers":
            owed_s += WORK_S
        elif requests % int(sys.argv[3]) == 0:
            time.sleep(SECONDS)
        reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], **answer(body)}
        print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
