#!/usr/bin/env python3
"""Definitions out of RabbitMQ, into Posthorn, out of it and into RabbitMQ again: nothing may get lost or change on the way."""
import argparse
import copy
import json
import lzma
import os
import sys
from urllib.parse import quote

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "..", "e2e")]

import api  # noqa: E402
import story  # noqa: E402

SET_UP = os.path.join(HERE, "definitions.json")
RECORDED = os.path.join(HERE, "..", "recorded", "rabbitmq-4.3.6-definitions.json.xz")
OWN = ("cluster_name", "cluster_tags", "internal_cluster_id")  # RabbitMQ makes these itself
# Who wrote the file, and when.
OF_THE_WRITER = ("product_name", "product_version", "rabbit_version", "rabbitmq_version", "explanation", "original_cluster_name",
                 "rabbitmq_definition_format")


class door:
    """The management API of one broker, for its administrator."""

    def __init__(self, port):
        self.port = port

    def ask(self, method, path, body=None):
        status, _, text = story.request(self.port, "guest", method, path, body and json.dumps(body))
        if status >= 400:
            raise AssertionError(f"{method} {path}: {status} {text}")
        return json.loads(text) if text else None

    def clear(self):
        """Deletes all that definitions can make; `/` and guest are as after the first start."""
        for each in self.ask("GET", "vhosts"):
            self.ask("DELETE", "vhosts/" + quote(each["name"], safe=""))
        self.ask("PUT", "vhosts/%2F", {"description": "Default virtual host"})
        self.ask("PUT", "permissions/%2F/guest", {"configure": ".*", "write": ".*", "read": ".*"})
        for kind, kept in (("users", ("guest",)), ("global-parameters", OWN)):
            for each in self.ask("GET", kind):
                if each["name"] not in kept:
                    self.ask("DELETE", f"{kind}/{quote(each['name'], safe='')}")

    def everything(self):
        """All definitions, and those of each virtual host by itself. RabbitMQ breaks off where a name is not ASCII."""
        names = sorted(each["name"] for each in self.ask("GET", "vhosts") if each["name"].isascii())
        return {"": self.ask("GET", "definitions"), **{name: self.ask("GET", "definitions/" + quote(name, safe="")) for name in names}}


def entries(definitions):
    """Each entry as a text, with its list before it, in an order of its own."""
    lines = []
    for name, value in definitions.items():
        for each in value if isinstance(value, list) else [value]:
            if name in OF_THE_WRITER or name == "global_parameters" and each["name"] in OWN or name == "users" and each["name"] == "guest":
                continue
            if name == "exchanges" and each.get("internal") is False:
                each = {key: each[key] for key in each if key != "internal"}  # RabbitMQ does not write what is never true
            lines.append(f"{name} {json.dumps(each, ensure_ascii=False, sort_keys=True)}")
    return sorted(lines)


def differing(recorded, here, names=("RabbitMQ", "here")):
    """What one side has and the other has not, as lines to print."""
    found = []
    for where in recorded:
        left, right = entries(recorded[where]), entries(here.get(where, {}))
        of = f" of virtual host {where!r}" if where else ""
        for name, some, others in ((names[0], left, right), (names[1], right, left)):
            found += [f"only {name}{of}: {each}" for each in some if each not in others]
    return found


def record(options):
    peer = door(options.http)
    peer.clear()
    with open(SET_UP, encoding="utf-8") as file:
        peer.ask("POST", "definitions", json.load(file))
    with lzma.open(RECORDED, "wt", encoding="utf-8", preset=9) as file:
        json.dump(peer.everything(), file, ensure_ascii=False, sort_keys=True)
    peer.clear()
    return 0


def check(options):
    with lzma.open(RECORDED, "rt", encoding="utf-8") as file:
        # Imported links run. These name a missing user of the same broker instead of the recorded port, so they change nothing.
        recorded = json.loads(file.read().replace("amqp://127.0.0.1:5673", "amqp://nobody:none@/%2F"))
    count = sum(len(entries(each)) for each in recorded.values())
    with api.broker(options) as (_, port):
        here = door(port)
        here.ask("POST", "definitions", recorded[""])
        exported = here.everything()
        table = api.known("definitions")
        found = [each for each in differing(recorded, exported) if not table.excuses("", each, None, None)]
    if options.peer:
        peer = door(options.peer)
        peer.clear()
        peer.ask("POST", "definitions", exported[""])
        found += differing(recorded, peer.everything(), ("RabbitMQ at first", "RabbitMQ again"))
        peer.clear()
    left = table.left_over(options.mended)
    for each in found:
        print(each[:600])
    print(f"{count} entries, {len(found)} differences")
    return 1 if left or found or count < 100 else 0


def prove(_):
    """The proof that the comparison can fail: each entry is lost once."""
    with lzma.open(RECORDED, "rt", encoding="utf-8") as file:
        recorded = json.load(file)
    lost = [(where, name, at) for where, each in recorded.items() for name, some in each.items() if isinstance(some, list)
            for at in range(len(some)) if some[at].get("name") not in (*OWN, "guest")]
    unseen = 0
    for where, name, at in lost:
        here = copy.deepcopy(recorded)
        del here[where][name][at]
        unseen += not differing(recorded, here)
    print(f"{len(lost)} entries were lost, {unseen} of them unseen")
    return 1 if unseen or len(lost) < 100 else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["check", "record", "selftest"])
    parser.add_argument("--posthornd", help="start this one")
    parser.add_argument("--port", type=int, help="AMQP's port of a broker that runs on loopback")
    parser.add_argument("--http", type=int, default=15672, help="the port of its management API (15672)")
    parser.add_argument("--peer", type=int, help="check: the management port of a RabbitMQ that is emptied and takes all of it again")
    parser.add_argument("--mended", action="store_true", help=api.MENDED)
    options = parser.parse_args()
    return {"check": check, "record": record, "selftest": prove}[options.command](options)


if __name__ == "__main__":
    sys.exit(main())
