"""Stores of every format that was ever released open whole. tests/stores/make.py says how they were made."""
import glob
import json
import os
import re
import subprocess
import sys
import tarfile

from cpp_worker import cpp_worker
from harness import equal, require, skip
from subjects import ROOT
from turn_ledger import ledger_node

RELEASED_FORMATS = {"5f52802": "5", "113004a": "10", "45b50b7f": "17", "33774bc7": "24", "4b591413": "25"}
STORES = os.path.join(ROOT, "tests", "stores")
sys.path.append(STORES)
import amqp10_content  # noqa: E402
import capnp_content  # noqa: E402
import cluster_content  # noqa: E402,F401  pylint: disable=unused-import
import content  # noqa: E402
import controls_content  # noqa: E402
import kafka_transactions_content  # noqa: E402
import links_content  # noqa: E402
import protocols_content  # noqa: E402
import sample_keys  # noqa: E402
import topics_content  # noqa: E402
import transactions_content  # noqa: E402
import upgraded_content  # noqa: E402
import workers_content  # noqa: E402


def each_store(t, kind="format", formats="*"):
    found = sorted(glob.glob(os.path.join(STORES, f"{kind}-{formats}.tar.gz")))
    require(found, "there are no stores")
    for path in found:
        name = os.path.basename(path).split(".")[0]
        directory = os.path.join(t.directory, name, "data")
        os.makedirs(directory)
        with tarfile.open(path) as packed:
            packed.extractall(directory)
        yield name, directory


def each_store_for_a_cluster(t):
    """A short run takes only the formats of the releases."""
    for formats in RELEASED_FORMATS.values() if t.is_short else ["*"]:
        yield from each_store(t, formats=formats)


def test_each_release_has_a_store_and_is_in_the_manual(_t):
    with open(os.path.join(ROOT, "CONTRIBUTING.md"), encoding="utf-8") as page:
        releases = re.findall(r"^\| ([\d.]+) \| `(\w+)` \| (\d+) \|$", page.read(), re.MULTILINE)
    equal({commit: number for _, commit, number in releases}, RELEASED_FORMATS)
    with open(os.path.join(ROOT, "docs", "operating", "upgrading.md"), encoding="utf-8") as page:
        listed = dict(re.findall(r"^\| ([\d.]+) \| (\d+) \|$", page.read(), re.MULTILINE))
    for version, _, number in releases:
        equal(listed.get(version), number, version)
    for number in RELEASED_FORMATS.values():
        require(os.path.exists(os.path.join(STORES, f"format-{number}.tar.gz")), f"format {number} has no store")


def test_the_current_format_has_a_store(t):
    node = t.node()
    node.terminate()
    number = json.loads(t.posthorn("--json", "verify", node.data_dir).stdout)["version"]
    require(os.path.exists(os.path.join(STORES, f"format-{number}.tar.gz")), f"format {number} has no store: run tests/stores/make.py")


def test_a_node_finds_all_that_older_ones_have_stored(t):
    for name, directory in each_store(t):
        verified = t.posthorn("--json", "verify", directory)
        equal(verified.returncode, 0, verified.stderr)
        counts = json.loads(verified.stdout)
        equal({name: counts[name] for name in content.VERIFIED}, content.VERIFIED, name)
        node = t.node(name)
        equal(node.data_dir, directory)
        content.check(lambda *arguments, n=node: t.posthorn("--url", f"http://127.0.0.1:{n.http_port}", *arguments), node)
        equal(node.terminate()[0], 0)


def test_a_node_finds_what_older_ones_had_in_their_log_when_they_were_killed(t):
    for name, _ in each_store(t, "killed"):
        node = t.node(name)
        content.check_log(node)
        equal(node.terminate()[0], 0)


def test_a_node_finds_stored_mqtt_and_stomp_messages(t):
    for name, directory in each_store(t, "protocols"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        node = t.node(name)
        protocols_content.check(lambda *arguments, n=node: t.posthorn("--url", f"http://127.0.0.1:{n.http_port}", *arguments), node)


def test_stored_links_go_on(t):
    for name, directory in each_store(t, "links"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        links_content.check(t.node(name))


def test_stored_amqp10_messages_keep_their_bytes_and_modifications(t):
    for name, directory in each_store(t, "amqp10"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        amqp10_content.check(t.node(name))


def test_a_stored_transaction_is_finished(t):
    for name, directory in each_store(t, "transactions"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        transactions_content.check(t.node(name))


def test_stored_kafka_transactions_keep_their_outcomes(t):
    for name, directory in each_store(t, "kafka_transactions"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        kafka_transactions_content.check(t, t.node(name, listeners=["kafka"]))


def test_stored_topics_go_on(t):
    for name, directory in each_store(t, "topics"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        topics_content.check(t.node(name, listeners=["kafka"]))


def test_stored_services_go_on_with_a_new_worker(t):
    for name, directory in each_store(t, "workers"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        workers_content.check(t, t.node(name))


def test_a_store_that_two_releases_have_used_opens_whole(t):
    for name, _ in each_store(t, "upgraded"):
        node = t.node(name)
        upgraded_content.check_messages(lambda *arguments, n=node: t.posthorn("--url", f"http://127.0.0.1:{n.http_port}", *arguments), node)
    for name, _ in each_store(t, "upgraded_workers"):
        upgraded_content.check_service(t, t.node(name))


def test_stored_updates_schedules_and_limits_go_on(t):
    for name, directory in each_store(t, "controls"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        controls_content.check(t, t.node(name))


def test_a_stored_cpp_service_is_readable_and_goes_on(t):
    for name, directory in each_store(t, "capnp"):
        verified = t.posthorn("verify", directory)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
        node = t.node(name)
        capnp_content.check_stored(node)
        capnp_content.retire_release(t, node)
        cpp_worker(t, node, "serve", "diaries", program=ledger_node(t)).serving()
        capnp_content.check(node)


def test_encrypted_stores_open_with_their_last_master_key(t):
    key = sample_keys.credential(t.directory, sample_keys.CURRENT)
    for name, directory in each_store(t, "encrypted"):
        verified = t.posthorn("--json", "verify", directory, "--key-file", os.path.join(t.directory, "posthorn.key"))
        require(verified.returncode == 0 and json.loads(verified.stdout)["decrypted"] > 0, verified.stdout + verified.stderr)
        node = t.node(name, environment=key)
        content.check(lambda *arguments, n=node: t.posthorn("--url", f"http://127.0.0.1:{n.http_port}", *arguments), node)
    for name, _ in each_store(t, "encrypted_topics"):
        topics_content.check(t.node(name, environment=key, listeners=["kafka"]), topics_content.SMALL_VALUES)


def test_durable_actors_go_on_from_what_older_programs_have_stored(t):
    if not t.suite.options.stored_actors:
        raise skip("no --stored-actors given")
    for name, directory in (*each_store(t), *each_store(t, "turns"), *each_store(t, "encrypted")):
        key = sample_keys.credential(t.directory, sample_keys.CURRENT) if name.startswith("encrypted") else {}
        done = subprocess.run([t.suite.options.stored_actors, "show", directory], capture_output=True, text=True,
                              timeout=60, env={**os.environ, **key}, check=False)
        equal((done.returncode, done.stdout), (0, content.ACTORS), f"{name}: {done.stderr}")


def test_stored_runs_replay_and_their_calls_keep_their_keys(t):
    continue_stored_runs(t)


def test_stored_runs_of_a_program_go_on_in_a_worker(t):
    continue_stored_runs(t, IN_WORKER="1")


def continue_stored_runs(t, **environment):
    if not t.suite.options.stored_actors:
        raise skip("no --stored-actors given")
    program = os.path.join(os.path.dirname(t.suite.options.stored_actors), "stored_runs")
    for name, directory in each_store(t, "runs"):
        done = subprocess.run([program, "go_on", directory], capture_output=True, text=True, timeout=60, env={**os.environ, **environment}, check=False)
        equal(done.stdout.splitlines(), ["run/auction slow close, with its key", "run/child charge", "run/compensating slow refund, with its key",
                                         "run/parent ship", "run/stopped refund", "3 completed", "1 failed", "1 cancelled"], f"{name}: {done.stderr}")
