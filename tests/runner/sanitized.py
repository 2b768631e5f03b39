"""The share of the end-to-end tests that runs against nodes under AddressSanitizer.

It has each protocol, the API, durable actors, restarts and failovers. Such a node is about ten times as slow, so tests of load and of
memory are not in it. Neither are tests that preload a library, which the sanitizer does not allow.
"""
ONLY = ("sanitizer_reports.",)  # These run in no other mode.
PREFIXES = (
    *ONLY,
    "behaviours_consuming.", "behaviours_publishing.", "closes.", "deliveries.", "exchange_types.", "lifecycle.", "lingering_close.",
    "amqp10_connections.", "amqp10_messages.", "amqp10_transactions.", "amqp10_subscriptions.",
    "mqtt_connections.", "mqtt_delivery.", "mqtt_retained.", "mqtt_sessions.", "mqtt_wills.", "stomp_behaviours.", "zmtp_node.",
    "worker_connections.", "worker_calls.", "cluster_worker_relay.a_task_waits",
    "token_table.expired_", "token_users.a_holder_", "token_limits.open_", "watches.a_watched_", "server_sent_events.the_streams", "server_sent_events.a_client_",
    "kafka_admin.", "kafka_feeds.", "kafka_gateway.", "kafka_groups.", "link_shovels.", "link_federation.",
    "applications.", "http_calls.", "management.", "repair.", "definitions.", "observing.", "following.", "backup.", "keys.",
    "connection_exceptions.", "exceptions.a_", "stored.a_node_finds_stored", "stored.stored_",
    "cluster_claims.holders_", "cluster_claims.a_session_that_ends", "cluster_groups.figures_", "cluster_groups.nodes_leave",
    "cluster_three.a_transaction", "cluster_three.direct_replies", "cluster_schema.a_node_that_was_down",
    "cluster_outages.the_home_is_killed", "cluster_stomp.", "cluster_kafka_log.a_new_leader",
    "cluster_amqp10_subscriptions.", "cluster_mqtt.sessions_and_retained", "cluster_turns.leases_are", "cluster_turns.reminders_histories",
    "cluster_workflows.a_later_reply", "cluster_workflows.sigterm_", "cluster_forgetting.any_node", "cluster_applications.every_node")


def belongs(name: str, is_sanitized: bool) -> bool:
    """Whether the job runs with such nodes, or with normal ones."""
    return name.startswith(PREFIXES) if is_sanitized else not name.rpartition(":")[2].startswith(ONLY)
