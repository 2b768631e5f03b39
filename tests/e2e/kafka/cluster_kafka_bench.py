"""Runs bench/topics.py with a few megabytes. Only a quiet machine can judge its timings."""
import os
import re
import subprocess
import sys

from client_languages import needed
from harness import equal, require, run_program
from kafka_stage import one_node
from subjects import ROOT


def load_program(t):
    needed("c++", "/usr/include/librdkafka/rdkafka.h")
    return t.suite.native("kafka_load", None, ROOT / "bench" / "kafka_load.cpp", "-O0", "-Wl,--no-as-needed", "-lrdkafka")


def test_the_benchmark_reports_cpu_time_beside_the_aims(t):
    """[kafka 27]"""
    report = "\n".join(run_program(sys.executable, "-B", ROOT / "bench" / "topics.py", "--posthornd", t.suite.posthornd, "--load", load_program(t),
                                   "--rounds", 1, "--mib", 6, "--retained", 1, "--missed", 1, env={**os.environ, "TMPDIR": t.directory}))
    costs = re.findall(r"(?m)^\| (\d) \|.* = ([\d.]+) ms \| (\d+) ms", report)
    equal([(nodes, aim) for nodes, cost, aim in costs if float(cost) > 0], [("1", "4"), ("1", "4"), ("3", "20")], report)
    equal(re.findall(r"(?m)^\| (\d+) MiB \| [\d.]+ s", report), ["1", "10"], report)
    commits = re.findall(r"(?m)^\| (\d) \|.* MiB/s \| ([\d.]+) \| \d+ \| [\d.]+ \| 0.8 \|", report)
    equal([nodes for nodes, per_second in commits if float(per_second) > 0], ["1", "3"], report)


def test_the_load_sends_full_batches_and_notices_a_wrong_record(t):
    """[kafka 27]"""
    s, load = one_node(t), load_program(t)
    topic = s.topic()
    run_program(load, "produce", s.bootstrap, topic, 1, 1024, 1024)
    largest = max(len(each.data) for each in s.batches(topic))
    require(250 << 10 < largest <= 256 << 10, f"the largest batch has {largest} bytes")
    s.produce(topic, [bytes(1024)])
    done = subprocess.run([load, "consume", s.bootstrap, topic, "1", "1025", "1024"], capture_output=True, text=True, check=False)
    require(done.returncode == 1 and "a record differs" in done.stderr, str(done))
