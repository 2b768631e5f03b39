#!/usr/bin/env python3
"""Applies the changelog's upgrade steps to the examples of 0.5.0, compiles them against an installed library, and runs them.

usage: released_examples.py COMMIT PREFIX FLAG...    the flags are those of `pkg-config --cflags --libs posthorn`

The examples come from the git history. The command that changes them comes from CHANGELOG.md.
"""
import base64
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DEADLINE = 120  # seconds for one program
PYTHON_WITH_PIKA = "/usr/bin/python3"  # bootstrap.sh installs Debian's python3-pika
JOBS = 2
# Every example includes this header, so precompiling it cannot hide a missing include.
PRECOMPILED = "posthorn/turn.hpp"
# These mirror the changelog's steps by hand: add the header to a file that matches the pattern.
ADDED_INCLUDES = {
    "<posthorn/supervision.hpp>": r"(\.|->)(supervise|find_actor|offer|tree|system)\(|first_free_type_id",
    "<capnp/compat/json.h>": r"capnp::JsonCodec",
}


def run(*command, stdin="", timeout=DEADLINE):
    """Returns what the command prints. Raises AssertionError if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=timeout, check=False)
    assert done.returncode == 0, f"{' '.join(words)} exits with {done.returncode}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


def expect(pattern, output):
    assert re.search(pattern, output, re.MULTILINE), f"{pattern!r} is not in the output:\n{output[-4000:]}"


def apply_upgrade_steps() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    commands = [block for block in re.findall(r"```sh\n(.*?)```", changelog, re.DOTALL) if "/slim/" in block]
    assert len(commands) == 1, f"CHANGELOG.md has {len(commands)} sh blocks that change the slim includes, instead of one"
    run("sh", "-ec", "cd examples\n" + commands[0])
    for header, pattern in ADDED_INCLUDES.items():
        assert f"`{header}`" in changelog, f"CHANGELOG.md has no step that adds {header}"
        for source in Path("examples").rglob("*.[ch]pp"):
            text = source.read_text(encoding="utf-8")
            if re.search(pattern, text):
                source.write_text(text.replace("#include", f"#include {header}\n#include", 1), encoding="utf-8")


def compiler_and_libraries(flags: list[str]) -> tuple[list[str], list[str]]:
    # clang++ needs half the time of g++.
    compiler = [os.environ.get("CXX") or shutil.which("clang++") or "c++", "-std=c++20", "-O0", "-w", "-pthread", "-I."]
    if "clang" in run(compiler[0], "--version"):
        compiler.append("-fpch-instantiate-templates")
    libraries = [flag for flag in flags if flag.startswith(("-l", "-L", "-Wl,"))]
    return compiler + [flag for flag in flags if flag not in libraries], libraries


def check_that_the_steps_are_needed(compiler: list[str]) -> None:
    """If the unchanged examples compiled, for example against the headers of another installation, the test would prove nothing."""
    done = subprocess.run([*compiler, "-fsyntax-only", "examples/chat/chat.cpp"], capture_output=True, text=True, check=False)
    assert done.returncode != 0, "the chat compiles without the upgrade steps"
    expect(r"fatal error: '?posthorn/amqp\.hpp", done.stderr)


def build(compiler: list[str], libraries: list[str]) -> list[str]:
    """Compiles each examples/*/NAME.cpp into bin/NAME, and returns the names."""
    Path("precompiled.hpp").write_text(f"#include <{PRECOMPILED}>\n", encoding="utf-8")
    run(*compiler, "-x", "c++-header", "precompiled.hpp", "-o", "precompiled.hpp.gch", timeout=None)
    Path("bin").mkdir()

    def build_one(source: Path) -> str:
        run(*compiler, "-include", "precompiled.hpp", f"-I{source.parent}", source, *source.parent.glob("*.capnp.c++"),
            *libraries, "-o", f"bin/{source.stem}", timeout=None)
        return source.stem

    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        return sorted(pool.map(build_one, Path("examples").glob("*/*.cpp")))


@contextlib.contextmanager
def background(*command):
    """Starts a program. The result reads its output up to the first match of a pattern, and returns the match."""
    with subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as process:
        def read_until(pattern):
            lines = []
            for line in process.stdout:
                lines.append(line)
                if found := re.search(pattern, line):
                    return found
            raise AssertionError(f"{command[0]} ended before it printed {pattern!r}:\n{''.join(lines)}")

        deadline = threading.Timer(DEADLINE, process.kill)
        deadline.start()
        try:
            yield read_until
        finally:
            deadline.cancel()
            process.kill()


def free_addresses(count):
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


def secret_file():
    path = Path("secret")
    path.write_text(os.urandom(32).hex(), encoding="ascii")
    path.chmod(0o600)
    return path


def as_its_readme_says(name, *arguments):
    readme = Path("examples", name, "README.md").read_text(encoding="utf-8")
    expected = re.search(r"It prints[^`]*```\n(.*?)```", readme, re.DOTALL).group(1)
    output = run(f"bin/{name}", *arguments)
    assert output == expected, f"{name} prints\n{output}instead of\n{expected}"


def run_bank():
    expect(r"^sum \d+ sent (\d+) received \1$", run("bin/bank", "--data-dir", "bank", "--transfers", 50, "--check"))


def run_console():
    output = run("bin/console", "mq1", "console", secret_file(), 0, *free_addresses(1), stdin="add sink\nsend sink/a 1\nask sink/a\n")
    expect(r"^sent 0 received 1 misplaced 0$", output)


def run_steady_against_telemetry():
    with background("bin/telemetry", "telemetry", 0) as read_until:
        port = read_until(r"amqp://.*:(\d+)$").group(1)
        expect(r"^serial-0: 10 readings", run(PYTHON_WITH_PIKA, "examples/telemetry/send_readings.py", port))
        run("bin/steady", 20, f"127.0.0.1:{port}")


def run_teller_against_three_branches():
    addresses, secret = free_addresses(6), secret_file()
    cluster, amqp = addresses[:3], addresses[3:]
    with contextlib.ExitStack() as stack:
        branches = [stack.enter_context(background(
            "bin/bank", "--branch", name, "--data-dir", name, "--amqp-port", listener.split(":")[1], "--cluster", own,
            "--cluster-nodes", ",".join(cluster), "--cluster-secret-file", secret))
            for name, own, listener in zip(("north", "south", "west"), cluster, amqp)]
        for read_until in branches * 2:
            read_until("^has ")
        expect(r"^sum \d+ sent (\d+) received \1$", run("bin/teller", *amqp, "--accounts", 9, "--transfers", 20, "--check"))


def ask(address, method, path, body=None):
    headers = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(), "Content-Type": "application/json"}
    request = urllib.request.Request(f"http://{address}{path}", body and json.dumps(body).encode(), headers, method=method)
    with urllib.request.urlopen(request, timeout=DEADLINE) as response:
        return response.read().decode()


def run_booking():
    amqp, http = (address.split(":")[1] for address in free_addresses(2))
    with background("bin/booking", "booking", amqp, http) as read_until:
        read_until("^bookings are open")
        with background(PYTHON_WITH_PIKA, "examples/booking/pay.py", amqp):
            expect("^seat A7 is booked", run("node", "examples/booking/book.js", 1, "A7", 995, http))


def run_payments():
    kafka, http = free_addresses(2)
    with background("bin/payments", "payments", kafka.split(":")[1], http.split(":")[1]) as read_until:
        read_until("^accounts are open")
        ask(http, "PUT", "/api/exchanges/%2F/balances", {"type": "fanout", "durable": True})
        ask(http, "POST", "/actors/account/anna/Payment?wait=20", {"cents": 5})
        expect('"balance":"5"', ask(http, "GET", "/api/actors/state?name=account/anna"))


def run_stock() -> None:
    amqp, http = free_addresses(2)
    with background("bin/stock", "--data-dir", "stock", "--amqp", amqp, "--http", http) as read_until:
        read_until("is ready")
        ask(http, "POST", "/actors/stock/lamp/Add?wait=20", {"count": 5})
        expect('"count":5', ask(http, "GET", "/api/actors/state?name=stock/lamp"))


def run_traffic_against_the_demo() -> None:
    amqp, http = free_addresses(2)
    with background("bin/node", "--data-dir", "demo", "--amqp", amqp, "--http", http) as read_from_node:
        read_from_node("is ready")
        with background("bin/traffic", 20, amqp) as read_from_traffic:
            read_from_traffic("^ready$")
            expect('"show": ?"carmen"', ask(http, "POST", "/actors/booking/mine/Book?wait=20", {"show": "carmen", "cents": 4500}))


# Each key lists the programs that its function runs.
RUNS = {
    "bank": run_bank,
    "booking": run_booking,
    "chat": lambda: as_its_readme_says("chat", "--data", "chat"),
    "console": run_console,
    "node traffic": run_traffic_against_the_demo,
    "orders": lambda: expect("all accounted for$", run("bin/orders", "--data", "orders")),
    "payments": run_payments,
    "prices": lambda: run("bin/prices", "--data", "prices"),  # checks its own output
    "shop": lambda: as_its_readme_says("shop", "shop"),
    "steady telemetry": run_steady_against_telemetry,
    "stock": run_stock,
    "teller": run_teller_against_three_branches,
}


def main():
    release, prefix, *flags = sys.argv[1:]
    os.environ["LD_LIBRARY_PATH"] = str(next(Path(prefix).resolve().rglob("libposthorn.so")).parent)
    failures = []
    with tempfile.TemporaryDirectory(prefix="posthorn-examples.") as work:
        os.chdir(work)
        if subprocess.run(["git", "-C", ROOT, "archive", "-o", f"{work}/examples.tar", release, "examples"], check=False).returncode:
            sys.exit(f"the examples of {release} come from the git history: run this in a complete clone")
        run("tar", "xf", "examples.tar")
        for schema in Path("examples").glob("*/*.capnp"):
            run("capnp", "compile", "-oc++", schema)
        compiler, libraries = compiler_and_libraries(flags)
        check_that_the_steps_are_needed(compiler)
        apply_upgrade_steps()
        built = build(compiler, libraries)
        assert built == sorted(" ".join(RUNS).split()), f"not every example is both built and run: {built}"
        for name, run_example in RUNS.items():
            try:
                run_example()
            except (AssertionError, OSError, subprocess.SubprocessError) as failure:
                failures.append(f"{name}: {failure}")
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
