"""With --across, the node of a test is a cluster of two: clients talk to the *front*, and every queue lives on the *home*."""
import http.client
import json
import os
import subprocess
import tempfile
import time

import harness
from cluster_harness import FORMED_WITHIN, member, write_secret
from harness import equal, poll, require

# These tests, named by their beginnings, do not run across. A test is never here because it fails.
LEFT_OUT = {
    "they make clusters of their own": ["cluster_", "attempt_table.", "moving_services.", "support_bundle.", "erasing_commands.any_member"],
    "they start their nodes as a page of the manual says": ["manual.", "live_manual.", "dev_loop.", "python_package.the_quick_start"],
    "cluster_service_api.py repeats them on three nodes": ["service_api."],
    "they read the log, metrics and files of one process; cluster_run_search.py has three nodes": ["run_search."],
    "cluster_stored_states.py repeats them on three nodes": ["stored_states."],
    "cluster_watches.py runs tokens and watches on three nodes": ["token_table.", "token_users.", "token_limits.", "watches.", "server_sent_events."],
    "it reads the problems of one process": ["stack_traces."],
    "cluster_marked.py repeats them on three nodes": ["marked."],
    "they are about the survival of one process": ["user_exceptions."],
    "cluster_conservation.py plays their plans on three nodes": ["conservation."],
    "they list the awake actors of one process, or use its port for metrics": ["visible_names."],
    "they give one node a network of its own": ["remote_logins."],
    "they move one broker to another": ["migration."],
    "cluster_protocols.py repeats them on several nodes": ["protocol_management."],
    "they are about the listeners of one process": ["protocol_listeners."],
    "they are about the listeners, limits and metrics of one process": ["stomp_node.", "bench_protocols.", "worker_connections.", "worker_calls.", "overload."],
    "the cluster_amqp10 and cluster_zmtp modules run these protocols in clusters": ["amqp10_", "zmtp_"],
    "cluster_mqtt.py runs MQTT's scenarios on three nodes": ["mqtt_"],
    "Kafka's clients connect to each partition's leader, which the cluster_kafka modules test": ["kafka_", "downtime.", "erasing_commands.a_topic_"],
    "cluster_shovels.py runs links in clusters": ["link_"],
    "cluster_http_logins.py runs these logins on three nodes": ["http_logins."],
    "they are about the login back ends of one process": ["token_sessions.", "oauth_logins.", "ldap_logins."],
    "cluster_subscriptions.py runs subscriptions on three nodes": ["subscriptions.", "worker_rights."],
    "each node starts and supervises its own worker processes": ["supervised_processes."],
    "they use the metrics or a ZeroMQ port of one process": ["kept_messages.a_message_for_a_missing", "kept_messages.a_rejected_push"],
    "it counts the letters that wait in their queue, and in a cluster one may wait in an outbox": ["kept_dead_letters.without_room_"],
    "a node hears of the size of another's kept messages a moment later": ["kept_messages.a_full_queue_", "kept_messages.empty_messages_"],
    "it fills the disk of one node": ["atomic_commits.on_a_full_disk"],
    "they count the commits of one node": ["atomic_commits.a_move_costs", "atomic_commits.an_expired_"],
    "cluster_transactions.py repeats them on three nodes": ["atomic_commits.money_", "atomic_commits.a_refused_"],
    "they have no node": ["atomic_commits.the_audit_", "scheduler.", "python_package.the_wheel", "languages.the_web_front"],
    "they are about the settings, the start or the output of one process": [
        "settings.", "commands.", "operating.", "rabbitmq_tools.", "start.", "transport.mistakes_of_tls_settings", "problems.a_certificate_becomes"],
    "they are about the metrics, the traces or the tree of actors of one process, which are each node's own": [
        "monitoring.", "exported_metrics.", "opentelemetry_export.", "discards.",
        "following.a_trace_has_every_station", "following.a_trace_follows", "live.a_failure_is_seen"],
    "they are about the directory or the disk of one process": ["faults.", "disk.", "powercut.", "backup.", "stored.", "unread.", "saved_history.",
                                                              "many_queues.a_body", "keys.", "encrypted_messages.", "actor_encryption.", "full_disk_",
                                                              "erasing_commands.a_low_disk"],
    "nodes hear of each other's quotas a moment later, which cluster_quotas.py tests": ["quotas."],
    "they make the actors of one process throw; cluster_exceptions.py has those of several": ["exceptions."],
    "they make one process throw through a pipe, which two would share": ["connection_exceptions."],
    "a cluster replicates even a cache in memory, which cluster_exchanges.py tests": ["delayed.by_default_ids_"],
    "in a cluster these messages wait in an outbox, which cluster_outbox.py tests": ["delayed.due_messages_wait"],
    "their node is a part of an example's program": ["bank.", "examples.", "run_service.", "languages.each_calls_each_with_cpp_in_the_node"],
    "they are about the HTTP or TLS port of one process, whatever queues there are": ["http_clients.", "http_limits.", "every_route.", "tls.",
                                                                                      "applications.", "http_calls.", "send_rights."],
}
OWN_PORTS = ("--amqps", "--https", "--metrics")  # Only one process can listen there.


def reason_to_leave_out(name):
    return next((reason for reason, names in LEFT_OUT.items() if name.startswith(tuple(names))), None)


def own_problems(listed):
    """Leaves out the problem that every cluster of two has once it replicates anything."""
    return [each for each in listed if each["code"] != "one_replica"]


def without_own_ports(options):
    return [word for before, word in zip(["", *options], options) if word not in OWN_PORTS and before not in OWN_PORTS]


class pair(harness.node):
    """It stands for one node. Ports and process are the front's, the data directory is the home's, and both write one log."""

    front_options = ("--cluster-keeps-queues", "false")

    def __init__(self, binary, directory, **arguments):
        super().__init__(binary, directory, **arguments)
        secret = write_secret(directory)
        self.home = member(binary, directory, "home", secret)
        self.front = member(binary, os.path.join(directory, "front"), None, secret, amqp_host=self.amqp_host)
        self.front.listed = [self.home.address, self.front.address]  # The home has no list, so it is always the founder.
        self.front.log_path, self.all = self.log_path, [self.front, self.home]

    def spawn(self):
        self.home.stop()  # It still runs if the front has ended by itself.
        self.front.port, self.front.http_port, self.home.data_dir = self.port, self.http_port, self.data_dir
        self.front.ports = self.ports
        self.front.options, self.home.options = [*self.options, *self.front_options], without_own_ports(self.options)
        for each in (self.home, self.front):
            each.binary, each.environment, each.command_prefix = self.binary, self.environment, self.command_prefix
            each.spawn()
        self.process, self.started_at = self.front.process, self.home.started_at
        return self

    def start(self, timeout=FORMED_WITHIN):
        self.spawn()
        self.home.wait_ready(timeout)
        self.front.wait_ready(timeout)
        poll("the front reaches the home", lambda: all(each["running"] and each["votes"] for each in self.members()), timeout, 0.005)
        return time.monotonic() - self.started_at

    def members(self):
        """The nodes as the front knows them; none if the test has locked the guest out."""
        try:
            return self.front.api("GET", "cluster")["nodes"]
        except AssertionError as refusal:
            require("got 401" in str(refusal) or "got 403" in str(refusal), str(refusal))
            return []

    def check(self):
        if self.process is None or self.front.exited():
            return
        require(not self.home.exited(), f"the home has ended with {self.home.process.returncode}")
        try:
            equal(sum(each["queues"] for each in self.members() if each["name"] != "home"), 0, "queues on the front")
        except (OSError, http.client.HTTPException) as error:
            raise AssertionError(f"the front does not answer after the test: {error!r}") from None

    def exited(self):
        return self.front.exited() or self.home.exited()

    def send_kill(self):
        # The home stands still first, so that neither node acts on the other's end.
        self.home.freeze()
        self.front.process.kill()
        self.home.process.kill()

    def kill(self):
        super().kill()
        self.home.process.wait()

    def terminate(self, timeout=10.0):
        (front_code, front_took), (home_code, home_took) = self.front.terminate(timeout), self.home.terminate(timeout)
        return front_code or home_code, max(front_took, home_took)

    def stop(self):
        self.front.stop()
        self.home.stop()

    def rss_anon(self):
        return max(self.front.rss_anon(), self.home.rss_anon())

    def log_tail(self, lines=25):
        return super().log_tail(2 * lines)


def prove(posthornd, kind=pair):
    """Shows, without believing what nodes say, that queues are the home's: they stand still with it, and its store has them."""
    with tempfile.TemporaryDirectory(prefix="posthorn-across-") as directory:
        node = kind(posthornd, directory, options=["--cluster-down-after", "30s"])
        try:
            node.start()
            _publish_to_a_frozen_home(node)
            equal(node.terminate()[0], 0, "exit code")
            stored = [json.loads(subprocess.run([os.path.join(os.path.dirname(posthornd), "posthorn"), "--json", "verify", each.data_dir],
                                                capture_output=True, check=True).stdout)["messages"] for each in (node.front, node.home)]
            equal(stored, [0, 3], "messages in the stores of front and home")
        except Exception as error:
            raise AssertionError(f"{error}\n{node.log_tail()}") from error
        finally:
            node.stop()


def _publish_to_a_frozen_home(node):
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        queues = [channel.queue(kind, durable=True, arguments={"x-queue-type": kind}).queue for kind in ("classic", "quorum", "stream")]
        queues += [channel.queue("", exclusive=True).queue, channel.queue("passing").queue]
        node.home.freeze()
        for queue in queues:
            channel.publish("", queue, b"x", delivery_mode=2)
        try:
            raise AssertionError(f"a queue has answered while the home stood still: {channel.wait('basic.ack', timeout=1)}")
        except TimeoutError:
            node.home.thaw()
        channel.confirm()
