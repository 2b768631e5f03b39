"""A standby site follows, costs the main site nothing, and is promoted: docs/operating/standby.md."""
import json
import os
import statistics
import time

from cluster_harness import cluster
from harness import closes, equal, poll, require
from publisher import amqp_adapter, publisher
from replicas import QUORUM, WITHIN, declare
from turn_ledger import ledger_node, load

STREAM = {"x-queue-type": "stream"}
ONE_WAY = 0.1  # Seconds pass between the sites.


def add_standbys(group, count=1, delay=0.0, options=()):
    """Makes nodes that know the present ones as their main site. They are not started."""
    main, made = list(group), []
    for _ in range(count):
        made.append(group.add(f"far{len(made) + 1}", ["--cluster-standby", *options]))
        made[-1].listed = [each.address for each in main]
        for each in main if delay else ():
            group.relays.delay(each, made[-1], delay)
    return made


def shown(asked, standby):
    return next((each for each in asked.api("GET", "cluster")["nodes"] if each["name"] == standby.name), {})


def wait_followed(asked, standby):
    """Waits until the node says that the standby has all that was confirmed before this call."""
    now = time.time() * 1000
    poll(f"{standby} has caught up", lambda: (shown(asked, standby).get("complete_until") or 0) > now, WITHIN)


def start_following(*standbys):
    for each in standbys:
        each.spawn()
    for each in standbys:
        each.wait_ready(WITHIN)
        wait_followed(each, each)


def promote(node, *flags):
    done = node.posthorn("--json", "cluster", "promote", *flags)
    equal(done.returncode, 0, done.stderr)
    return json.loads(done.stdout)


def promote_when_alone(node):
    """The standby needs a moment to notice that the main site is down."""
    def is_promoted():
        done = node.posthorn("cluster", "promote")
        require(done.returncode == 0 or "the main site is running" in done.stderr, done.stderr)
        return done.returncode == 0
    poll("the standby is promoted", is_promoted, WITHIN, 0.5)


def refusal(node, *flags):
    done = node.posthorn("cluster", "promote", *flags)
    require(done.returncode != 0, f"{node} was promoted: {done.stdout}")
    return done.stderr


def send(node, queue, bodies):
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for body in bodies:
            channel.publish("", queue, body, delivery_mode=2)
        channel.confirm(timeout=WITHIN)


def content(node, queue):
    """Reads all that a queue or stream has, and leaves it there."""
    send(node, queue, [b"end"])
    with node.connect() as connection:
        channel, bodies = connection.channel(), []
        channel.call("basic.qos", prefetch_count=65535)
        channel.consume(queue, arguments={"x-stream-offset": "first"} if queue.startswith("stream") else {})
        ends = node.api("GET", f"queues/%2F/{queue}")["messages"]
        while len(bodies) < ends or bodies[-1:] != [b"end"]:
            bodies.append(channel.wait("basic.deliver", timeout=WITHIN).body)
        return [body for body in bodies if body != b"end"]


def numbers(count, first=0):
    return [b"%d" % number for number in range(first, first + count)]


def metric(node, series):
    lines = [line for line in node.http_get("/metrics", 30)[1].splitlines() if line.startswith(series + " ")]
    return float(lines[0].split()[-1]) if lines else None


def wait_replicated(nodes):
    names = sorted(each.name for each in nodes)

    def is_whole():
        return all(each["leader"] and sorted(one["node"] for one in each["replicas"] if one["votes"]) == names
                   for each in nodes[0].api("GET", "cluster")["groups"])
    poll(f"all groups have their voters on {names}", is_whole, WITHIN)


def lose_site_under_load(main, standby, queues):
    """Returns the publishers, and the lags that the main site has shown meanwhile."""
    publishers, lags = [publisher(amqp_adapter(node, queue), lambda number: b"%d" % number, pause=0.01, clock=time.time)
                        for node, queue in zip(main, queues)], []

    def has_enough():
        lags.append(shown(main[0], standby)["lag_seconds"])
        return all(len(each.confirmed) >= 150 for each in publishers)
    poll("the main site confirms", has_enough, WITHIN, 0.1)
    for each in main:
        each.freeze()
    for each in main:
        each.kill()
    for each in publishers:
        each.join(WITHIN)
    return publishers, lags


def test_the_main_site_is_lost_under_load_and_the_far_one_takes_over(t):
    group = cluster(t, 3, relayed=True, one_replica=".*")
    main = list(group)
    main[0].api("PUT", "policies/%2F/ha", {"pattern": "^mirrored$", "definition": {"ha-mode": "all"}}, 201)
    queues = [declare(group, "quorum", main[0]), declare(group, "stream", main[1], STREAM), declare(group, "mirrored", main[2], {})]
    far = add_standbys(group, 3, ONE_WAY)
    start_following(*far)
    main[1].api("PUT", "users/later", {"password": "secret", "tags": "administrator"}, 201)
    main[1].api("PUT", "queues/%2F/classic", {"durable": True}, 201)
    main[1].api("POST", "bindings/%2F/e/amq.direct/q/classic", {"routing_key": "key"}, 201)
    send(main[1], "classic", numbers(3))
    wait_followed(far[0], far[0])
    far[2].kill()  # It hears of the promotion only later.
    publishers, lags = lose_site_under_load(main, far[0], queues)
    lost_at = time.time() * 1000
    require(min(lags) >= 2 * ONE_WAY, f"the lag cannot be less than a round trip: {lags}")

    poll("the lag grows while the main site is silent", lambda: shown(far[0], far[0])["lag_seconds"] > max(lags), WITHIN)
    told = promote(far[0])
    require(told["complete_until"] <= lost_at, f"the standby claims what it cannot know: {told}")
    equal((told["caught_up"], told["unreplicated_queues"], told["queues_without_copy"]), (False, 1, 0))
    far[0].api("GET", "health/checks/ready-to-serve-clients", user="later:secret")
    require(0 < metric(far[0], "posthorn_cluster_promotion_seconds") <= told["took_seconds"], "the metric has the time")
    kept = {queue: content(far[0], queue) for queue in queues}
    for queue, each in zip(queues, publishers):
        promised = sum(it.answered * 1000 <= told["complete_until"] for it in each.book.messages.values() if it.is_confirmed)
        require(promised > 0, f"nothing of {queue} was confirmed before the recovery point")
        equal(kept[queue], numbers(max(promised, len(kept[queue]))), f"{queue} after the promotion")
    equal(content(far[0], "classic"), [])
    equal(len(far[0].api("GET", "bindings/%2F/e/amq.direct/q/classic")), 1)
    t.note(f"{2000 * ONE_WAY:.0f} ms round trip: median lag {statistics.median(lags):.2f} s; the recovery point lies "
           f"{(lost_at - told['complete_until']) / 1000:.2f} s before the loss; {sum(map(len, kept.values()))} of "
           f"{sum(len(each.confirmed) for each in publishers)} confirmed messages are there; RTO {told['took_seconds']:.2f} s")

    far[2].spawn()
    poll("the others join", lambda: [each["votes"] for each in far[0].api("GET", "cluster")["nodes"]] == [True] * 3, WITHIN)
    group.wait_formed(far, WITHIN)
    wait_replicated(far)
    far[0].kill()
    poll("the groups have new leaders",
         lambda: all(each["leader"] in ("far2", "far3") for each in far[1].api("GET", "cluster")["groups"]), WITHIN)
    equal({queue: content(far[2], queue) for queue in queues}, kept, "the queues without the promoted node")


def test_a_planned_switch_and_the_way_back_lose_nothing(t):
    group = cluster(t, 1, relayed=True, one_replica=".*")
    home = group[0]
    home.api("PUT", "queues/%2F/orders", {"durable": True, "arguments": QUORUM}, 201)
    home.api("PUT", "queues/%2F/classic", {"durable": True}, 201)
    far, = add_standbys(group, 1, ONE_WAY)
    start_following(far)
    wait_followed(home, far)
    status = home.posthorn("cluster", "status").stdout
    require("standby" in status and "1 queue with one replica" in status and "ha-mode" in status, status)
    require(metric(home, 'posthorn_cluster_standby_lag_seconds{standby="far1"}') >= 2 * ONE_WAY, "the metric has the lag")
    with closes(530, "NOT_ALLOWED - this node is a standby…", "connection"):
        far.connect()
    far.api("GET", "health/checks/ready-to-serve-clients", status=503)
    require("the main site is running" in refusal(far), "a standby beside a site that runs")
    require("nothing to promote" in refusal(home, "--force"), "a member that has its majority")

    send(home, "orders", numbers(300))
    with home.connect() as connection:
        channel = connection.channel()
        channel.call("tx.select")
        channel.send("basic.ack", delivery_tag=[channel.get("orders") for _ in range(20)][-1].delivery_tag, multiple=True)
        channel.call("tx.commit")
    done = far.posthorn("cluster", "promote", "--force")
    require("none: it has everything" in done.stdout and "1 queue with one replica" in done.stdout, done.stdout + done.stderr)
    equal(content(far, "orders"), numbers(280, 20))
    t.note("; ".join(" ".join(line.split()) for line in done.stdout.splitlines()[1:3]))

    poll("the old site hears of it", lambda: "standby_promoted" in [each["code"] for each in home.api("GET", "problems")], WITHIN)
    home.api("GET", "health/checks/ready-to-serve-clients", status=503)
    far.restart()
    require("remove the setting" in far.log(), "the log says what to change")
    equal([each["name"] for each in far.api("GET", "cluster")["nodes"]], ["far1"])
    send(far, "orders", numbers(20, 300))

    home.wipe()
    home.options, home.listed = ["--cluster-standby"], [far.address]
    start_following(home)
    equal(promote(home, "--force")["caught_up"], True)
    equal(content(home, "orders"), numbers(300, 20))


def test_a_planned_switch_keeps_the_acks_that_wait_for_a_publish(t):
    """After a second of steady publishes, a queue delays its acks for up to 0.2 s."""
    group = cluster(t, 1)
    home = group[0]
    home.api("PUT", "queues/%2F/orders", {"durable": True, "arguments": QUORUM}, 201)
    far, = add_standbys(group)
    start_following(far)
    with home.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        count, until = 0, time.monotonic() + 1.2
        while count < 20 or time.monotonic() < until:
            channel.publish("", "orders", b"%d" % count, delivery_mode=2)
            channel.confirm(timeout=WITHIN)
            count += 1
        channel.send("basic.ack", delivery_tag=[channel.get("orders") for _ in range(20)][-1].delivery_tag, multiple=True)
    equal(far.api("POST", "cluster/promote?force=true", status=202)["caught_up"], True)
    home.kill()
    far.wait_ready(WITHIN)
    equal(content(far, "orders"), numbers(count - 20, 20))


def test_durable_actors_go_on_where_they_were(t):
    """The standby runs the same program, whose kinds must not give it a vote."""
    group = cluster(t, 1, start=False)
    home = group[0]
    far, = add_standbys(group)
    home.binary = far.binary = ledger_node(t)
    home.start(WITHIN)
    start_following(far)
    busy = load(t, [home])
    busy.go_on([home], 60)
    equal({one["node"] for each in home.api("GET", "cluster")["groups"] for one in each["replicas"]}, {home.name})
    equal(busy.finish(), {}, "the ledger at the main site")
    poll("the lines are gone", lambda: home.api("GET", "queues/%2F/turns")["messages"] == 0, WITHIN)
    equal(far.api("POST", "cluster/promote?force=true", status=202)["caught_up"], True)
    far.wait_ready(WITHIN)
    home.kill()
    busy.book.confirmed.clear()  # Their lines are read, and the next ones have to follow from them.
    equal(busy.finish(far), {}, "the ledger after the switch")


def times_of_work(node, name):
    """Gives the median seconds of a confirm and of a change of the schema."""
    def median_of(work, count):
        times = []
        for number in range(count):
            began = time.monotonic()
            work(number)
            times.append(time.monotonic() - began)
        return statistics.median(times)

    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        confirm = median_of(lambda _: (channel.publish("", "orders", b"work"), channel.confirm(timeout=WITHIN)), 31)
        return confirm, median_of(lambda number: channel.exchange(f"{name}-{number}", "direct", durable=True), 7)


def test_a_standby_that_is_slow_frozen_or_full_costs_the_main_site_nothing(t):
    """Whoever waited for this standby would need its round trip, or the second after which a node is given up."""
    round_trip = 0.6
    group = cluster(t, 3, relayed=True)
    mq1, mq2, mq3 = group
    declare(group, "orders", mq1)
    figures = {"without": times_of_work(mq2, "without")}
    far, = add_standbys(group)
    start_following(far)
    for each in (mq1, mq2, mq3):
        group.relays.delay(each, far, round_trip / 2)
    figures["slow"] = times_of_work(mq2, "slow")
    pauses = []
    for node in (mq3, mq2, mq1):
        began = time.monotonic()
        node.api("POST", "cluster/transfer", {"vhost": "/", "queue": "orders", "to": node.name}, 204)
        send(mq2, "orders", [b"work"])
        pauses.append(time.monotonic() - began)
    require(min(pauses) < round_trip, f"a new leader waits for the standby: {pauses}")
    for each in (mq1, mq2, mq3):
        group.relays.delay(each, far, 0)

    far.api("POST", "alarms/memory/raise", status=204)
    far.api("POST", "alarms/disk/raise", status=204)
    poll("the main site hears of the alarms", lambda: len(shown(mq2, far)["alarms"]) == 2, WITHIN)
    figures["alarms"] = times_of_work(mq2, "alarms")
    mq2.api("GET", "health/checks/alarms")
    far.freeze()
    figures["frozen"] = times_of_work(mq2, "frozen")
    poll("the main site shows the lag", lambda: shown(mq2, far)["lag_entries"] >= 31 and shown(mq2, far)["lag_seconds"] > 1, WITHIN)
    far.kill()
    mq2.wait_down(far)
    for check in ("reached-target-cluster-size", "node-is-quorum-critical", "ready-to-serve-clients"):
        mq2.api("GET", "health/checks/" + check)
    equal([each["code"] for each in mq2.api("GET", "problems")], ["standby_behind"])

    far.options = ["--store-disk-free-min", "900000GiB"]  # It stays a standby without its option.
    far.start(WITHIN)
    poll("its disk counts as full", lambda: shown(mq2, far)["alarms"] == ["disk"], WITHIN)
    figures["full"] = times_of_work(mq2, "full")
    for name, (confirm, change) in figures.items():
        require(max(confirm, change) < max(round_trip / 2, 3 * max(figures["without"])), f"beside a standby that is {name}: {figures}")
    t.note("ms of a confirm/a declaration: " + ", ".join(f"{name} {a * 1000:.0f}/{b * 1000:.0f}" for name, (a, b) in figures.items())
           + f"; a hand-over {min(pauses) * 1000:.0f}")

    mq1.kill()
    mq3.kill()
    poll("the standby is no part of a majority", lambda: not mq2.api("GET", "cluster")["majority"], WITHIN)
    equal((shown(mq2, far)["standby"], shown(mq2, far)["votes"]), (True, False))


def test_a_standby_that_lacks_too_much_gets_a_copy_and_remembers_its_lag(t):
    group = cluster(t, 1)
    home = group[0]
    home.api("PUT", "queues/%2F/orders", {"durable": True, "arguments": QUORUM}, 201)
    far, = add_standbys(group)
    send(home, "orders", [b"purged while the standby is away"])
    start_following(far)
    far.kill()
    send(home, "orders", [bytes(2**20)] * 80)
    home.api("DELETE", "queues/%2F/orders/contents", status=204)
    send(home, "orders", numbers(40))
    poll("the store has all", lambda: metric(home, "posthorn_store_replicas_waiting_bytes") == 0, WITHIN, 0.1)
    start_following(far)
    require("is receiving a snapshot" in far.log(), "the standby has followed the log")
    until = shown(far, far)["complete_until"]
    home.kill()
    far.restart()
    require(until - 3000 < shown(far, far)["complete_until"] < until + 3000, "the recovery point outlasts a restart")
    promote(far)
    equal(content(far, "orders"), numbers(40))


def test_a_standby_without_a_whole_copy_is_promoted_only_by_force(t):
    group = cluster(t, 1, relayed=True)
    home = group[0]
    home.api("PUT", "queues/%2F/orders", {"durable": True}, 201)
    send(home, "orders", [bytes(2**20)] * 30)  # The copy takes several round trips.
    home.api("PUT", "policies/%2F/ha", {"pattern": "", "definition": {"ha-mode": "all"}}, 201)
    far, = add_standbys(group, 1, ONE_WAY)
    far.start(WITHIN)
    poll("a part of the copy has come", lambda: group.relays.passed > 4 * 2**20, WITHIN)
    far.freeze()
    require("no complete copy" in home.posthorn("cluster", "status").stdout, "the main site does not say what the standby lacks")
    home.kill()
    far.thaw()
    equal(metric(far, 'posthorn_cluster_standby_complete{standby="far1"}'), 0)
    require("no complete copy" in refusal(far), "a standby in the middle of its copy")
    told = promote(far, "--force")
    equal((told["lag_seconds"], told["queues_without_copy"]), (None, 1))
    send(far, "orders", numbers(40))
    far.restart()
    equal(content(far, "orders"), numbers(40))


def test_a_kill_in_the_middle_of_a_promotion_loses_nothing(t):
    """The standby is killed at once after the main site, so the last messages are only in its log."""
    outcomes = []
    for turn in range(t.rounds(2)):
        group = cluster(t, 1, label=f"round{turn}")
        home = group[0]
        home.api("PUT", "queues/%2F/orders", {"durable": True, "arguments": QUORUM}, 201)
        far, = add_standbys(group)
        start_following(far)
        send(home, "orders", numbers(100))
        wait_followed(far, far)
        home.kill()
        decision = os.path.join(far.data_dir, "cluster", "promotion")
        far.api("POST", "cluster/promote", status=202)
        poll("the promotion is decided", lambda far=far, decision=decision: os.path.exists(decision) or "has founded" in far.log(), WITHIN, 0.0005)
        time.sleep(t.random.random() * 0.4 if turn else 0)  # It chooses the moment of the kill.
        far.kill()
        outcomes.append(os.path.exists(decision))
        far.start(WITHIN)
        equal(content(far, "orders"), numbers(100))
        # A crash may also undo the removal of the file, and then all is done once more.
        far.kill()
        with open(decision, "w", encoding="ascii"):
            pass
        far.start(WITHIN)
        equal(content(far, "orders"), numbers(100))
        group.stop()
    t.note(f"{sum(outcomes)} of {len(outcomes)} kills came before the promotion was complete")


def test_a_member_without_its_majority_is_promoted_by_force(t):
    group = cluster(t, 3, one_replica=".*")
    mq1, mq2, mq3 = group
    declare(group, "orders", mq2)
    mq1.api("PUT", "queues/%2F/own", {"durable": True}, 201)
    mq2.api("PUT", "queues/%2F/other", {"durable": True}, 201)
    mq2.api("PUT", "queues/%2F/single", {"durable": True, "arguments": {**QUORUM, "x-quorum-initial-group-size": 1}}, 201)
    mq3.kill()  # All that is confirmed from now on is on the node that stays.
    for queue in ("orders", "own", "other", "single"):
        send(mq1, queue, numbers(50))
    mq2.kill()
    require("--force" in refusal(mq1), "a member without --force")
    told = promote(mq1, "--force")
    equal((told["unreplicated_queues"], told["queues_without_copy"]), (1, 1))
    for queue in ("other", "single"):
        send(mq1, queue, numbers(2))
    equal([content(mq1, queue) for queue in ("orders", "own", "other", "single")], [numbers(50)] * 2 + [numbers(2)] * 2)

    for each in (mq2, mq3):
        each.spawn()
    old = group.wait_formed([mq2, mq3], WITHIN)
    require(old["id"] != told["cluster"] and not mq2.sees(mq1), "the old nodes have mixed with the new cluster")
    for each in (mq2, mq3):
        each.wipe()
    group.start()
    mq1.api("GET", "health/checks/reached-target-cluster-size")
    poll("the queue is replicated again", lambda: len(mq2.api("GET", "queues/%2F/orders")["members"]) == 3, WITHIN)
    equal(content(mq3, "orders"), numbers(50))


def test_a_standby_never_founds_or_replaces_and_can_be_taken_out(t):
    group = cluster(t, 1)
    home = group[0]
    home.api("PUT", "queues/%2F/orders", {"durable": True, "arguments": QUORUM}, 201)
    far, other = add_standbys(group, 2)

    def complaint_of(node):
        node.spawn()
        poll(f"{node} ends", node.exited, WITHIN)
        node.wipe()
        return node.log()
    far.listed = []
    require("--cluster-nodes must list nodes of the main site" in complaint_of(far), far.log())
    far.listed, far.name = [home.address], home.name
    require("give this standby another --node-name" in complaint_of(far), far.log())
    far.name = "far1"
    start_following(far, other)
    require("already a standby of that cluster" in far.posthorn("cluster", "join", home.address).stderr, "a standby joins twice")
    equal(far.posthorn("cluster", "leave").returncode, 0)
    require("alone" in refusal(far), "a node alone")
    other.terminate()
    home.wait_down(other)
    equal(home.posthorn("cluster", "forget", other.name).returncode, 0)
    equal([each["name"] for each in home.api("GET", "cluster")["nodes"]], [home.name])
    send(home, "orders", numbers(1))
