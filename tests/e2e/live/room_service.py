"""A service on a bare socket for the tests of tokens, watches and outputs, and the helpers of these tests.

The actors `room/…` and `hall/…` count their messages, and store the user of each. The runs `job/…` wait for the signal `go`.
"""
import contextlib
import json
import threading
from typing import Any

from cluster_harness import cluster
from harness import poll, require
from worker_client import actor, body, caller, connection, manifest, results_of, worker, workflow

WITHIN = 60.0
ISSUER = {"user": "shop", "password": "secret"}
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}
SECRET = "db-password-7f3a"
STACK = "\n    at handle (/srv/app/rooms.ts:12:7)"
ONE_LINE_STACK = " | at handle (/srv/app/rooms.ts:12:7)"
MESSAGES = ("say", "refuse", "crash", "hold", "release", "relay", "expire")
QUERIES = ("count", "users", "whoami", "broken", "denied")
ROOMS = {"kind": "room", "prefix": "", "handlers": [*MESSAGES, *QUERIES], "outputs": ["log", "short"]}
JOBS = {"kind": "job", "prefix": "", "handlers": ["start", "go", "note", "change", "progress"], "outputs": ["text"], "result": True}

Item = dict[str, Any]


def chat(shards: int = 1, **options: Any) -> Item:
    rooms = [actor(name, *MESSAGES, queries=QUERIES, indexes=["%ofOwner"], outputs={"log": {}, "short": {"sizeMax": 1 << 20}},
                   options={"attempts": 1, **options}) for name in ("room", "hall")]
    return dict(manifest("chat", *rooms, workflow("job", "go", "note", updates={"change": {}}, outputs={"text": {}}), shards=shards))


def user_in(item: Item) -> Any:
    """Returns None, the name of a local user, or an object."""
    text = item.get("user")
    return json.loads(text) if text and text.startswith("{") else text


def holder(subject: str, issuer: str = "shop") -> Item:
    return {"subject": subject, "via": "token", "issuer": issuer}


def without_empty_claims(user: Any) -> Any:
    return {name: value for name, value in user.items() if value != {}} if isinstance(user, dict) else user


def answer_query(state: Item, message: Item, given: Item) -> Item:
    count = len(state["users"])
    results: dict[str, Item] = {
        "count": {"reply": [count, "x" * given["padding"]] if "padding" in given else count},
        "users": {"reply": state["users"]},
        "whoami": {"reply": [count, without_empty_claims(user_in(message))], "readsUser": True},
        "broken": {"verdict": "failed", "reason": SECRET + STACK},
        "denied": {"verdict": "rejected", "reason": "members only" + ONE_LINE_STACK}}
    return results[message["type"]]


def indexes_of(state: Item) -> Item:
    return {"%ofOwner": body({"value": state["owner"], "sort": 1}).decode() if state.get("owner") else None}


class chat_worker(worker):
    """It serves on a thread. `users` has the actor, type and user of each message and event so far."""

    def __init__(self, t: Any, node: Any, served: Item | None = None) -> None:
        super().__init__(t, node, served or chat())
        self.users: list[tuple[str, str, Any]] = []
        self.is_repaired = False  # The message `crash` then works like `say`.
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        with contextlib.suppress(OSError):
            while (task := self.receive(None))["t"] != "closed":
                if task["t"] != "task":
                    continue
                if task["do"] == "run":
                    self._advance(task)
                elif task["do"] == "index":
                    self.result(task, indexes=indexes_of(json.loads(task.get("state", b"{}"))), checked=True, state=task.get("state", b"{}"))
                else:
                    self.send(*results_of(task, self._handle), {"t": "end", "grant": task["grant"]})

    def _handle(self, name: str, state: Item | None, message: Item) -> Item:
        state, given, user = state or {"users": []}, json.loads(message["body"] or b"{}"), without_empty_claims(user_in(message))
        self.users.append((name, message["type"], user))
        effects: list[Item] = []
        match message["type"]:
            case query if query in QUERIES:
                return answer_query(state, message, given)
            case "refuse":
                return {"verdict": "rejected", "reason": "sold out" + ONE_LINE_STACK}
            case "crash" if not self.is_repaired:
                return {"verdict": "failed", "reason": SECRET + STACK}
            case "hold":
                state["callers"] = [*state.get("callers", []), message["caller"]]
                return {"state": state, "indexes": indexes_of(state), "effects": [{"do": "defer"}]}
            case "release":
                answer = {"error": given["error"]} if "error" in given else {"body": b"0"}
                effects = [{"do": "reply", "caller": each, **answer} for each in state.pop("callers", [])]
            case "relay":
                effects = [{"do": "send", "to": given["to"], "type": "say", "body": b"{}"}]
            case "expire":
                return {"indexes": indexes_of({}), "effects": [{"do": "forget"}]}
            case _:
                state["users"].append(user)
                state["owner"] = given.get("owner", state.get("owner"))
                value = [len(state["users"]), given["text"]] if "text" in given else len(state["users"])
                effects = [{"do": "write", "output": given.get("output", "log"), "body": body(value)}]
        return {"state": state, "indexes": indexes_of(state), "reply": len(state["users"]), "effects": effects}

    def _advance(self, task: Item) -> None:
        """It keeps no execution, so it needs the history with each task."""
        if "history" not in task:
            self.send({"t": "miss", "grant": task["grant"], "end": True})
            return
        starts, event = [each for each in task["history"] if each["e"] == "started"], task.get("event")
        name = starts[event["step"] - 1]["name"] if event else "start"
        given = json.loads((event or task["history"][0]).get("body") or b"{}")
        self.users.append((task["actor"], name, without_empty_claims(user_in(event or task["history"][0]))))
        new: list[Item] = []
        fields: Item = {"verdict": "waiting"}
        if name == "change":
            new = [{"kind": "answer", "name": name, "answers": task["event"]["step"],
                    **({"reason": "too late" + ONE_LINE_STACK} if given.get("refuse") else {"body": b"1"})}, {"kind": "update", "name": name}]
        elif not starts or event:
            new = [{"kind": "write", "name": "text", "body": body(name)}]
            if given.get("fail"):
                fields = {"verdict": "failed", "reason": SECRET + STACK}
            elif name == "go" or given.get("ends"):
                fields = {"body": b'"finished"'}
            else:
                new += [{"kind": "signal", "name": "go"}, {"kind": "update", "name": "change"}]
        entries = [{"e": "started", "step": step, **each} for step, each in enumerate(new, len(starts) + 1)]
        self.result(task, entries=entries, progress=body(name), **fields)


def add_issuer(node: Any, name: str) -> None:
    node.api("PUT", f"users/{name}", {"password": "secret", "tags": "administrator"}, 201)
    node.api("PUT", f"permissions/%2F/{name}", EVERYTHING, 201)


def metric(node: Any, name: str) -> float:
    """Returns the sum over all labels, and fails if the node lacks the metric."""
    lines = [line for line in node.http_get("/metrics", WITHIN)[1].splitlines() if line.startswith((name + " ", name + "{"))]
    require(lines, f"the node has no metric {name}")
    return sum(float(line.split()[-1]) for line in lines)


def issue(client: Any, subject: str, *rules: Item, **more: Any) -> Item:
    """Returns `token` and `expiresAt`. By default, the token allows all handlers and outputs of rooms and jobs."""
    reply = client.call("control", op="tokens.create", body=body({"subject": subject, "allow": rules or [ROOMS, JOBS], **more}))
    require("error" not in reply, str(reply))
    return dict(json.loads(reply["body"]))


def last_item(client: Any) -> Item:
    """Waits until the node closes the connection, and returns the item before that."""
    last: Item = {}
    while (item := client.receive(WITHIN))["t"] != "closed":
        last = item
    return last


class chat_site:
    """A standalone node with a listener for tokens, and a worker. The administrator `shop` issues the tokens."""

    def __init__(self, t: Any, options: tuple[str, ...] = (), label: str = "site", served: Item | None = None) -> None:
        self.t = t
        self.node = cluster(t, 1, ("--password-hash", "sha256", *options), start=False, label=label, listeners=["tokens"])[0]
        self.node.is_clustered = False
        self.node.start(WITHIN)
        self.token_port: int = self.node.ports["tokens"]
        add_issuer(self.node, "shop")
        self.served = served
        self.connect()

    def connect(self) -> None:
        """Connects the worker and the issuer, also after a restart of the node."""
        self.worker = chat_worker(self.t, self.node, self.served)
        self.shop = caller(self.t, self.node, **ISSUER)

    def token(self, subject: str, *rules: Item, **more: Any) -> str:
        return str(issue(self.shop, subject, *rules, **more)["token"])

    def client(self, token: str) -> Any:
        return caller(self.t, self.node, self.token_port, token=token)

    def hello(self, port: int, **fields: Any) -> Item:
        """Returns the `welcome` or the `error`."""
        with contextlib.closing(connection(self.t, self.node, port)) as one:
            return dict(one.hello(**fields))

    def start_job(self, name: str, **given: Any) -> None:
        self.shop.request(name, "posthorn.start", {"input": given})
        poll(f"{name} has begun", lambda: self.node.api("GET", f"workflows/{name}").get("steps"), WITHIN)


class watch:
    """Follows one query with long polls. A poll is open from `resume` until `take`."""

    def __init__(self, client: Any, to: str, query: str = "count", **given: Any) -> None:
        self.client, self.fields = client, {"to": to, "type": query, "body": body(given)}
        self.call = 0
        self.resume()

    def resume(self) -> None:
        self.call = self.call or self.client.start("watch", **self.fields)

    def take(self) -> Item:
        """Returns the next reply, also if it is an error or says that the result is stale."""
        self.resume()
        reply, self.call = self.client.reply(self.call, WITHIN), 0
        if "cursor" in reply:
            self.fields["after"] = reply["cursor"]
        return dict(reply)

    def next(self) -> Any:
        """Returns the next result, and opens the poll after it."""
        while (reply := self.take()).get("stale"):
            pass
        require(reply.get("type") == "posthorn.result", str(reply))
        self.resume()
        return json.loads(reply["body"])

    def wait_for(self, wanted: Any) -> None:
        while self.next() != wanted:
            pass
