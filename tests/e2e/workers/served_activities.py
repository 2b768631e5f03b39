"""An activity in a TypeScript worker, on a real node: docs/services/activities.md."""
from harness import equal, poll
from service_api import command, contains, request
from typescript_sdk import worker

WITHIN = 60
MAILER = """
import { activity, serve } from 'posthorn';
const mail = activity('mail', (_, { to }) => {
  console.log(`mail to ${to}`);
  if (to === 'poison') process.kill(process.pid, 'SIGKILL');
  return to;
}, { attempts: 1 });
await serve('mailer', [mail], { release: '1' });
"""


def send(node, to, wait="?wait=0"):
    return request(node.http_port, "/actors/mail/0/call" + wait, {"to": to})


def wait_for_backlog(node, count):
    def backlog():
        lines = node.http_get("/metrics", WITHIN)[1].splitlines()
        return sum(int(line.split()[-1]) for line in lines if line.startswith("posthorn_worker_backlog{"))
    poll(f"{count} calls wait for a worker", lambda: backlog() == count, WITHIN)


def test_waiting_calls_can_be_parked_and_outlive_their_service(t):
    node = t.node()
    first = worker(t, node, MAILER)
    equal(send(node, "anna", wait=""), (200, "anna"))
    first.terminate()
    poll("the worker has gone", lambda: "mailer" not in command(t, node, "workers"), WITHIN)
    equal(send(node, "parked")[0], 202)
    wait_for_backlog(node, 1)
    request(node.http_port, "/api/actors/park", {"names": ["mail/0"]})
    wait_for_backlog(node, 0)
    equal(send(node, "kept")[0], 202)
    wait_for_backlog(node, 1)
    command(t, node, "services", "delete", "mailer")
    wait_for_backlog(node, 0)
    equal(send(node, "refused")[0], 404)
    equal(worker(t, node, MAILER).wait_for("mail to kept").output().count("mail to"), 1)


def test_a_call_that_kills_its_workers_is_dead_lettered(t):
    node = t.node()
    current = worker(t, node, MAILER)
    equal(send(node, "poison")[0], 202)

    def is_dead_lettered():
        if current.exited():
            current.start()
        return request(node.http_port, "/api/queues/%2F/mail.dead")[1].get("messages") == 1
    poll("the call is dead-lettered", is_dead_lettered, WITHIN)
    contains(node.http_get("/metrics", WITHIN)[1], 'posthorn_worker_poison_messages_total{service="mailer"} 1')
    worker(t, node, MAILER)
    equal(send(node, "anna", wait=""), (200, "anna"))
