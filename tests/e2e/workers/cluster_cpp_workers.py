"""C++ workers that crash, on three nodes: docs/services/cpp.md."""
import concurrent.futures
import json
import signal

from cluster_harness import cluster
from cluster_workflows import read_all
from cpp_worker import cpp_worker
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from worker_client import body, caller

COUNT, ACTORS, POISON, AT_ONCE = 10_000, 100, 5432, 200


def add_all(client, numbers):
    """Returns the replies that are errors, by their numbers."""
    errors = {}
    for first in range(0, len(numbers), AT_ONCE):
        calls = {number: client.start("request", to=f"tally/{number % ACTORS}", type="Add", within=0, key=str(number),
                                      body=body({"number": number, "crashes": number == POISON}))
                 for number in numbers[first:first + AT_ONCE]}
        replies = {number: client.reply(call, 2 * WITHIN) for number, call in calls.items()}
        errors.update({number: reply for number, reply in replies.items() if reply.get("type") != "Tally"})
    return errors


def test_a_segfault_on_one_message_among_10000_harms_no_other(t):
    group = cluster(t, 3)
    workers, deaths = [cpp_worker(t, each).serving() for each in group], []
    wait_whole(group)
    clients = [caller(t, each) for each in group]

    def restart_workers():
        for each in workers:
            if each.exited():
                deaths.append(each.process.returncode)
                each.start()

    with concurrent.futures.ThreadPoolExecutor() as threads:
        shares = [threads.submit(add_all, client, range(at, COUNT, 3)) for at, client in enumerate(clients)]
        poll("each message has a reply", lambda: restart_workers() or all(each.done() for each in shares), 4 * WITHIN)
    errors = {number: reply for each in shares for number, reply in each.result().items()}
    equal(list(errors), [POISON], str(errors)[:2000])
    require(b"poison_message" in errors[POISON]["body"], errors)
    poll("four workers have ended", lambda: restart_workers() or len(deaths) >= 4, WITHIN)
    equal(set(deaths), {-signal.SIGSEGV})

    for first in range(ACTORS):
        added = [number for number in range(first, COUNT, ACTORS) if number != POISON]
        equal(clients[0].request(f"tally/{first}", "Look"), {"count": len(added), "sum": sum(added)})
    problem = poll("the problem is listed", lambda: [one for each in group for one in each.api("GET", "problems")
                                                     if one["code"] == "poison_message"], WITHIN)[0]
    require(f"'tally/{POISON % ACTORS}' crashed its worker while it handled a message of type 'Add'" in json.dumps(problem), problem)
    equal([json.loads(each.body)["number"] for each in read_all(group[0], "tally.dead")], [POISON])
    require(not any(each.exited() for each in group), "no node has ended")
    t.note(f"the message ended {len(deaths)} workers")
