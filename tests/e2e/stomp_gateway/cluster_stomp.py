"""STOMP on three nodes."""
import replicas
from cluster_harness import cluster
from harness import equal
from older_release import upgrade
from stomp_clients import bodies, client, drain


def test_clients_of_other_nodes_see_a_failover_as_a_pause(t):
    """[stomp 4] [stomp 7]"""
    group = cluster(t, 3, ["--threads-io", "3"])
    mq1, mq2, mq3 = group
    queue = "/queue/" + replicas.declare(group, "orders", mq1)
    sender, listener = client(mq2.port), client(mq3.port).subscribe("/topic/news")
    doomed = client(mq1.port).subscribe(queue, ack="client", prefetch_count=1)
    sender.send(queue, "orphan", priority="004")
    doomed.one()
    reader = client(mq3.port).subscribe(queue, ack="client")
    numbers = [str(number) for number in range(100)]
    for number in numbers:
        sender.post("SEND", number, destination=queue, persistent="true", receipt=number)
        if number == "50":
            received = reader.take(5)
            mq1.kill()
    equal([sender.wait("RECEIPT").headers["receipt-id"] for _ in numbers], numbers)
    received += reader.take(96)
    equal([body for body in bodies(received) if body != "orphan"], numbers)
    equal([(each.headers["redelivered"], each.headers["priority"]) for each in received if each.body == b"orphan"], [("true", "004")])
    reader.ack(received[-1]).close()
    equal(drain(mq2.port, queue), [])
    sender.send("/topic/news", "across nodes")
    equal(listener.one().body, b"across nodes")


def test_stomp_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    for source, target in ((one, three), (three, one)):
        client(source.port).send(f"/queue/{source}", "mixed")
        equal(client(target.port).subscribe(f"/queue/{source}").one().body, b"mixed")
    upgrade(t, group, three)
    client(one.port).send("/queue/q", "first")
    equal(client(three.port).subscribe("/queue/q").one().body, b"first")
