"""Links between Posthorn and a real RabbitMQ. Where RabbitMQ runs the link, it also confirms what the scenarios expect."""
import link_federation
import link_shovels
from behaviours_stage import bodies
from harness import equal
from link_stage import eventually, numbers, posthorn_site, rabbitmq_site, rejecting
from link_traffic import CUTS, LOST, traffic


def play_all(t, module, is_run_by_posthorn):
    posthorn = posthorn_site(t)
    for play in (each.play for each in vars(module).values() if hasattr(each, "play")):
        sites = [posthorn.neighbour(), rabbitmq_site(t)]
        play(*(sites if is_run_by_posthorn else reversed(sites)))


def test_posthorn_runs_shovels(t):
    """[link 1]"""
    play_all(t, link_shovels, True)


def test_rabbitmq_runs_shovels(t):
    """[link 1]"""
    play_all(t, link_shovels, False)


def test_posthorn_federates_from_rabbitmq(t):
    """[link 1]"""
    play_all(t, link_federation, True)


def test_rabbitmq_federates_from_posthorn(t):
    """[link 1]"""
    play_all(t, link_federation, False)


def test_cuts_and_kills_lose_nothing(t):
    """[link 2]"""
    rabbit, posthorn = rabbitmq_site(t), posthorn_site(t)
    for source, destination, routes in ((posthorn, rabbit, ["pushed"]), (rabbitmq_site(t), posthorn.neighbour(), ["pulled", "exchange", "queue"])):
        load = traffic(t, [source], [destination], routes)
        for number in range(t.rounds(1)):
            load.flow(300)
            load.cut(*CUTS[number % len(CUTS)])
            load.flow(300)
            posthorn.restart()
        equal({route: found[LOST] for route, found in load.finish().items() if LOST in found}, {})


def test_a_shovel_waits_for_a_route_of_rabbitmq(t):
    """[link 12]"""
    there, here = rabbitmq_site(t), posthorn_site(t)
    here.declare("in", messages=numbers(12))
    here.shovel(dest_uri=there.uri(), dest_queue=None, dest_exchange="amq.fanout")
    here.wait_problem("s", "no route for exchange 'amq.fanout'")
    here.wait_stored("in", 12)
    there.declare("out")
    there.channel.bind("out", "amq.fanout")
    there.expect("out", numbers(12))
    here.wait_stored("in", 0)


def test_a_full_or_deleted_queue_of_rabbitmq_loses_nothing(t):
    """[link 7]"""
    there, here = rabbitmq_site(t), posthorn_site(t)
    there.declare("out", rejecting(5))
    here.declare("in", messages=numbers(12))
    here.shovel(dest_uri=there.uri(), dest_predeclared=True)
    here.wait_problem("s", "")
    here.wait_stored("in", 7)
    equal(sorted(bodies(there.take("out", 12)), key=int), numbers(12))
    eventually("problems", here.problems, {})
    there.channel.call("queue.delete", queue="out")
    here.publish("in", numbers(3))
    here.wait_problem("s", "out")
    there.declare("out")
    there.expect("out", numbers(3))
