"""A real Prometheus reads the metrics, and finds data for each panel of a Grafana board. Needs Debian's package prometheus.

POSTHORN_BOARDS=FILE:FILE names further boards, such as RabbitMQ's own, which grafana.com has as 10991.
"""
import glob
import importlib.util
import json
import os
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

from exported_metrics import SHOP, text_of
from harness import equal, free_port, poll, require, skip
from kafka_stage import stage
from management import door
from subjects import ROOT
from typescript_sdk import worker

DEPLOY = os.path.join(ROOT, "deploy", "monitoring")
CONFIGURATION = """
global: {{scrape_interval: 1s}}
scrape_configs:
  - job_name: posthorn
    static_configs: [{{targets: ["127.0.0.1:{port}"]}}]
  - job_name: objects
    metrics_path: /metrics/per-object
    basic_auth: {{username: guest, password: guest}}
    static_configs: [{{targets: ["127.0.0.1:{port}"]}}]
"""
# Grafana puts these in for the names in a query.
GIVEN = {"$__rate_interval": "4s", "$__range": "30s", "$__interval": "4s", "$instance": ".*", "$namespace": "",
         "$service": "shop", "$kind": "(order|stock)"}


def test_the_rules_for_alerts_are_valid(_t):
    if shutil.which("promtool") is None:
        raise skip("promtool is not there")
    for verb, file in (("check", "alerts.yaml"), ("test", "alerts_test.yaml")):
        done = subprocess.run(["promtool", verb, "rules", os.path.join(DEPLOY, file)], capture_output=True, text=True, check=False)
        equal(done.returncode, 0, done.stdout + done.stderr)


def test_each_alert_has_two_tests_and_a_remedy(_t):
    alerts = set(re.findall(r"- alert: Posthorn(\w+)", text_of("deploy/monitoring/alerts.yaml")))
    require(alerts, "there are alerts")
    for outcome in ("fires", "is quiet"):
        equal(set(re.findall(rf"- name: (\w+) {outcome}", text_of("deploy/monitoring/alerts_test.yaml"))), alerts, outcome)
    with_remedy = re.findall(r"^\| (.+) \| .+ \| .+ \|$", text_of("docs/operating/monitoring.md"), re.MULTILINE)
    equal(alerts - set(re.findall(r"\w+", " ".join(with_remedy))), set())


def test_open_metrics_have_the_same_series(t):
    if importlib.util.find_spec("prometheus_client") is None:
        raise skip("python3-prometheus-client is not there")
    strict, plain = (importlib.import_module("prometheus_client." + each) for each in ("openmetrics.parser", "parser"))
    port = free_port()
    node = t.node(options=["--metrics", f"127.0.0.1:{port}"])
    door(node).ask("PUT", "queues/%2F/a%22b%5C%C3%B6", {}, 201)

    def series(path, accepted, parser):
        asked = urllib.request.Request(f"http://127.0.0.1:{port}/metrics{path}",
                                       headers={"Accept": accepted, "Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
        with urllib.request.urlopen(asked, timeout=10) as answer:
            equal("openmetrics" in answer.headers["Content-Type"], parser is strict, accepted)
            samples = [one for family in parser.text_string_to_metric_families(answer.read().decode()) for one in family.samples]
        equal({one.timestamp for one in samples}, {None})
        return {(one.name, one.labels.get("queue")) for one in samples}

    for path, expected in (("", ("rabbitmq_queues_created_total", None)), ("/per-object", ("rabbitmq_queue_info", 'a"b\\ö')),
                           ("/detailed?family=queue_coarse_metrics", ("rabbitmq_detailed_queue_messages", 'a"b\\ö')),
                           ("/detailed?family=exchange_metrics", ("rabbitmq_detailed_exchange_messages_published_total", None)),
                           ("/detailed?family=node_coarse_metrics", ("rabbitmq_detailed_process_open_fds", None))):
        found = series(path, "application/openmetrics-text;version=1.0.0,text/plain;q=0.5", strict)
        require(expected in found, f"{path} lacks {expected}")
        equal(series(path, "application/openmetrics-text;q=0.1,text/plain", plain), found)


def queries_of(panels):
    for panel in panels:
        for target in panel.get("targets", []):
            if target.get("expr"):
                yield panel.get("title"), target["expr"]
        yield from queries_of(panel.get("panels", []))


def work_of_all_kinds(api, channel):
    """Moves all that is counted."""
    channel.publish("", "orders", b"x" * 200, delivery_mode=2)
    channel.publish("", "nowhere", b"1")
    channel.confirm()
    for queue in ("orders", "empty"):
        channel.call("basic.get", queue=queue, no_ack=True)
    api.ask("PUT", "queues/%2F/passing", {}, 201)
    api.ask("DELETE", "queues/%2F/passing", None, 204)


def test_each_panel_of_the_boards_has_data(t):
    if shutil.which("prometheus") is None:
        raise skip("prometheus is not there")
    metrics_port = free_port()
    node = t.node(options=["--metrics", f"127.0.0.1:{metrics_port}"], listeners=["kafka"])
    worker(t, node, SHOP)
    kafka = stage(t, [node])
    kafka.commit("billing", kafka.topic(), 0)
    api = door(node)
    port, file = free_port(), os.path.join(t.directory, "prometheus.yml")
    with open(file, "w", encoding="utf-8") as configuration:
        configuration.write(CONFIGURATION.format(port=metrics_port))

    def ask(query):
        address = f"http://127.0.0.1:{port}/api/v1/query?" + urllib.parse.urlencode({"query": query})
        with urllib.request.urlopen(address, timeout=10) as answer:
            return json.load(answer)["data"]["result"]

    boards = glob.glob(os.path.join(DEPLOY, "*.json")) + [b for b in os.environ.get("POSTHORN_BOARDS", "").split(":") if b]
    with open(os.path.join(t.directory, "prometheus.log"), "w", encoding="utf-8") as log, subprocess.Popen(
            ["prometheus", f"--config.file={file}", f"--storage.tsdb.path={t.directory}/tsdb", f"--web.listen-address=127.0.0.1:{port}"],
            stdout=log, stderr=log) as prometheus, node.connect() as connection:
        try:
            channel = connection.channel()
            channel.queue("orders")
            channel.queue("empty")
            channel.call("confirm.select")

            def has_looked():
                work_of_all_kinds(api, channel)
                try:
                    return int(ask("count_over_time(posthorn_up[1m])")[0]["value"][1]) >= 6
                except (OSError, IndexError):
                    return False

            poll("it has looked six times", has_looked, timeout=60)
            cluster = api.ask("GET", "cluster-name")["name"]
            without = []
            for board in boards:
                with open(board, encoding="utf-8") as text:
                    queries = list(queries_of(json.load(text)["panels"]))
                require(len(queries) > 5, board)
                for title, query in queries:
                    work_of_all_kinds(api, channel)
                    for name, value in {**GIVEN, "$rabbitmq_cluster": cluster}.items():
                        query = query.replace(name, value)
                    for each in {query.replace("$endpoint", endpoint) for endpoint in ("aggregated", "per-object")}:
                        if not ask(each):
                            without.append(f"{os.path.basename(board)}: {title}: {each}")
                t.note(f"{os.path.basename(board)}: {len(queries)} queries")
            require(not without, "\n".join(without))
            equal(len(ask("posthorn_queue_oldest_message_seconds{queue='orders'}")), 1)
        finally:
            prometheus.terminate()
