#!/usr/bin/env python3
"""A small Raft that speaks Maelstrom's protocol, for the workload lin-kv. It needs only Python 3.

    qlab run --program scripts/raft-node.py --load open:200 --faults partition@2s/2s

Every request goes through the log, also a read. Followers forward requests to the leader. With --stale-reads, every node answers reads
from its own state instead: that is a bug, which the verdict finds.
"""

import json
import os
import random
import select
import sys
import time

HEARTBEAT_S = 0.05
ELECTION_S = (0.4, 0.8)
ENTRIES_MAX = 256
# Maelstrom's errors. Only the first leaves the outcome open.
TIMEOUT, UNAVAILABLE, NO_KEY, MISMATCH = 0, 11, 20, 22


class Node:
    def __init__(self, init):
        self.me = init["body"]["node_id"]
        self.peers = [node for node in init["body"]["node_ids"] if node != self.me]
        self.majority = (len(self.peers) + 1) // 2 + 1
        # An entry is a term and a request's body. The first one stands for the empty log.
        self.term, self.vote, self.log = 0, None, [[0, None]]
        self.leader, self.votes, self.store, self.commit = None, set(), {}, 0
        # As the leader: the requests by their index, and what is known of each peer.
        self.waiting, self.next, self.match, self.heard = {}, {}, {}, {}
        self.output = []
        self.journal = self.recover(os.environ.get("QLAB_DATA_DIR"))
        self.wait_for_leader()
        self.reply(init, type="init_ok", durable=self.journal is not None)

    def recover(self, folder):
        """The journal is not synced: it survives the end of the process, but not a loss of power."""
        if folder is None:
            return None
        journal = open(os.path.join(folder, "journal"), "a+b")
        journal.seek(0)
        whole, _, torn = journal.read().rpartition(b"\n")
        journal.truncate(journal.tell() - len(torn))
        for line in whole.splitlines():
            self.term, self.vote, index, entries = json.loads(line)
            self.log[index:] = entries
        return journal

    def save(self, index=None, entries=()):
        """Replaces the log from an index on, and stores that with the term and the vote."""
        index = len(self.log) if index is None else index
        self.log[index:] = entries
        if self.journal:
            self.journal.write(json.dumps([self.term, self.vote, index, entries]).encode() + b"\n")

    def flush(self):
        """No message leaves before the state on which it rests is stored."""
        if self.journal:
            self.journal.flush()
        sys.stdout.write("".join(json.dumps(message) + "\n" for message in self.output))
        sys.stdout.flush()
        self.output.clear()

    def send(self, dest, **body):
        self.output.append({"src": self.me, "dest": dest, "body": body})

    def reply(self, request, **body):
        self.send(request["src"], in_reply_to=request["body"]["msg_id"], **body)

    def receive(self, message):
        body = message["body"]
        if body["type"] in ("read", "write", "cas"):
            return self.request(message)
        if body["term"] > self.term:
            self.step_down()
            self.term, self.vote = body["term"], None
            self.save()
        # A leader that has restarted may still get answers of its term.
        if body["term"] == self.term and (self.leader == self.me or body["type"] not in ("appended", "rejected")):
            getattr(self, "on_" + body["type"])(message["src"], body)

    def request(self, message):
        body = message["body"]
        if body["type"] == "read" and "--stale-reads" in sys.argv:
            self.reply(message, **self.apply(body))
        elif self.leader == self.me:
            self.waiting[len(self.log)] = message
            self.save(entries=[[self.term, body]])
        elif self.leader and not body.get("forwarded"):
            self.output.append({**message, "dest": self.leader, "body": {**body, "forwarded": True}})
        else:
            self.reply(message, type="error", code=UNAVAILABLE)

    def apply(self, body):
        kind, key = body["type"], body["key"]
        if kind != "write" and key not in self.store:
            return {"type": "error", "code": NO_KEY}
        if kind == "read":
            return {"type": "read_ok", "value": self.store[key]}
        if kind == "cas" and self.store[key] != body["from"]:
            return {"type": "error", "code": MISMATCH}
        self.store[key] = body["to" if kind == "cas" else "value"]
        return {"type": kind + "_ok"}

    def commit_until(self, index):
        while self.commit < index:
            self.commit += 1
            _, body = self.log[self.commit]
            answer = body and self.apply(body)
            if self.commit in self.waiting:
                self.reply(self.waiting.pop(self.commit), **answer)

    def wait_for_leader(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    def step_down(self):
        if self.leader == self.me:
            self.wait_for_leader()
        for request in self.waiting.values():
            self.reply(request, type="error", code=TIMEOUT, text="the leader has stepped down")
        self.leader, self.votes, self.waiting = None, set(), {}

    def last(self):
        return [self.log[-1][0], len(self.log) - 1]

    def campaign(self):
        self.term, self.vote, self.leader, self.votes = self.term + 1, self.me, None, {self.me}
        self.save()
        self.wait_for_leader()
        for peer in self.peers:
            self.send(peer, type="request_vote", term=self.term, last=self.last())
        self.on_vote(self.me, None)

    def on_request_vote(self, peer, body):
        if self.vote in (None, peer) and body["last"] >= self.last():
            self.vote = peer
            self.save()
            self.wait_for_leader()
            self.send(peer, type="vote", term=self.term)

    def on_vote(self, peer, _):
        if self.votes and len(self.votes | {peer}) >= self.majority:
            print(f"{self.me} leads in term {self.term}", file=sys.stderr)
            self.leader, self.votes = self.me, set()
            self.next, self.match = dict.fromkeys(self.peers, len(self.log)), dict.fromkeys(self.peers, 0)
            self.heard = dict.fromkeys(self.peers, time.monotonic())
            # Entries of earlier terms are committed only together with one of this term.
            self.save(entries=[[self.term, None]])
        elif self.votes:
            self.votes.add(peer)

    def on_append(self, peer, body):
        self.leader, self.votes = peer, set()
        self.wait_for_leader()
        index, entries = body["index"], body["entries"]
        if index > len(self.log) or self.log[index - 1][0] != body["term_before"]:
            return self.send(peer, type="rejected", term=self.term, commit=self.commit)
        # A late message must not cut off entries that agree with it.
        if self.log[index : index + len(entries)] != entries:
            self.save(index, entries)
        match = index + len(entries) - 1
        self.commit_until(min(body["commit"], match))
        self.send(peer, type="appended", term=self.term, match=match)

    def on_appended(self, peer, body):
        self.heard[peer], self.match[peer] = time.monotonic(), max(self.match[peer], body["match"])

    def on_rejected(self, peer, body):
        self.heard[peer], self.next[peer] = time.monotonic(), max(self.match[peer], body["commit"]) + 1

    def tick(self):
        now = time.monotonic()
        if self.leader != self.me:
            return self.campaign() if now >= self.deadline else None
        if 1 + sum(now - heard < ELECTION_S[1] for heard in self.heard.values()) < self.majority:
            return self.step_down()
        stored = sorted([len(self.log) - 1, *self.match.values()])[-self.majority]
        if self.log[stored][0] == self.term:
            self.commit_until(stored)
        for peer, index in self.next.items():
            entries = self.log[index : index + ENTRIES_MAX]
            if entries or now >= self.deadline:
                before = self.log[index - 1][0]
                self.send(peer, type="append", term=self.term, index=index, term_before=before, entries=entries, commit=self.commit)
                self.next[peer] += len(entries)
        self.deadline = now + HEARTBEAT_S if now >= self.deadline else min(self.deadline, now + HEARTBEAT_S)


def main():
    node, unread = None, b""
    while True:
        if select.select([0], [], [], node and max(0, node.deadline - time.monotonic()))[0]:
            received = os.read(0, 1 << 16)
            if not received:
                return
            *lines, unread = (unread + received).split(b"\n")
            for message in map(json.loads, lines):
                if node:
                    node.receive(message)
                else:
                    node = Node(message)
        if node:
            node.tick()
            node.flush()


if __name__ == "__main__":
    main()
