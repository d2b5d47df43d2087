#!/usr/bin/env python3
"""A single node for lin-kv and g-set. It is correct except for the flaw that its argument names."""
import json
import sys

FLAW = sys.argv[1]
NOT_SUPPORTED, ABSENT, MISMATCH = 10, 20, 22
values, elements, writes = {}, [], 0


def error(code):
    return {"type": "error", "code": code}


def read(key):
    if key is None:
        return {"value": elements}
    return {"value": values[key]} if key in values else error(ABSENT)


def write(key, value):
    global writes
    writes += 1
    if FLAW == "forgets-everything-once" and writes == 50:
        values.clear()
    values[key] = value
    return {}


def cas(key, expected, value):
    if FLAW == "has-no-cas":
        return error(NOT_SUPPORTED)
    if key not in values and FLAW != "cas-creates":
        return error(ABSENT)
    if values.get(key, expected) != expected and FLAW != "cas-never-compares":
        return error(MISMATCH)
    values[key] = value
    return {}


def add(element):
    if FLAW == "has-no-add":
        return error(NOT_SUPPORTED)
    elements.append(element)
    return {}


for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    kind, key = body["type"], body.get("key")
    answer = {
        "init": dict,
        "read": lambda: read(key),
        "write": lambda: write(key, body["value"]),
        "cas": lambda: cas(key, body["from"], body["to"]),
        "add": lambda: add(body["element"]),
    }[kind]()
    answer = {"type": kind + "_ok", "in_reply_to": body["msg_id"], **answer}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": answer}), flush=True)
