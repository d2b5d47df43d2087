"""Variants of scripts/gossip-node.py: wrong ones, and those that use a service. The first argument names the class, the second a service."""

import pathlib
import runpy
import sys

Node = runpy.run_path(pathlib.Path(__file__).parents[4] / "scripts/gossip-node.py")["Node"]
UNAVAILABLE = 11


class Refuses(Node):
    def serve(self, request):
        return super().serve(request) if request["type"] in ("init", "topology") else {"type": "error", "code": UNAVAILABLE}


class RefusesLater(Node):
    """It takes one update, and its reads are right."""

    updates = 0

    def serve(self, request):
        if request["type"] not in ("init", "topology", "read"):
            self.updates += 1
            if self.updates > 1:
                return {"type": "error", "code": UNAVAILABLE}
        return super().serve(request)


class EchoesOneWrongly(Node):
    """Its tenth answer has the payload of the ninth."""

    def serve(self, request):
        if request["type"] == "echo" and next(self.numbers) != 9:
            self.payload = request["echo"]
        return {"echo": self.payload} if request["type"] == "echo" else super().serve(request)


class RepeatsOneId(Node):
    def unique_id(self):
        number = next(self.numbers)
        return f"{self.me}-{3 if number == 9 else number}"


class SharesIds(Node):
    """Its ids are unique only among its own."""

    def unique_id(self):
        return next(self.numbers)


class SendsOnce(Node):
    def gossip(self):
        super().gossip()
        for facts in self.unacknowledged.values():
            facts.clear()


class GossipsWhenRead(Node):
    """Only a read makes it pass its updates on."""

    def gossip(self):
        pass

    def serve(self, request):
        if request["type"] == "read":
            super().gossip()
        return super().serve(request)


class CountsRetries(Node):
    """All nodes agree on the wrong total: a delta that arrives again from its origin becomes a new fact."""

    def __init__(self):
        super().__init__()
        self.arrived = set()

    def learn(self, fact, src=None):
        super().learn(fact, src)
        if src and fact[0].startswith(f"{src}-") and not fact[0].endswith("again"):
            if fact in self.arrived:
                super().learn((fact[0] + "again", abs(fact[1])))
            self.arrived.add(fact)


class IgnoresSigns(Node):
    def learn(self, fact, src=None):
        super().learn((fact[0], abs(fact[1])), src)


class Hides(Node):
    """Most of its first 40 reads lack the elements that others before have returned. Later reads are right."""

    reads = 0

    def serve(self, request):
        answer = super().serve(request)
        if request["type"] == "read" and self.facts:
            self.reads += 1
            if self.reads < 40 and self.reads % 10 != 1:
                answer[self.field] = self.distort(answer[self.field])
        return answer

    def distort(self, elements):
        return []


class Invents(Hides):
    """The same reads have an element that no client has sent."""

    def distort(self, elements):
        return elements + [987_654_321]


class UsesService(Node):
    """Correct if the service is strong enough. `steps` yields requests to the service, gets their answers, and returns its own."""

    def __init__(self):
        super().__init__()
        self.waiting = {}

    def receive(self, src, body):
        if body["type"] == "init":
            super().receive(src, body)
        elif "in_reply_to" in body:
            self.resume(*self.waiting.pop(body["in_reply_to"]), body)
        else:
            self.resume(src, body, self.steps(body), None)

    def resume(self, client, request, steps, answer):
        try:
            call, number = steps.send(answer), next(self.numbers)
            self.waiting[number] = client, request, steps
            self.send(sys.argv[2], **{**call, "msg_id": number})
        except StopIteration as end:
            self.reply(client, request, end.value)


class Proxy(UsesService):
    def steps(self, request):
        return (yield request)


class Timestamps(UsesService):
    def steps(self, request):
        return {"id": (yield {"type": "ts"})["ts"]}


class Counter(UsesService):
    def catch_up(self):
        # A new value brings the node to the newest state of a sequentially consistent store.
        yield {"type": "write", "key": ["barrier", self.me], "value": self.unique_id()}

    def steps(self, request):
        yield from self.catch_up()
        while True:
            total = (yield {"type": "read", "key": "total"}).get("value", 0)
            if request["type"] == "read":
                return {"value": total}
            cas = {"type": "cas", "key": "total", "from": total, "to": total + request["delta"], "create_if_not_exists": True}
            if (yield cas)["type"] == "cas_ok":
                return {}


class TrustsOneRead(Counter):
    def catch_up(self):
        yield from ()


globals()[sys.argv[1]]().run()
