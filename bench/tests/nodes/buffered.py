#!/usr/bin/env python3
"""An echo node that sleeps instead of working, and may answer before it has paid for an operation.

buffered.py SERVICE_MS BUFFER_MS   each operation takes so long, and the node may owe so much
"""
import json
import sys
import time

SERVICE_S, BUFFER_S = (float(argument) / 1000 for argument in sys.argv[1:])
free_at = 0

for line in sys.stdin:
    message, now = json.loads(line), time.monotonic()
    # A late wake-up is made up for, so that the rate holds.
    free_at = max(free_at, now - SERVICE_S) + SERVICE_S
    time.sleep(max(0, free_at - BUFFER_S - now))
    body = message["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "echo": body.get("echo")}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
