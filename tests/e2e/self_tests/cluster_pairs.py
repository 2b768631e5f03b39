"""The proofs with which runs of --across and --replicated begin hold, and can fail."""
import pairs
import trios
from harness import require


def test_the_queues_of_a_pair_are_on_its_home(t):
    pairs.prove(t.suite.posthornd)


def test_a_front_that_keeps_queues_is_found_out(t):
    class keeping(pairs.pair):
        front_options = ()

    try:
        pairs.prove(t.suite.posthornd, keeping)
    except AssertionError as found:
        require("while the home stood still" in str(found), str(found))
        return
    raise AssertionError("the proof holds for queues that are on the front")


def test_a_trio_with_one_replica_is_found_out(t):
    class lonely(trios.trio):
        other_options = pairs.pair.front_options

    try:
        trios.prove(t.suite.posthornd, lonely)
    except AssertionError as found:
        require(str(found).startswith("channel.close 404"), str(found))
        return
    raise AssertionError("the proof holds for queues that have one replica")
