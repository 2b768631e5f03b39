"""Each rule of the ledger in promises.py can fail, and the cuts of machines.py do what they say."""
import socket

from harness import equal, poll
from machines import apart, site
from promises import RULES, body_of, outage, replication_rules, session

# Messages 1 and 2 are published through node a; a and b are also clients of the nodes a and b. Each step takes a second.
SENT = "publish 1, publish 2, confirm 1, confirm 2, "
HISTORIES = {
    SENT + "a gets 1, a gets 2, acknowledge": [],
    SENT + "a gets 1": ["lost"],
    SENT + "a gets 1, a gets 2, a gets 3": ["corrupt"],
    SENT + "a gets 1, a gets 2 torn": ["corrupt", "lost"],
    SENT + "a gets 2, a gets 1": ["out of order"],
    SENT + "a gets 1, b gets 2": ["two active consumers"],
    "publish 1, confirm 1, a gets 1, cut a, publish 2, refuse 2, b gets 1 marked, a gets 2": ["two active consumers"],
    SENT + "a gets 1, kill a, b gets 1 marked, b gets 2 marked, a gets 2": [],
    SENT + "a gets 1, kill a, b gets 1, b gets 2": ["unmarked"],
    SENT + "a gets 1, kill b, a gets 1 marked, a gets 2": ["taken from its holder"],
    SENT + "cut a, mend, a gets 1, a gets 1 marked, a gets 2": ["taken from its holder"],
    SENT + "a gets 1, acknowledge, kill a, b gets 1 marked, b gets 2": [],
    SENT + "a gets 1, acknowledge, a gets 2, kill a, b gets 1 marked": ["came back"],
    SENT + "a gets 1, acknowledge, kill b, a gets 1 marked, a gets 2": ["came back"],
    SENT + "a gets 1, commit, kill a, b gets 1 marked, b gets 2": ["came back after a commit"],
    SENT + "a reads 1 0 0, a reads 2 1 1, b reads 1 0 0": [],
    SENT + "a reads 1 0 0, b reads 2 0 0": ["offsets differ"],
    SENT + "a reads 1 0 0, a reads 2 2 1": ["offsets differ"],
    SENT + "a reads 1 0 0, a reads 2 1 1, a reads 2 2 2": ["out of order"],
    "publish 1": ["unanswered"],
    "publish 1, kill a, disconnect": [],
    "publish 1, confirm 1, confirm 1, a gets 1": ["answered twice"],
    "kill b, publish 1, refuse 1": ["refused"],
    "cut a, publish 1, refuse 1, cancel, b gets 1": [],
    "cut a, publish 1, confirm 1, b gets 1": ["confirmed by a minority"],
    "cut a, publish 1, mend, confirm 1, b gets 1": [],
    "kill b, cancel": ["interrupted"],
    "cut a, disconnect": ["interrupted"],
}


def verdict(history, is_shared=False):
    outages, clients, last = [], {"a": session(1, "a", -1), "b": session(2, "b", -1)}, None
    book = replication_rules(outages, is_shared)
    for now, step in enumerate(history.split(", ")):
        match [int(word) if word.isdigit() else word for word in step.split()]:
            case ["publish", number]:
                book.on_publish(clients["a"], number, now)
            case ["confirm" | "refuse" as verb, number]:
                book.on_answer(clients["a"], number, verb == "confirm", now)
            case [who, "gets", number, *how]:
                last = book.on_delivery(clients[who], body_of(1, number)[:-1 if "torn" in how else None], "marked" in how, now)
            case [who, "reads", number, offset, due]:
                book.on_entry(clients[who], body_of(1, number), offset, due, now)
            case ["acknowledge" | "commit" as verb]:
                book.on_acknowledgement(last, now)
                last.is_committed = verb == "commit"
            case ["kill" | "cut" as verb, node]:
                outages.append(outage((node,), now - 1.5, now, now, is_fatal=verb == "kill", is_minority=verb == "cut"))
            case ["mend"]:
                outages[-1].mended = outages[-1].over = now
            case ["cancel" | "disconnect" as verb]:
                book.on_interruption(clients["a"], verb, verb == "disconnect", now)
            case _:
                raise ValueError(step)
    book.close()
    return sorted(book.broken)


def test_each_rule_of_the_ledger_can_fail(_t):
    for history, expected in HISTORIES.items():
        equal(verdict(history), expected, history)
    equal({rule for expected in HISTORIES.values() for rule in expected}, set(RULES))
    equal(verdict(SENT + "a gets 2, b gets 1", is_shared=True), [])
    equal(verdict(SENT + "a gets 2, a gets 1", is_shared=True), ["out of order"])


def test_a_cut_drops_the_packets_of_its_way_and_no_others(t):
    def work():
        group = site(t)
        group.stop()
        mq1, mq2, mq3 = group
        sockets = {each: each.call(socket.socket, type=socket.SOCK_DGRAM) for each in group}
        for each, sock in sockets.items():
            sock.bind((each.host, 7000))
            sock.settimeout(10)

        def passes(sender, receiver):
            sockets[sender].sendto(b"passed", (receiver.host, 7000))
            equal(sockets[receiver].recv(100), b"passed")

        group.cut([(mq1, mq2)])
        sockets[mq1].sendto(b"dropped", (mq2.host, 7000))
        poll("the packet is counted", group.dropped)
        for way in ((mq2, mq1), (mq1, mq3), (mq3, mq2)):
            passes(*way)
        group.mend()
        passes(mq1, mq2)
    apart(t, work)
