"""The operations of the table in token_table.py. `RUN` stands for the id of a run that is open."""
from typing import Any

from room_service import ROOMS, Item
from worker_client import body

OWN_LIST = {"kind": "room", "list": "ofOwner", "value": "anna"}
# `hall/a` has another kind. The ids `ab` and `team` are close to the allowed id `a` and the prefix `team.`.
TARGETS = ("room/a", "room/ab", "room/team.1", "room/team", "hall/a")
# Each is a request of the type `posthorn.NAME` to a run.
COMMANDS = {"steps": {}, "history": {}, "retry": {}, "skip": {}, "reset": {"step": 1}, "terminate": {}}
NEW_TOKEN = {"subject": "other", "allow": [ROOMS]}
CONTROLS: dict[str, Item] = {
    "tokens.create": NEW_TOKEN, "actors.export": {"prefix": "room/"}, "actors.import": {"lines": []}, "actors.migrate": {"prefix": "room/"},
    "actors.republish": {"prefix": "room/"}, "actors.forget": {"name": "room/a"}, "runs.search": {}, "runs.count": {},
    "outputs.read": {"name": "room/a", "output": "log"},
    **{f"{group}.{verb}": {"name": "none"} for group, verbs in (("jobs", "create get list stop"), ("limits", "list get put pause resume delete"),
                                                              ("schedules", "list get put pause resume run delete")) for verb in verbs.split()}}
STARTS: dict[str, Item] = {"start": {"input": {}}, "start with a signal": {"input": {}, "signal": {"type": "note", "body": {}}},
                           "start anew": {"input": {}, "reuse": "new"}, "start later": {"input": {}, "delay": 1000}}


def _message(verb: str, to: str, name: str, given: Any = None, **more: Any) -> Item:
    return {"do": verb, "to": to, "type": name, "body": body(given or {}), **({"within": 0} if verb == "request" else {}), **more}


def _control(operation: str, given: Item) -> Item:
    return {"do": "control", "op": operation, "body": body(given)}


def _calls() -> dict[str, Item]:
    found = {}
    for to in TARGETS:
        found |= {f"request {to}": _message("request", to, "say"), f"send {to}": _message("send", to, "say"),
                  f"query {to}": _message("request", to, "count"), f"watch {to}": _message("watch", to, "count"),
                  f"read {to}": {"do": "read", "to": to, "output": "log"}}
    for verb in ("list", "count"):
        found |= {f"{verb} own": _control(f"actors.{verb}", OWN_LIST), f"{verb} another value": _control(f"actors.{verb}", OWN_LIST | {"value": "ann"}),
                  f"{verb} no value": _control(f"actors.{verb}", {"kind": "room", "list": "ofOwner"}),
                  f"{verb} another kind": _control(f"actors.{verb}", OWN_LIST | {"kind": "hall"}),
                  f"{verb} the whole kind": _control(f"actors.{verb}", {"kind": "room"})}
    return found | {
        "another handler": _message("request", "room/a", "release"), "another handler, sent": _message("send", "room/a", "release"),
        "another query": _message("request", "room/a", "users"), "another watch": _message("watch", "room/a", "users"),
        "another output": {"do": "read", "to": "room/a", "output": "short"},
        "delayed send": _message("send", "room/a", "say", delay=3_600_000),
        "send to a queue": _message("send", "mail", "say"), "find": {"do": "find", "kind": "room", "count": 10},
        "publish": {"do": "publish", "exchange": "amq.topic", "routingKey": "a", "type": "say", "body": b"{}"},
        "publish to an actor": {"do": "publish", "exchange": "", "routingKey": "room/a", "type": "say", "body": b"{}"},
        "run": _message("request", "job/RUN.short", "start", {"ends": True}),
        **{name: _message("request", f"job/RUN.{number}", "posthorn.start", given) for number, (name, given) in enumerate(STARTS.items())},
        "signal": _message("send", "job/RUN", "note"), "update": _message("request", "job/RUN", "change"),
        "progress": _message("request", "job/RUN", "progress"), "watch a run": _message("watch", "job/RUN", "progress"),
        "read a run": {"do": "read", "to": "job/RUN", "output": "text"}, "join": _message("request", "job/done", "posthorn.join"),
        "cancel": _message("request", "job/RUN", "posthorn.cancel"),
        **{name: _message("request", "job/RUN", f"posthorn.{name}", given) for name, given in COMMANDS.items()},
        "terminate, sent": _message("send", "job/RUN", "posthorn.terminate"),
        **{name: _control(name, given) for name, given in CONTROLS.items()}}


def _routes() -> dict[str, tuple[str, Any]]:
    found: dict[str, tuple[str, Any]] = {}
    for to in TARGETS:
        found |= {f"request {to}": (f"{to}/say", {}), f"send {to}": (f"{to}/say?wait=0", {}), f"query {to}": (f"{to}/count", {}),
                  f"watch {to}": (f"{to}/watch/count", None), f"read {to}": (f"{to}/outputs/log", None)}
    found |= {"another handler": ("room/a/release", {}), "another query": ("room/a/users", {}), "another watch": ("room/a/watch/users", None),
              "another output": ("room/a/outputs/short", None), "run": ("job/RUN.short/start", {"ends": True}),
              "run anew": ("job/RUN.short/start?reuse=new", {"ends": True}),
              **{name: (f"job/RUN.{number}/posthorn.start", given) for number, (name, given) in enumerate(STARTS.items())},
              "signal": ("job/RUN/note", {}), "update": ("job/RUN/change", {}), "progress": ("job/RUN/progress", {}),
              "watch a run": ("job/RUN/watch/progress", None), "read a run": ("job/RUN/outputs/text", None)}
    return {name: ("/actors/" + path, given) for name, (path, given) in found.items()}


CALLS = _calls()  # Each is the fields of a `call` item.
ROUTES = _routes()  # Each is a path, and the body of a POST or None.
MANAGEMENT: tuple[tuple[str, Any], ...] = (
    ("/api/overview", None), ("/api/whoami", None), ("/api/session", None), ("/api/tokens", NEW_TOKEN), ("/api/actors/state?name=room/a", None),
    ("/api/actors/ask", {"name": "room/a", "type": "count"}), ("/api/states/list?kind=room&list=ofOwner&value=anna", None),
    ("/api/workflows/job/done", None), ("/api/workflows/job/done/start", {"input": {"ends": True}}))
