#!/usr/bin/env python3
"""A small node that speaks Maelstrom's protocol, for echo, unique-ids, broadcast, g-counter and pn-counter. It needs only Python 3.

    qlab run --program scripts/gossip-node.py --workload broadcast --load open:100 --faults partition@2s/2s

With the argument --set, it serves g-set. Each update is a fact, which a node sends to its neighbours until they acknowledge it. So
partitions and loss only delay it, and a fact that arrives twice counts once.
"""

import itertools
import json
import os
import select
import sys
import time

GOSSIP_S = 0.1
NOT_SUPPORTED = 10


class Node:
    def __init__(self):
        self.me, self.numbers = None, itertools.count()
        # A fact is an element, or a counter's update: a unique id and a delta.
        self.facts, self.total = set(), 0
        # For each neighbour, the facts that it has not acknowledged.
        self.unacknowledged = {}
        # The field in which a read returns the facts; None for a counter.
        self.field = "value" if "--set" in sys.argv else None

    def run(self):
        unread, due = b"", 0
        while True:
            if select.select([0], [], [], max(0, due - time.monotonic()))[0]:
                *lines, unread = (unread + (os.read(0, 1 << 16) or sys.exit())).split(b"\n")
                for message in map(json.loads, lines):
                    self.receive(message["src"], message["body"])
            if time.monotonic() >= due:
                due = time.monotonic() + GOSSIP_S
                self.gossip()
            sys.stdout.flush()

    def send(self, dest, **body):
        print(json.dumps({"src": self.me, "dest": dest, "body": body}))

    def receive(self, src, body):
        if body["type"] == "gossip":
            for fact in facts_in(body):
                self.learn(fact, src)
            self.send(src, type="gossip_ok", facts=body["facts"])
        elif body["type"] == "gossip_ok":
            self.unacknowledged[src].difference_update(facts_in(body))
        else:
            self.reply(src, body, self.serve(body))

    def reply(self, client, request, fields):
        self.send(client, **{"type": request["type"] + "_ok", **fields, "in_reply_to": request["msg_id"]})

    def serve(self, request):
        """Returns the fields of the answer."""
        match request:
            case {"type": "init", "node_id": self_id, "node_ids": nodes}:
                self.me, self.unacknowledged = self_id, {node: set() for node in nodes if node != self_id}
            case {"type": "topology", "topology": neighbours}:
                self.field, self.unacknowledged = "messages", {node: set() for node in neighbours[self.me]}
            case {"type": "echo", "echo": payload}:
                return {"echo": payload}
            case {"type": "generate"}:
                return {"id": self.unique_id()}
            case {"type": "broadcast", "message": element} | {"type": "add", "element": element}:
                self.learn(element)
            case {"type": "add", "delta": delta}:
                self.learn((self.unique_id(), delta))
            case {"type": "read"}:
                return {self.field: list(self.facts)} if self.field else {"value": self.total}
            case _:
                return {"type": "error", "code": NOT_SUPPORTED}
        return {}

    def unique_id(self):
        return f"{self.me}-{next(self.numbers)}"

    def learn(self, fact, src=None):
        if fact not in self.facts:
            self.facts.add(fact)
            self.total += fact[1] if isinstance(fact, tuple) else 0
            for neighbour, facts in self.unacknowledged.items():
                if neighbour != src:
                    facts.add(fact)

    def gossip(self):
        for neighbour, facts in self.unacknowledged.items():
            if facts:
                self.send(neighbour, type="gossip", facts=list(facts))


def facts_in(body):
    return [tuple(fact) if isinstance(fact, list) else fact for fact in body["facts"]]


if __name__ == "__main__":
    Node().run()
