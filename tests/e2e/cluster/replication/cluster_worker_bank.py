"""A bank in TypeScript on three nodes and three workers, through kills, a deploy and a poison message: docs/operating/workers.md."""
import collections
import json
import pathlib
import signal

from cluster_harness import cluster
from cluster_shards import SPREAD_SOON, steadily, wait_for
from cluster_workflows import read_all
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from turn_ledger import declare_turns
from typescript_sdk import built_sdk, script
from worker_client import caller

SOURCE = pathlib.Path(__file__).with_name("worker_bank.mjs")
POISON = 5432
EFFECTS = {"paid": (["deposit", "withdraw"], {"report"}), "reviewed": (["deposit", "withdraw"], {"report", "review"}),
           "declined": (["refund", "withdraw"], {"report", "retract"})}


def violations(outcomes, bookings, steps, balances):
    """Maps each broken rule to its first cases. `steps` are what the outside system saw, which may repeat."""
    found, booked, sums = collections.defaultdict(list), collections.defaultdict(list), collections.Counter()
    for line in bookings:
        booked[line["number"]].append(line["what"])
        sums[line["account"]] += line["change"]
        if line["balance"] != sums[line["account"]]:
            found["each state follows from the turns before it"].append(line)
    if sum(balances.values()) or any(sums[name] != balance for name, balance in balances.items()):
        found["every cent is in its account"].append(balances)
    stepped, keys = collections.defaultdict(set), set()
    for line in steps:
        stepped[line["number"]].add(line["what"])
        keys.add(((line["number"], line["what"] == "review"), line["key"]))
    if not len(keys) == len(dict(keys)) == len({key for _, key in keys}):
        found["each step has one key of its own"].append(len(keys))
    for number in {*outcomes, *booked, *stepped}:
        outcome = outcomes.get(number)
        if (outcome == "declined") != (number % 7 == 0) or (sorted(booked[number]), stepped[number]) != EFFECTS.get(outcome):
            found["each transfer has the effects of its outcome"].append((number, outcome, booked[number], stepped[number]))
    return {rule: cases[:5] for rule, cases in found.items()}


def require_that_the_audit_can_fail(outcomes, bookings, steps, balances):
    """Falsifies the real records in one place at a time."""
    def breaks(rule, **changed):
        found = violations(**{"outcomes": outcomes, "bookings": bookings, "steps": steps, "balances": balances, **changed})
        require(any(each.startswith(rule) for each in found), f"the audit misses a violation of '{rule}': {found}")
    breaks("each transfer", bookings=bookings[:-1])
    breaks("each transfer", bookings=bookings + bookings[-1:])
    breaks("each transfer", outcomes={**outcomes, 1: "declined"})
    breaks("each transfer", steps=[line for line in steps if (line["what"], line["number"]) != ("retract", 0)])
    breaks("each state", bookings=[{**bookings[0], "balance": 0}, *bookings[1:]])
    breaks("each step", steps=[*steps, {**steps[0], "key": "another"}])
    breaks("every cent", balances={**balances, "0": balances["0"] + 1, "1": balances["1"] - 1})


def records_in(text):
    return [json.loads(line) for line in text.splitlines() if line.startswith("{") and line.endswith("}")]


class bank:
    def __init__(self, t):
        built_sdk()
        self.t, self.group = t, cluster(t, 3, SPREAD_SOON)
        self.outside = pathlib.Path(t.directory) / "outside.log"
        declare_turns(self.group[0])
        self.workers = [self.start_worker("1") for _ in range(3)]
        self.await_workers()
        wait_whole(self.group)
        self.client = script(t, self.group, SOURCE, "transfers")

    def start_worker(self, release):
        """It connects to a random node, so some leaders have a worker of their own, and others use the relay."""
        return script(self.t, self.t.random.sample(list(self.group), 3), SOURCE, "worker", self.outside,
                      environment={"POSTHORN_RELEASE": release})

    def await_workers(self):
        for each in self.workers:
            each.wait_for("serving", 2 * WITHIN)

    def await_progress(self):
        def ended():
            require(not self.client.exited(), self.client.output()[-2000:])
            return self.client.output().count('"outcome"')
        before = ended()
        poll("transfers go on", lambda: ended() >= before + 5, 2 * WITHIN, 0.05)

    def kill_worker(self):
        self.await_workers()
        at = self.t.random.randrange(3)
        self.workers[at].kill()
        self.workers[at] = self.start_worker(self.workers[at].environment["POSTHORN_RELEASE"])

    def kill_leader(self):
        name = poll("a shard has a leader", lambda: self.t.random.choice(
            steadily(lambda: self.group[0].api("GET", "actors/shards")))["leader"], WITHIN)
        next(each for each in self.group if each.name == name).restart()

    def deploy(self):
        self.await_workers()
        old, self.workers = self.workers, [self.start_worker("2") for _ in range(3)]
        self.await_workers()
        equal([each.terminate() for each in old], [0, 0, 0])

    def audit(self):
        self.client.process.send_signal(signal.SIGUSR2)
        outcomes = {line["number"]: line["outcome"] for line in records_in(self.client.finish(150))}
        wait_whole(self.group)
        asker, bookings = caller(self.t, self.group[0]), []
        balances = {str(number): asker.request(f"account/{number}", "balance") for number in range(10)}
        steps = records_in(self.outside.read_text(encoding="utf-8"))

        def check():
            bookings.extend(json.loads(each.body) for each in read_all(self.group[0], "turns"))
            return violations(outcomes, bookings, steps, balances)
        wait_for("the ledger is exact", check, lambda found: not found)
        require_that_the_audit_can_fail(outcomes, bookings, steps, balances)
        equal((set(outcomes.values()), outcomes[1]), (set(EFFECTS), "reviewed"), "both releases have ended runs, and an early run was adopted")
        repeated = len(steps) - len({(line["what"], line["number"]) for line in steps})
        self.t.note(f"transfers: {dict(collections.Counter(outcomes.values()))}; {repeated} steps ran again")

    def survive_poison(self):
        sender, deaths = script(self.t, self.group, SOURCE, "numbers"), []

        def has_dead_letter():
            found = self.dead_letters()
            deaths.extend(each.start() for each in self.workers if each.exited())
            return found
        poll("the poison message is dead-lettered", has_dead_letter, 2 * WITHIN, 0.1)
        sender.finish()
        asker = caller(self.t, self.group[0])
        for first in range(100):
            expected = [number for number in range(first, 10_000, 100) if number != POISON]
            wait_for("each other message has one turn, in order", lambda first=first: asker.request(f"tally/{first}", "numbers"), expected.__eq__)
        equal(self.dead_letters(), {"tally.dead": 1})
        equal([json.loads(each.body) for each in read_all(self.group[0], "tally.dead")], [{"number": POISON}])
        self.t.note(f"the poison message ended {len(deaths)} workers")

    def dead_letters(self):
        return {each["name"]: each["messages"] for each in self.group[0].api("GET", "queues")
                if each["name"].endswith(".dead") and each.get("messages")}


def test_the_ledger_stays_exact_through_kills_a_deploy_and_a_poison_message(t):
    """Each round kills a worker or a leader. `--rounds 200` is the long form."""
    rounds, tested = t.rounds(2), bank(t)
    for at in range(rounds):
        tested.await_progress()
        if at == rounds // 2:
            tested.deploy()
        (tested.kill_leader if at % 2 else tested.kill_worker)()
    tested.audit()
    tested.survive_poison()
    equal([each for each in tested.group[0].api("GET", "problems") if each["code"] in ("workflow_stopped", "release_fallback")], [])
