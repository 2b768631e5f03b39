"""A forgotten node, and a main site whose standby was promoted, serve no client until an operator decides."""
from cluster_care import IN_SERVICE, READY, refusal_of_client
from cluster_commands import close_of, logs, names, says
from cluster_harness import cluster
from cluster_standby import add_standbys, content, promote, send, start_following
from harness import equal, poll, require
from replicas import WITHIN, declare

PUBLISH = {"properties": {}, "routing_key": "orders", "payload": "lost", "payload_encoding": "string"}


def check_fenced(node, code, words):
    poll(f"{node} refuses clients", lambda: words in refusal_of_client(node), WITHIN)
    equal((node.http_get(READY)[0], node.http_get(IN_SERVICE)[0], node.healthy()), (503, 503, True))
    require(words in node.api("POST", "exchanges/%2F/amq.default/publish", PUBLISH, 503)["reason"], "a publish over HTTP")
    require(code in [each["code"] for each in node.api("GET", "problems")], f"{node} lists the problem")
    says(node.posthorn("status"), 1, code)


def check_serving(node):
    poll(f"{node} is ready", lambda: node.http_get(READY)[0] == 200, WITHIN)
    poll(f"{node} takes clients", lambda: not refusal_of_client(node), WITHIN)


def test_a_forgotten_node_serves_nobody_until_it_is_reset(t):
    mq1, _, gone = group = cluster(t, 3)

    def forget():
        gone.terminate()
        mq1.wait_down(gone)
        starts = gone.log().count("was removed from its cluster and serves")
        says(mq1.posthorn("cluster", "forget", gone.name), 0)
        gone.spawn()
        poll("it hears of it", lambda: gone.log().count("was removed from its cluster and serves") > starts, WITHIN)
        gone.wait_ready()
        check_fenced(gone, "forgotten", "removed from its cluster")

    forget()
    gone.restart()
    check_fenced(gone, "forgotten", "removed from its cluster")
    for verb in ("stop_app", "reset", "start_app"):
        says(gone.posthorn(verb), 0)
    group.wait_formed()
    check_serving(gone)
    if t.rounds(1) == 1:
        return

    forget()
    says(gone.posthorn("cluster", "join", mq1.address), 0)
    group.wait_formed()
    check_serving(gone)

    forget()
    says(gone.posthorn("cluster", "leave"), 0)
    check_serving(gone)
    equal(names(gone, "cluster"), [gone.name])


def test_a_main_site_serves_nobody_once_it_knows_of_a_promotion(t):
    group = cluster(t, 3, relayed=True)
    main = list(group)
    declare(group, "orders", main[0])
    far, = add_standbys(group)
    start_following(far)
    send(main[0], "orders", [b"before"])
    client = main[0].connect()
    # This node can learn of the promotion only from the other two.
    main[2].terminate()
    group.relays.cut(main[2], far)
    promote(far, "--force")
    equal(close_of(client).code, 320)
    for node in main[:2]:
        check_fenced(node, "standby_promoted", "was promoted")
    far.kill()
    main[2].start()
    check_fenced(main[2], "standby_promoted", "was promoted")

    for node in main:
        node.terminate()
    for node in main:
        node.spawn()
    for node in main:
        node.wait_ready()
        check_fenced(node, "standby_promoted", "was promoted")

    poll("the trial's standby is forgotten", lambda: main[0].posthorn("cluster", "forget", far.name).returncode == 0, WITHIN)
    for node in main:
        check_serving(node)
        logs(node, "serves clients again")
    equal(content(main[1], "orders"), [b"before"])


def test_a_node_without_a_majority_is_not_healthy_and_names_the_way_out(t):
    mq1, mq2, mq3 = group = cluster(t, 3)
    declare(group, "orders", mq2)
    says(mq1.posthorn("status"), 0, "ok")
    mq3.terminate()
    mq2.terminate()

    def remedies():
        return {each["code"]: each["remedy"] for each in mq1.api("GET", "problems")}
    poll("both problems are listed", lambda: {"no_majority", "no_leader"} <= set(remedies()), WITHIN)
    equal(["cluster recover" in remedies()[code] for code in ("no_majority", "no_leader")], [True, True])
    health = next(line for line in says(mq1.posthorn("status"), 1).splitlines() if line.startswith("health"))
    equal(health.split(), ["health", "no", "majority"])
