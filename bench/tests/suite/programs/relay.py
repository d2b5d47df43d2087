"""A correct node for lin-kv and g-set, with the habits that its arguments name. One node has the state, and the others relay to it.

primary=NAME  that node has this name; otherwise it is the first in node_ids
untyped       messages between nodes are lists
slow-init     the first node greets the others at once; they take their time for init, and fail if a message arrives meanwhile
"""

import json
import select
import sys

habits = dict(argument.partition("=")[::2] for argument in sys.argv[1:])
# Without a buffer, so that select sees every message.
messages = map(json.loads, open(0, "rb", buffering=0))
init = next(messages)
me, nodes = init["body"]["node_id"], init["body"]["node_ids"]
primary = habits.get("primary", nodes[0])
registers, elements = {}, set()


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def execute(request):
    match request:
        case {"type": "add", "element": element}:
            elements.add(element)
        case {"type": "write", "key": key, "value": value}:
            registers[key] = value
        case {"key": key} if key not in registers:
            return {"type": "error", "code": 20}
        case {"type": "cas", "key": key, "from": expected, "to": value}:
            if registers[key] != expected:
                return {"type": "error", "code": 22}
            registers[key] = value
        case {"type": "read", "key": key}:
            return {"value": registers[key]}
        case {"type": "read"}:
            return {"value": sorted(elements)}
    return {}


def serve(client, request):
    if me == primary:
        send(client, {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], **execute(request)})
    elif "untyped" in habits:
        send(primary, [client, request])
    else:
        send(primary, {"type": "relay", "call": [client, request]})


if "slow-init" in habits and me != nodes[0] and select.select([0], [], [], 1)[0]:
    sys.exit("a message has arrived before init_ok")
send(init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
if "slow-init" in habits and me == nodes[0]:
    for node in nodes[1:]:
        send(node, {"type": "greeting"})
for message in messages:
    match message["body"]:
        case [client, request] | {"call": [client, request]}:
            serve(client, request)
        case {"msg_id": _} as request:
            serve(message["src"], request)
