"""An operator manages the MQTT and STOMP clients of one node through another."""
from cluster_harness import cluster
from harness import equal, poll
from protocol_listeners import accepts
from protocol_management import guards_internal_actors, lists_and_closes_clients, moves_messages_to_subscribers


def test_listeners_clients_and_actors_of_other_nodes(t):
    group = cluster(t, 3, listeners=["mqtt"])
    serving, asked, _ = group
    equal({each["node"]: each["port"] for each in asked.api("GET", "overview")["listeners"] if each["protocol"] == "mqtt"},
          {each.name: each.ports["mqtt"] for each in group})
    poll("the cluster accepts MQTT", lambda: accepts(serving.port, "mqtt"))
    lists_and_closes_clients(t, serving, asked)
    moves_messages_to_subscribers(t, serving, asked)
    guards_internal_actors(t, serving, asked)
