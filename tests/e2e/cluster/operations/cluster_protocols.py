"""An operator manages the AMQP 1.0, MQTT, STOMP and ZeroMQ clients of one node through another."""
from amqp10_operator import lists_sessions_and_closes
from cluster_harness import cluster
from harness import equal
from protocol_management import guards_internal_actors, lists_and_closes_clients, moves_messages_to_subscribers
from zmtp_operator import JOBS, lists_sockets_and_closes


def test_listeners_clients_and_actors_of_other_nodes(t):
    group = cluster(t, 3, listeners=["mqtt"])
    serving, asked, _ = group
    equal({each["node"]: each["port"] for each in asked.api("GET", "overview")["listeners"] if each["protocol"] == "mqtt"},
          {each.name: each.ports["mqtt"] for each in group})
    lists_and_closes_clients(t, serving, asked)
    moves_messages_to_subscribers(t, serving, asked)
    guards_internal_actors(t, serving, asked)


def test_sessions_and_sockets_of_other_nodes(t):
    serving, asked = cluster(t, 2, options=["--zmtp", JOBS])
    lists_sessions_and_closes(t, serving, asked)
    lists_sockets_and_closes(t, serving, asked)
