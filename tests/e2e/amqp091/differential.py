"""What RabbitMQ has answered, and what is answered here: tests/differential/ in the course of the other tests."""
import os
import shlex
import subprocess
import sys

from harness import require, skip
from subjects import ROOT

HERE = os.path.join(ROOT, "tests", "differential")
SEQUENCES_MIN = 2000


def run(t, node, *arguments, program="run.py", timeout=600):
    done = subprocess.run([sys.executable, os.path.join(HERE, program), *arguments, "--port", str(node.port)],
                          capture_output=True, text=True, timeout=timeout, check=False, env=operator_environment(node))
    lines = done.stdout.splitlines()
    require(done.returncode == 0, f"{program} {' '.join(arguments)} ended with {done.returncode}:\n" +
            "\n".join(lines[-60:]) + done.stderr[-4000:])
    t.note(lines[-1])
    return lines


def operator_environment(node):
    return {**os.environ, "POSTHORN_URL": f"http://127.0.0.1:{node.http_port}", "PYTHONDONTWRITEBYTECODE": "1"}


def own_node(t):
    if t.suite.peer:
        raise skip("its answers are what is compared with")
    return t.node(options=["--amqp-global-qos", "consumer"])  # as it was where the answers come from


def test_random_sequences_are_answered_as_by_rabbitmq(t):
    node = own_node(t)
    lines = run(t, node, "check", *([] if node.home is node else ["--replicated"]), *(["--sequences", "250"] if t.is_short else []))
    require(int(lines[-1].split()[0]) >= (200 if t.is_short else SEQUENCES_MIN), f"too few sequences were compared: {lines[-1]}")


def test_random_sequences_with_policies_are_answered_as_by_rabbitmq(t):
    node = own_node(t)
    if "policies" not in subprocess.run([t.suite.posthorn, "--help"], capture_output=True, text=True, check=False).stdout:
        raise skip("posthorn has no command `policies`")
    ctl = " ".join(map(shlex.quote, (sys.executable, os.path.join(HERE, "ctl.py"), t.suite.posthorn)))
    lines = run(t, node, "check", "--policies", "--ctl", ctl + " {}", *(["--sequences", "40"] if t.is_short else []))
    require(int(lines[-1].split()[0]) >= (40 if t.is_short else 200), f"too few sequences were compared: {lines[-1]}")


def test_the_comparison_can_fail(t):
    run(t, own_node(t), "selftest", "--sequences", "60")  # run.py alone takes 300, for three minutes


def management(t, program, *arguments):
    """One of the programs in tests/differential/management, on a node that nobody has used; returns the number before its last line."""
    node = own_node(t)
    if t.suite.options.replicated and program != "round_trip.py":
        raise skip("the recording is that of a node alone, and only its differences to a pair are listed")
    across = ["--across"] if t.suite.options.across and program != "round_trip.py" else []
    lines = run(t, node, *arguments, *across, "--http", str(node.http_port), program="management/" + program)
    return int(lines[-1].split()[0])


def test_the_management_api_answers_as_rabbitmq(t):
    require(management(t, "api.py", "check") >= 600, "too few requests were compared")


def test_definitions_of_rabbitmq_come_back_as_they_were(t):
    require(management(t, "round_trip.py", "check") >= 150, "too few entries were compared")


def test_the_command_line_ends_and_prints_as_rabbitmqs(t):
    tools = os.path.join(t.suite.prefix, "lib/posthorn/rabbitmq")
    require(management(t, "tools.py", "check", tools) >= 140, "too few commands were compared")


def test_debians_rabbitmqadmin_prints_what_it_prints_against_rabbitmq(t):
    """The program is taken out of its package, which would bring Erlang and start a broker if it were installed."""
    unpack = "apt-get download rabbitmq-server && dpkg -x rabbitmq-server_*.deb ."
    admin = os.path.join(t.directory, "usr/bin/rabbitmqadmin")
    subprocess.run(unpack, shell=True, cwd=t.directory, capture_output=True, timeout=300, check=False)
    if not os.path.exists(admin):
        raise skip("apt has no package rabbitmq-server with rabbitmqadmin in it")
    tools = os.path.join(t.suite.prefix, "lib/posthorn/rabbitmq")
    require(management(t, "tools.py", "check", tools, "--admin", admin) >= 140, "too few commands were compared")


def test_the_comparisons_of_management_answers_can_fail(t):
    own_node(t)
    for program in ("api.py", "round_trip.py", "tools.py"):
        done = subprocess.run([sys.executable, os.path.join(HERE, "management", program), "selftest"], capture_output=True, text=True,
                              timeout=300, check=False)
        require(done.returncode == 0, done.stdout + done.stderr)
