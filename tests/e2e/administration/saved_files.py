"""Files and bodies as editors and PowerShell save them, and commands as people guess them."""
import os
import pathlib
import ssl
import subprocess
import sys

from applications import call, count_of, refused, theatre
from examples import program
from harness import equal, require
from ports import free_port
from subjects import ROOT


def saved(t, name, text, encoding="utf-8"):
    path = pathlib.Path(t.directory, name)
    path.write_bytes(text.encode(encoding))
    return str(path)


def test_a_password_file_may_end_with_empty_lines_and_its_faults_are_named(t):
    node = t.node(options=["--default-user", "admin", "--default-password-file", saved(t, "first", "sécret\r\n\r\n")])

    def log_in(*content):
        return t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "--user", "admin", "--password-file", saved(t, "own", *content), "status")
    equal(log_in("sécret\n\n", "utf-16").returncode, 0)
    require("ends with a space" in log_in("sécret \n").stderr, "a trailing space is not named")
    require("not UTF-8" in log_in("sécret\n", "latin-1").stderr, "Latin-1 is not named")


def test_the_fields_of_a_message_may_come_from_a_saved_file(t):
    node, fields = theatre(t), '{"amount": 2, "details": [{"text": "é"}]}'

    def send(argument):
        return node.posthorn("actors", "send", "counter/a", "Add", argument)
    for encoding in ("utf-8-sig", "utf-16"):
        equal(call(node, "counter/a/Add", fields.encode(encoding)).body["details"][0]["text"], "é")
        equal(send("@" + saved(t, "fields", fields, encoding)).returncode, 0)
    subprocess.run([f"{t.suite.prefix}/bin/posthorn", "--url", f"http://127.0.0.1:{node.http_port}", "actors", "send", "counter/a", "Add", "-"],
                   input=fields.encode(), capture_output=True, check=True)
    refused(call(node, "counter/a/Add", fields.encode("latin-1")), 400, "UTF-8")
    for argument, cause in (("@" + saved(t, "old", fields, "latin-1"), "not UTF-8"), ("@missing", "missing"), ('{"amount": 2,}', "column")):
        require(cause in send(argument).stderr, f"the error for {argument} lacks {cause!r}")
    equal(count_of(node, "a"), 10)


def test_pem_files_may_be_in_utf_16(t):
    made = subprocess.run("openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=node -addext subjectAltName=IP:127.0.0.1".split(),
                          capture_output=True, text=True, check=True).stdout
    wide = saved(t, "wide.pem", made.replace("\n", "\r\n"), "utf-16")
    port = free_port()
    t.node(options=["--tls-certificate", wide, "--tls-key", wide, "--tls-ca", wide, "--tls-verify", "peer", "--amqps", f"127.0.0.1:{port}"])
    require(ssl.get_server_certificate(("127.0.0.1", port)) in made, "the node shows another certificate")


def test_queues_list_and_trash_are_commands(t):
    node = theatre(t)
    node.posthorn("queues", "declare", "orders")
    require("orders" in node.posthorn("queues", "list", "--vhost", "/").stdout, "the queue is not listed")
    node.posthorn("trash", "put", "orders")
    require("orders" in node.posthorn("trash", "list").stdout, "the queue is not in the trash")


def test_the_examples_answer_help(t):
    programs = [[program(t, *name.split("/"))] for name in ("bank", "booking", "chat", "cluster/console", "demo/demo_traffic", "orders",
                                                            "payments", "prices", "shop", "telemetry")]
    for command in programs + [[sys.executable, "-B", path] for path in ROOT.glob("examples/*/*.py")]:
        done = subprocess.run([*command, "--help"], cwd=t.directory, capture_output=True, text=True, timeout=30, check=False,
                              env={**os.environ, "PYTHONPATH": str(ROOT / "sdk/python/src")})
        require(done.returncode == 0 and done.stdout.strip(), f"{command}: {done.stderr}")
