"""The checks of `sagas` on three nodes."""
from applications import add_user, theatre_nodes
from replicas import wait_whole
from sagas import SALES, check_cancelled_calls_leave_the_queue, check_failed_compensations_are_managed


def test_cancellations_and_failed_compensations_survive_a_kill_of_all_nodes(t):
    group = theatre_nodes(t, 3)
    for node in group:
        node.environment.update(SALES)
    group.start()
    add_user(group[1], "app", "^counter/")

    def kill_and_start():
        for each in group:
            each.kill()
        group.start()
        wait_whole(group)
    check_cancelled_calls_leave_the_queue(t, group[1], kill_and_start)
    check_failed_compensations_are_managed(t, group[1])
