#!/usr/bin/env python3
"""Checks two rules of ADR 40: the product has one JSON parser, and does not search the text of its own errors.
It also checks that a stored message is erased only by `mailbox::forget`, which takes a reason, or by one of ERASERS.

usage: single_ways.py [--self-test]
"""
import re
import sys

from history import Repository, report
from includes import LAYERS

RULES = {
    r"\bjson::(parse\(|parser\b|stream_parser\b)": "use parse_json or json_value",
    r"(error\(\)|\bfailure|\bwhy|\bcause)(\.|->)text(\.(r?find|starts_with|ends_with)\(| [=!]= )": "branch on the error's code or detail",
}
ERASURE = r"(?<!void )\berase_later\(|\berasures_?(\.(push_back|emplace_back|insert|assign)\(| = )"
# The files that may put an erasure into a batch, and why no message is lost by that.
ERASERS = {
    "mailbox/queue/mailbox_journal.cpp": "mailbox::forget: the reasons are in mailbox/queue/departure.hpp",
    "mailbox/queue/journal_feed.cpp": "a stream's retention, or an exchange that passes a message on",
    "broker/kafka/coordinator.cpp": "a request that it has applied",
    "broker/kafka/partition_intake.cpp": "a message that the same write appends to the log",
    "broker/queues/dead_letters/waiting_letters.cpp": "it only postpones the erasures of mailbox::forget",
    "broker/queues/repair/trash.cpp": "an entry of the trash that has ended",
    "broker/queues/reservations/queue_holds.cpp": "the acknowledgements of a transaction",
    "broker/transactions/local_part.cpp": "the same",
    "broker/restore/stranded_messages.cpp": "a move, whose copies are in the same batch",
    "cluster/queues/outbox.cpp": "a receipt, or a move",
    "durable/turns/result_offers.cpp": "a request whose result is in the same batch",
    "management/repair/undo_job.cpp": "a move",
    "persist/": "it carries out and replays batches",
}


def broken_rules(line: str, path: str = "") -> list[str]:
    found = [advice for pattern, advice in RULES.items() if re.search(pattern, line)]
    if re.search(ERASURE, line) and not path.startswith(tuple(ERASERS)):
        found.append("let mailbox::forget erase the message, or keep it (broker/queues/dead_letters/kept_queue.hpp)")
    return found


def main(arguments: list[str]) -> int:
    if arguments == ["--self-test"]:
        counts = {"boost::json::parse(text)": 1, 'if (found.error().text.starts_with("no"))': 1, "why->text == words": 1,
                  "parse_json(text)": 0, 'log("failed: " + why.text)': 0, "erase_later({at, at});": 1,
                  "batch.erasures.push_back(all);": 1, "batch.erasures.empty()": 0}
        return report([(line, len(broken_rules(line)), count) for line, count in counts.items()])
    repository = Repository()
    paths = [path for path in repository.files() if path.endswith((".cpp", ".hpp")) and path.split("/")[0] in LAYERS]
    findings = [f"{path}:{number}: {advice}" for path, text in repository.read(None, paths).items()
                for number, line in enumerate(text.splitlines(), 1) for advice in broken_rules(line, path)]
    for each in findings:
        print(each)
    return 1 if findings or not paths else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
