"""A C++ service moves between a standalone node's program and a worker: docs/services/cpp.md#moving-a-service."""
import json

from cluster_harness import cluster
from cpp_worker import cpp_worker
from harness import equal, poll, require
from services import register, require_refused, standalone
from stored import capnp_content as diaries
from turn_ledger import ledger_node
from worker_client import actor, body, caller, connection, manifest, worker
from worker_rights import add_user

WITHIN = 60
NOTE = "0x8000000000000001"


def ledger_worker(t, nodes, service):
    return cpp_worker(t, nodes, "serve", service, program=ledger_node(t)).serving()


def restart_as(node, program):
    equal(node.terminate(WITHIN)[0], 0)
    node.binary = program
    node.start(WITHIN)


def delete_service(node, name):
    poll("the service is deleted", lambda: node.posthorn("services", "delete", name).returncode == 0, WITHIN)


def with_diaries(t, program):
    node = cluster(t, 1, start=False)[0]
    node.is_clustered, node.binary, node.environment = False, program, {"LEDGER_DIARIES": "1"}
    node.start()
    return node


def description_of(node):
    kinds = [{key: each.get(key) for key in ("name", "messages", "indexes", "input", "signals")} for each in node.api("GET", "actors/kinds")]
    return kinds, diaries.http(node, "actors/openapi.json")


def test_a_service_moves_into_a_worker_and_back(t, older=None):
    """With `older`, that release writes the store."""
    node = with_diaries(t, older.ledger_node() if older else ledger_node(t))
    diaries.write(node, "a")

    restart_as(node, t.suite.posthornd)
    served = ledger_worker(t, node, "diaries")
    diaries.check_stored(node, "a")
    diaries.check(node, "a")
    require("tomorrow" in [each["name"] for each in node.api("GET", "actors/inside?name=diary/a")["reminders"]], "the reminder is kept")
    diaries.write(node, "b")
    in_worker = description_of(node)
    equal(served.terminate(), 0)
    client = caller(t, node)
    for name in ("chronicle/c", "review/c"):
        client.tell(name, "Words", {"text": "waited"})

    restart_as(node, ledger_node(t))
    diaries.check(node, "b")
    equal(description_of(node), in_worker)
    delete_service(node, "diaries")
    client = caller(t, node)
    client.tell("review/c", "Effect")
    equal([client.request("chronicle/c", "Show"), client.request("review/c", "Words", {"text": "waited"})], [{"text": "waited"}] * 2)
    equal([each for each in node.api("GET", "problems") if each["code"] in ("unable", "unknown_type", "workflow_stopped")], [])


def test_a_definitions_file_carries_the_schemas(t):
    node, other = with_diaries(t, ledger_node(t)), standalone(t)
    ledger_worker(t, node, "diaries")
    diaries.write(node, "a")
    equal(node.api("GET", "workers")[0]["tasks_ended"], 0, "the program runs its kinds itself")
    other.api("POST", "definitions", {"posthorn_services": node.api("GET", "definitions")["posthorn_services"]}, 204)
    equal(description_of(other), description_of(node))
    shown = [line.split()[:2] for line in other.posthorn("services", "show", "diaries").stdout.splitlines()]
    require(["echo", "activity"] in shown, shown)


def notes(service, field, release="1", **kind):
    """All services have the same id for their one struct."""
    described = {"name": service, "type": "workflow", "format": "capnp", "messages": {"Note": {"id": NOTE, "replyId": NOTE}}, **kind}
    return manifest(service, described, release=release, schemas={NOTE: {"name": "Note", "dataWords": 1, "fields": [{"name": field, "type": "Int32"}]}})


def test_each_service_has_the_schemas_of_its_current_release(t):
    node = standalone(t)
    client = caller(t, node)

    def inputs():
        return [client.request(f"{name}/1", "posthorn.steps")["input"]["body"] for name in ("one", "two")]
    for service, field in ("one", "a"), ("two", "b"):
        served = worker(t, node, notes(service, field))
        client.tell(f"{service}/1", "Note", {field: 5})
        served.result(served.expect("task"), verdict="done", entries=[])
    equal(inputs(), [{"a": 5}, {"b": 5}])
    register(t, node, notes("two", "c", "2"))
    equal(inputs(), [{"a": 5}, {"c": 5}])
    refusal = node.api("POST", "actors/send", {"name": "two/2", "type": "Note", "body": {"b": 1}}, 400)
    require("only c" in refusal["reason"], refusal)
    equal(node.posthorn("services", "use", "two", "1").returncode, 0)
    node.restart()
    client = caller(t, node)
    equal(inputs(), [{"a": 5}, {"b": 5}])


def test_a_kind_keeps_its_type_format_and_shard_key(t):
    node = with_diaries(t, ledger_node(t))
    require_refused(t, node, notes("diary", "a"), "is an actor in the node's program, and a workflow in workers")
    require_refused(t, node, notes("review", "a", options={"shardBy": "."}), "is sharded by the whole id")
    require_refused(t, node, {**notes("note", "a"), "schemas": {}}, "no schema of the struct " + NOTE)
    register(t, node, notes("note", "a", type="actor", state=NOTE))
    in_json = manifest("note", actor("note", "add"), release="2")
    require_refused(t, node, in_json, "is stored in Cap'n Proto")
    delete_service(node, "note")
    require_refused(t, node, in_json, "another format")


def test_schemas_that_would_inflate_the_openapi_document_are_refused(t):
    served, enum = notes("note", "a"), "0x8000000000000002"
    served["schemas"][enum] = {"name": "Many", "values": [f"v{number}" for number in range(30_000)]}
    served["schemas"][NOTE]["fields"] = [{"name": f"f{number}", "type": enum} for number in range(500)]
    require_refused(t, standalone(t), served, "OpenAPI")


def test_a_queue_for_calls_or_dead_letters_needs_permission(t):
    node = standalone(t)
    add_user(node, "mailer", r"^(amq\.default|mail/)$")
    by_queue = notes("mail", "a", type="activity", options={"workerQueue": True})
    for served, words in ((by_queue, "write access to queue 'mail'"),
                          (notes("mail", "a", options={"deadLetterExchange": "", "deadLetterKey": "stock/1"}), "write access to 'stock/1'")):
        answer = connection(t, node).hello(manifest=body(served), user="mailer", password="secret")
        require(words in answer.get("text", ""), answer)
    register(t, node, by_queue)
    poll("the queue is declared", lambda: "mail" in [each["name"] for each in node.api("GET", "queues")], WITHIN)
    caller(t, node).tell("mail/0", "Note", {"a": 1})
    with node.connect() as amqp:
        channel = amqp.channel()
        channel.consume("mail", no_ack=True)
        equal(json.loads(channel.deliveries(1, WITHIN)[0].body), {"a": 1})
        channel.queue("taken", durable=True)
    require_refused(t, node, notes("taken", "a", type="activity", options={"workerQueue": True}), "other arguments")
