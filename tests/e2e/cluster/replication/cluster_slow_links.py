"""Work goes on over slow links and around a cut one: docs/operating/cluster.md#slow-or-cut-links."""
import itertools
import re
import signal

from cluster_harness import cluster
from harness import equal, poll, require
from replicas import WITHIN, declare, wait_whole
from typescript_sdk import worker

RUNS, MESSAGES = 24, 200
# Run N moves N cents from account N % 4 to the next one.
BANK = """
import { actor, connect, serve, workflow } from 'posthorn';
const account = actor('account', { state: { cents: 0 }, on: { add: (self, m) => (self.state.cents += m.cents) } });
const transfer = workflow('transfer', async (w, { n }) => {
  await w.call(account, `${n % 4}`).add({ cents: -n });
  await w.step('note', () => console.log('a transfer is open'));
  await w.call(account, `${(n + 1) % 4}`).add({ cents: n });
});
await serve('bank', [account, transfer], { shards: 3 });
const client = await connect({ timeout: '5m' });
process.once('SIGUSR2', async () => {
  const runs = Array.from({ length: RUNS }, async (_, n) => (await client.start(transfer, `${n}`, { n })).result());
  await Promise.all(runs);
  const balances = await Promise.all([0, 1, 2, 3].map(n => client.call(account, `${n}`).add({ cents: 0 })));
  console.log(`balances ${balances.join(' ')} end`);
});
""".replace("RUNS", str(RUNS))
BALANCES = [sum(range((n - 1) % 4, RUNS, 4)) - sum(range(n, RUNS, 4)) for n in range(4)]


def lease_of(node):
    return float(re.search(r"^posthorn_cluster_lease_seconds (\S+)", node.http_get("/metrics")[1], re.MULTILINE)[1])


def problems_of(node, code):
    return [each["reason"] for each in node.api("GET", "problems") if each["code"] == code]


def exact_ledger(t, round_trip):
    first, second, third = nodes = cluster(t, relayed=True, bridges=True)
    declare(nodes, "ledger", first)
    bank = worker(t, [second, third], BANK)
    wait_whole(nodes)
    for pair in itertools.combinations(nodes, 2):
        nodes.relays.delay(*pair, round_trip / 2)
    poll("the lease is extended", lambda: lease_of(first) > 0.15 + round_trip, WITHIN)
    publisher, consumer = second.connect().channel(), third.connect().channel()
    publisher.call("confirm.select")
    consumer.consume("ledger")
    bank.process.send_signal(signal.SIGUSR2)
    bodies = [b"%d" % n for n in range(MESSAGES)]
    for number, body in enumerate(bodies):
        publisher.publish("", "ledger", body)
        if number == MESSAGES // 3:
            bank.wait_for("a transfer is open", WITHIN)
        if number == 2 * MESSAGES // 3:
            first.kill()
    publisher.confirm(timeout=WITHIN)
    equal([each.body for each in consumer.deliveries(MESSAGES, WITHIN)], bodies)
    consumer.call("tx.select")
    consumer.send("basic.ack", delivery_tag=MESSAGES, multiple=True)
    consumer.publish("", "ledger", b"closed")
    consumer.call("tx.commit", timeout=WITHIN)
    equal(consumer.deliveries(1, WITHIN)[0].body, b"closed")
    bank.wait_for("balances", 2 * WITHIN)
    require(f"balances {' '.join(map(str, BALANCES))} end" in bank.output(), bank.output())
    first.restart()
    wait_whole(nodes)


def test_a_ledger_stays_exact_through_a_kill_at_100_ms(t):
    exact_ledger(t, 0.1)


def test_a_ledger_stays_exact_through_a_kill_at_400_ms(t):
    exact_ledger(t, 0.4)


def bridged(t, kind, one_way=False, delay=0):
    home, middle, far = nodes = cluster(t, relayed=True, bridges=True, one_replica=".*")
    home.connect().channel().queue("plain", durable=True)
    declare(nodes, "replicated", home)
    for pair in itertools.combinations(nodes, 2):
        nodes.relays.delay(*pair, delay)

    def round_trips(size):
        with far.connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            for queue in ("plain", "replicated"):
                channel.publish("", queue, body := t.random.randbytes(size))
                channel.confirm(timeout=WITHIN)
                channel.consume(queue, no_ack=True)
                require(channel.deliveries(1, WITHIN)[0].body == body, f"the message of {queue} comes back")

    nodes.relays.cut(home, far, kind, one_way)
    reason = "the link from 'mq3' to 'mq1' is cut, and 'mq2' relays its traffic"
    poll("the cut is listed", lambda: reason in problems_of(far, "link_relayed"), WITHIN)
    round_trips(100 if delay else 9 << 20)  # That is more than the window of a tunnel.
    middle.kill()
    far.wait_down(home)
    middle.restart()
    wait_whole(nodes)
    round_trips(100)
    poll("the cut is listed again", lambda: problems_of(far, "link_relayed"), WITHIN)
    nodes.relays.mend()
    poll("the direct link is back", lambda: not problems_of(far, "link_relayed"), WITHIN)
    round_trips(100)


def test_a_third_node_relays_a_link_that_is_cut_one_way(t):
    bridged(t, "swallow", one_way=True)


def test_a_third_node_relays_a_link_that_resets(t):
    bridged(t, "reset")


def test_a_third_node_relays_at_500_ms(t):
    bridged(t, "swallow", delay=0.25)
