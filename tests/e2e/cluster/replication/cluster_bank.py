"""The bank on three nodes under kill -9, with a teller that is a `service_client`, against the ledger of bank.py."""
import collections
import json
import os
import re
import shutil
import subprocess

from bank import bank, program
from branches import NAMES, branches
from cluster_turns import confirming, runner_of
from harness import equal, poll, require
from replicas import WITHIN
from turn_ledger import tell

FAILURES = ("the teller's node", "a leader", "all three", "any two", "a leader, and the teller")


class teller(bank):
    """The ledger of bank.py, whose program is the teller. It allows an account to see an order again only if a new teller gave it."""

    def __init__(self, t, group, **options):
        super().__init__(t, program(t, "teller"), accounts=30, clients=3, **options)
        self.group = group
        t.on_exit(self.stop)

    def spawn(self, *options):
        self.out_path = os.path.join(self.t.directory, "teller.out")
        with open(self.out_path, "wb") as out, open(self.log_path, "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(
                [self.program, *self.group.addresses(), "--accounts", str(self.accounts), "--seed", str(self.seed), "--pause", "10",
                 *map(str, options)], stdin=subprocess.DEVNULL, stdout=out, stderr=log)

    def begin(self):
        self.give_orders()
        self.wait_until_ready()
        self.go_on()

    def go_on(self, count=20):
        """Waits until each client has so many more orders confirmed."""
        def counts():
            require(self.process.poll() is None, f"the teller has ended: {self.output()[-1:]} {self.log_tail()}")
            found = collections.Counter(words[1] for words in self.output() if words[0] == "confirmed")
            return [found[str(client)] for client in range(self.clients)]
        before = counts()
        poll("transfers are confirmed", lambda: all(now >= then + count for now, then in zip(counts(), before)), WITHIN)

    def node(self):
        """The client begins at the first address, and logs each connection that follows a failure."""
        with open(self.log_path, "rb") as log:
            log.seek(self.log_start)
            moves = re.findall(r"connected to ws://(\S+)", log.read().decode(errors="replace"))
        return self.group[self.group.addresses().index(moves[-1]) if moves else 0]

    def finish(self):
        self.end()
        self.read_promises()


def groups_of(group):
    return {each["id"]: each["leader"] for each in group[0].api("GET", "cluster")["groups"]}


def spread(group):
    """Lets each node lead one branch, so that transfers cross nodes in every round."""
    def is_spread():
        for number, node in zip(sorted(groups_of(group)), group):
            try:
                node.api("POST", "cluster/transfer", {"group": number, "to": node.name}, 204)
            except AssertionError:
                return False
        return len({runner_of(group, name) for name in NAMES}) == 3
    poll("each node leads a branch", is_spread, WITHIN, 0.1)


def test_every_cent_is_kept_under_kill_9(t):
    group = branches(t)
    equal(len(groups_of(group)), len(NAMES), "the groups")
    # A node that is still adding its branch gives the lead to one that has added it already.
    require(all(re.search(r"group \d+: this node is the leader", each.log()) for each in group), "a branch has not begun on its own node")
    spread(group)
    books, kills = teller(t, group), collections.Counter()
    books.begin()
    for number in range(t.rounds(len(FAILURES))):
        failure = FAILURES[number % len(FAILURES)]
        victims = {"the teller's node": lambda: [books.node()], "all three": lambda: group.nodes,
                   "any two": lambda: t.random.sample(group.nodes, 2)}.get(failure, lambda: [runner_of(group, t.random.choice(NAMES))])()
        for each in victims:
            each.send_kill()
        for each in victims:
            each.process.wait()
        kills[failure] += 1
        if failure.endswith("and the teller"):
            books.kill()
            books.read_promises()
            books.check(f"after round {number + 1}, with a node down")
            books.begin()
        if len(victims) == 1:
            books.go_on()
        group.start()
        spread(group)
        books.go_on(t.random.randrange(5, 30))
    books.finish()
    books.check("in the end")
    total = books.output()[-1]
    t.note(f"{sum(books.confirmed)} transfers confirmed, {books.decided} booked, {total[3]} of them paid out, sum {total[1]}; killed: "
           + ", ".join(f"{what} {count}" for what, count in kills.items()))
    require(int(total[3]) > sum(books.confirmed) / 4, "too few transfers have moved money to prove anything")


def test_the_checker_sees_lost_transfers_and_a_deposit_that_came_twice(t):
    """All nodes get older copies of their disks, as if they had confirmed what they had not synced."""
    group = branches(t)
    books = teller(t, group, settle_within=1)
    group.stop()
    for each in group:
        shutil.copytree(each.data_dir, each.data_dir + ".old")
    group.start()
    books.begin()
    books.finish()
    books.settle_within = 60
    books.check("before anything is forged")

    channel = confirming(t, group[0])
    tell(channel, "south/1", "Deposit", {"client": 0, "number": 1, "amount": 7})
    channel.confirm()
    books.settle_within = 1
    found = books.problems()
    require("the sum is 3007, and was 3000" in found, f"a second deposit goes unnoticed: {found}")

    for each in group:
        each.wipe()
        os.rename(each.data_dir + ".old", each.data_dir)
    group.start()
    books.begin()
    books.finish()
    books.settle_within = 60
    lost = books.problems()
    require(any("left out" in each or "not any more" in each for each in lost), f"lost transfers go unnoticed: {lost}")
    t.note(json.dumps([found[-2], lost[0]]))
