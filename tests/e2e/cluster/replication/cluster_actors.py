"""Programs as the nodes of a cluster: examples/cluster, steered by its standard input."""
import os
import re
import subprocess
import time

from cluster_harness import cluster, member
from cluster_turns import runner_of
from examples import ROOT, program
from harness import equal, poll, require
from replicas import wait_whole

WITHIN = 30.0


class console(member):
    """The example in the place of a posthornd."""

    def command(self):
        others = [each for each in self.listed if each != self.address]
        return [self.binary, self.name, self.data_dir, self.secret_file, str(self.http_port), self.address, *others]

    def spawn(self):
        with open(self.log_path, "ab") as log, open(self.log_path + ".out", "wb") as out:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.PIPE, stdout=out, stderr=log, bufsize=0)
        self.started_at = time.monotonic()

    def lines(self, unasked):
        with open(self.log_path + ".out", encoding="utf-8") as out:
            return [line[:-1] for line in out if line.endswith("\n") and line.startswith("* ") == unasked]

    def type(self, line):
        """Returns a function that waits for the answer."""
        before = len(self.lines(False))
        self.process.stdin.write(line.encode() + b"\n")

        def answer():
            poll(f"{self} answers {line!r}", lambda: len(self.lines(False)) > before or self.exited(), WITHIN, 0.002)
            require(not self.exited(), f"{self} ended with {self.process.returncode} at {line!r}")
            return self.lines(False)[before]
        return answer

    def answer(self, line):
        return self.type(line)()

    def do(self, *lines):
        for line in lines:
            equal(self.answer(line), "done", f"{line!r} at {self}")

    def fails(self, line, words):
        answer = self.answer(line)
        require(answer.startswith("error: ") and words in answer, f"{line!r} at {self} gives {answer!r}, not {words!r}")

    def comes_to(self, line, expected):
        poll(f"{line!r} at {self} gives {expected!r}", lambda: self.answer(line) == expected, WITHIN)

    def prints(self, beginning, times=1):
        poll(f"{self} prints {beginning!r} {times} times",
             lambda: sum(line.startswith("* " + beginning) for line in self.lines(True)) >= times, WITHIN)

    def received(self, actor):
        found = re.search(r"received (\d+)", self.answer(f"state {actor}"))
        return int(found.group(1)) if found else 0

    def end(self):
        self.process.stdin.close()
        equal(self.process.wait(WITHIN), 0, f"the exit code of {self}")


def programs(t, count, brokers=0):
    """Starts a cluster of so many examples, and behind them so many posthornd."""
    binary = program(t, "cluster", "console")
    group = cluster(t, 0, start=False)
    for name in (f"mq{index + 1}" for index in range(count)):
        group.nodes.append(console(binary, os.path.join(group.directory, name), name, group.secret_file))
        t.nodes.append(group[-1])
    for _ in range(brokers):
        group.add()
    for each in group:
        each.listed = [other.address for other in group]
    group.start()
    return group


def test_the_example_answers_as_its_readme_says(t):
    nodes = {each.name: each for each in programs(t, 2)}
    with open(os.path.join(ROOT, "examples", "cluster", "README.md"), encoding="utf-8") as text:
        steps = re.findall(r"^\| (mq\d) \| `(.*?)` \| `(.*?)` \|", text.read(), re.MULTILINE)
    require(len(steps) > 10, f"the README has {len(steps)} steps")
    for name, line, expected in steps:
        equal(nodes[name].answer(line), expected, line)
    nodes["mq2"].comes_to("ask source/b", "sent 100 received 100 misplaced 0")
    for each in nodes.values():
        each.end()


def test_durable_actors_are_used_and_watched_from_any_node(t):
    mq1, mq2, mq3 = group = programs(t, 3)
    mq3.do("watch /actors/sink")
    mq2.do("add sink")
    mq1.do("add source", "add sink")
    mq3.do("add source", "count source/a 3")
    mq3.comes_to("state source/a", "sent 3 received 3 misplaced 0")
    mq3.prints("mq2:/actors/sink/a started")
    # The tally notices a number that comes twice.
    mq1.do("send sink/a 3")
    for each in (mq1, mq2, mq3):
        equal(each.answer("ask sink/a"), "sent 0 received 4 misplaced 1")
        equal(each.answer("list s"), "found sink/a source/a")
    mq3.fails("state sink/nobody", "has no state")
    mq3.fails("send nothing/a 1", "nothing")
    wait_whole(group)
    mq2.kill()
    equal(mq3.answer("state sink/a"), "sent 0 received 4 misplaced 1")
    equal(mq3.answer("list s"), "found sink/a source/a")
    mq3.do("send sink/a 5")
    mq3.prints("mq1:/actors/sink/a started")
    mq3.prints("mq2:/ failed: node 'mq2' is down")
    mq1.kill()
    for line in ("send sink/c 1", "state sink/a"):
        mq3.fails(line, "posthorn cluster status")
    # No program that runs has the kind now. The messages of a turn and of a program wait for it.
    mq2.start()
    mq3.prints("mq2:/ started")
    runner_of(group, "source")
    mq3.do("count source/b 2")
    waiting = mq3.type("send sink/a 6")
    mq2.comes_to("state source/b", "sent 2 received 0 misplaced 0")
    mq2.do("add sink")
    equal(waiting(), "done")
    equal(mq3.answer("ask sink/a"), "sent 0 received 6 misplaced 1")
    mq3.comes_to("state source/b", "sent 2 received 2 misplaced 0")


def test_questions_and_consumers_outlast_the_leader(t):
    mq1, mq2, mq3 = group = programs(t, 3)
    for each in (mq1, mq2):
        each.do("add sink")
    mq1.api("PUT", "queues/%2F/numbers", {"durable": True, "arguments": {"x-queue-type": "quorum"}}, status=201)
    wait_whole(group)
    mq3.do("consume numbers", "send numbers 1", "send sink/a 1")
    mq3.prints("took 1")
    equal((runner_of(group, "sink"), mq3.api("GET", "queues/%2F/numbers")["node"]), (mq1, "mq1"))
    mq1.freeze()
    for answer in [each.type("ask sink/a") for each in (mq2, mq3)]:
        equal(answer(), "sent 0 received 1 misplaced 0")
    mq2.do(*(f"send numbers {number}" for number in range(2, 30)))
    mq1.thaw()
    mq3.prints("took 29")
    equal([line for line in mq3.lines(True) if "took" in line], [f"* took {number}" for number in range(1, 30)])
    mq2.do("send sink/a 2")
    mq1.comes_to("ask sink/a", "sent 0 received 2 misplaced 0")
    for each in group:
        each.end()


def test_a_consumer_goes_on_when_its_queue_becomes_replicated(t):
    mq1, mq2, _ = group = programs(t, 2, brokers=1)
    mq1.keep_on_one_node("numbers")
    mq1.api("PUT", "queues/%2F/numbers", {"durable": True}, status=201)
    mq2.do("consume numbers", "send numbers 1")
    mq2.prints("took 1")
    mq1.api("PUT", "policies/%2F/mirrored", {"pattern": "numbers", "definition": {"ha-mode": "all"}}, status=201)
    poll("the queue has a group", lambda: mq1.api("GET", "cluster")["groups"], WITHIN)
    wait_whole(group)
    mq1.kill()
    mq2.do("send numbers 2")
    mq2.prints("took 2")


def test_what_turns_send_arrives_once_and_in_order_whichever_node_is_killed(t):
    """Each round kills one node or both; `--rounds 60` is the long form."""
    mq1, mq2, _ = programs(t, 2, brokers=1)
    kinds = {mq2: "add sink", mq1: "add source"}
    for each, line in kinds.items():
        each.do(line)
    total, interrupted = 0, 0
    for turn in range(t.rounds(3)):
        victims = ([mq1], [mq2], [mq1, mq2])[turn % 3]
        kill_at, total = total + t.random.randint(1, 60), total + 300
        mq1.do(f"count source/a {total}")
        poll(f"the sink has {kill_at} numbers", lambda at=kill_at: mq2.received("sink/a") >= at, WITHIN, 0.001)
        interrupted += mq1.received("source/a") < total
        for each in victims:
            each.kill()
        for each in victims:
            each.spawn()
        for each in victims:
            each.do(kinds[each])
    poll("all numbers are back", lambda: mq1.received("source/a") >= total, WITHIN)
    poll("the outboxes are empty", lambda: not any(each["outbox"] for each in mq1.api("GET", "cluster")["nodes"]), WITHIN)
    equal(mq1.answer("ask sink/a"), f"sent 0 received {total} misplaced 0")
    equal(mq2.answer("ask source/a"), f"sent {total} received {total} misplaced 0")
    require(interrupted, "no kill came while numbers were on their way")
    t.note(f"{total} numbers, {interrupted} kills while they were on their way")


def test_a_reference_outlasts_its_actor_and_its_node(t):
    mq1, mq2, mq3 = programs(t, 2, brokers=1)
    path = "/user/workers/echo"
    mq1.do("watch /user", "watch mq3:/journal")
    mq1.fails(f"request {path} a", "posthorn actors tree")
    mq1.fails(f"request mq9:{path} a", "no node 'mq9'")
    mq3.api("POST", "actors/kill?path=/journal", status=204)
    mq1.prints("mq3:/journal restarted")
    mq2.do("supervise workers")
    mq1.do(f"tell {path} fail")
    mq1.prints(f"mq2:{path} failed: it was told to fail")
    mq1.prints(f"mq2:{path} restarted")
    equal(mq1.answer(f"request {path} a"), "a from mq2")
    mq2.freeze()
    mq1.fails(f"request {path} b", "node 'mq2' is down")
    mq1.fails(f"request {path} b", "does not run")
    mq2.restart()
    mq2.do("supervise workers")
    mq1.comes_to(f"request {path} c", "c from mq2")
    mq1.do(f"tell {path} fail")
    mq1.prints(f"mq2:{path} restarted", 2)
    mq1.do("supervise workers")
    equal(mq2.answer(f"request {path} d"), "d from mq2")
    equal(mq2.answer(f"request mq1:{path} d"), "d from mq1")


def test_a_child_on_another_node_follows_its_supervisor(t):
    mq1, mq2, mq3 = programs(t, 3)
    path, guest = "/user/far/echo", "/guests/mq1:%2Fuser%2Ffar%2Fecho"
    mq2.do("offer")
    mq1.do("watch mq1:/user", "supervise far mq2")
    equal(mq3.answer(f"request {path} a"), "a from mq2")
    mq3.do(f"tell {path} fail")
    mq1.prints(f"{path} failed: it was told to fail")
    mq1.prints(f"{path} restarted")
    mq2.restart()
    mq1.prints(f"{path} failed", 2)
    equal(mq1.api("GET", f"actors/show?path={path}")["state"], "starting")
    mq2.do("watch /guests", "offer")
    mq1.prints(f"{path} restarted", 2)
    mq3.comes_to(f"request {path} b", "b from mq2")
    equal(mq1.api("GET", f"actors/show?path={path}")["restarts"], 2)
    mq1.restart()
    mq2.prints(f"{guest} stopped")
    mq1.do("supervise far mq2")
    mq3.comes_to(f"request {path} c", "c from mq2")
    mq1.end()
    mq2.prints(f"{guest} stopped", 2)


def test_a_singleton_moves_when_its_node_dies_or_freezes(t):
    group = programs(t, 3, brokers=1)
    hosts = group[:3]
    for each in hosts:
        each.do("offer", "singleton one")

    def fences(nodes):
        return sorted((int(line.split()[-1]), each.name) for each in nodes for line in each.lines(True) if "with fence" in line)

    def newest(nodes, above):
        """Waits until all these nodes reach the one that has started it last."""
        def agreed():
            found = [each for each in fences(nodes) if each[0] > above]
            return found and all(each.answer("request /user/one/echo hi") == f"hi from {found[-1][1]}" for each in nodes) and found[-1]
        fence, name = poll("all nodes reach one singleton", agreed, WITHIN)
        return fence, next(each for each in nodes if each.name == name)

    fence, host = newest(hosts, 0)
    poll("the programs have the replicas", lambda: {each.name for each in hosts} == {
        one["node"] for one in group[3].api("GET", "actors/shards")[0]["replicas"] if one["votes"]}, WITHIN)
    for harm in ("kill", "freeze"):
        fence, host = newest(hosts, 0)
        began = time.monotonic()
        getattr(host, harm)()
        others = [each for each in hosts if each is not host]
        poll("another node starts it", lambda others=others, fence=fence: any(each[0] > fence for each in fences(others)), WITHIN)
        t.note(f"after a {harm}, it runs again in {time.monotonic() - began:.2f} s")
        if harm == "kill":
            host.start()
            host.do("offer", "singleton one")
        else:
            host.thaw()
        newest(hosts, fence)
        group.wait_formed()

    def running():
        return sum("singleton:echo" in each.posthorn("actors", "tree", "/guests").stdout for each in hosts)
    for each in hosts:
        each.installed_command = group[3].installed_command
    poll("it runs once", lambda: running() == 1, WITHIN)
    # A node that regains its lease starts it again with the same number.
    numbers = [number for number, _ in set(fences(hosts))]
    equal(len(set(numbers)), len(numbers), "the fencing numbers")
