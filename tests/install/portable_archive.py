"""Tries the archive on a system on which nothing was installed. The clients run outside of that system.

usage: portable_archive.py ROOT PACKAGES     as root, in namespaces of its own; it changes ROOT
"""
import gzip
import os
import pathlib
import re
import subprocess
import sys
import urllib.request

from packages import BROKER, listens_on_loopback_only
from portable_root import USER, enter, home_with

HTTPS = "127.0.0.1:15671"


def download(path):
    request = urllib.request.Request(f"http://127.0.0.1:15672{path}", headers={"Accept-Encoding": "gzip"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
        return gzip.decompress(response.read()).decode()


def amqp(tool, *arguments):
    return subprocess.check_output([f"amqp-{tool}", *BROKER, *arguments], text=True, timeout=30)


def system_libraries(root, folder):
    """Returns the libraries other than glibc's that the programs load from outside of the folder."""
    glibc = set(map(os.path.basename, root.run("dpkg", "--listfiles", "libc6").split()))
    loaded = re.findall(r"(\S+) => (.*)", root.run("ldd", f"{folder}/bin/posthorn", f"{folder}/bin/posthornd"))
    return {name for name, path in loaded if name not in glibc and not path.startswith(folder)}


def test_only_glibc_is_needed(root, folder):
    assert not system_libraries(root, folder), system_libraries(root, folder)
    root.run("rm", f"{folder}/lib/posthorn/libz.so.1")
    assert system_libraries(root, folder) == {"libz.so.1"}, "the check misses a library of the system"


def test_the_dashboard():
    script = re.search(r'"(/assets/start-\w+\.js)"', download("/"))
    assert script and download(script[1]), "the dashboard is missing"


def test_the_ca_bundle_of_another_distribution(root, certificate):
    root.run("rm", "-rf", "/usr/lib/ssl", "/etc/ssl")
    command = ("posthorn", "--url", f"https://{HTTPS}", "queues", "list")
    rejected = root.run(*command, user=USER, check=False)
    assert rejected.returncode != 0 and "certificate" in rejected.stderr, rejected
    root.run("install", "-D", certificate, "/etc/pki/tls/certs/ca-bundle.crt")
    assert "greetings" in root.run(*command, user=USER)


def test_time_zones_come_from_the_system(root):
    def error_for(zone):
        return root.run("posthorn", "schedules", "set", "daily", "0 9 * * *", "--workflow", "bill", "--time-zone", zone,
                        user=USER, check=False).stderr

    # The node has no workflow, but it checks the zone first.
    root.run("rm", "-rf", "/usr/share/zoneinfo")
    assert "'bill'" in error_for("UTC")
    assert "install the package tzdata" in error_for("Europe/Berlin")
    subprocess.run(["cp", "--parents", "/usr/share/zoneinfo/Europe/Berlin", root.path], check=True)
    assert "'bill'" in error_for("Europe/Berlin")


def main(path, packages):
    root = enter(path)
    [archive] = pathlib.Path(packages).glob("posthorn-*-linux-*.tar.gz")
    with home_with(root, [archive], prefix="with spaces ") as home:
        root.run("tar", "-xf", f"{home}/{archive.name}", "-C", home, user=USER)
        folder = f"{home}/{archive.name.removesuffix('.tar.gz')}"
        root.run("ln", "-s", f"{folder}/bin/posthorn", f"{folder}/bin/posthornd", "/usr/bin")
        certificate, key = f"{home}/node.pem", f"{home}/node.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=node", "-addext", "subjectAltName=IP:127.0.0.1",
                        "-out", root.inner(certificate), "-keyout", root.inner(key)], capture_output=True, check=True)
        root.run("chown", USER, certificate, key)
        node = ["env", "-i", f"POSTHORN_TLS_CERTIFICATE={certificate}", f"POSTHORN_TLS_KEY={key}", f"POSTHORN_HTTP_TLS_LISTEN={HTTPS}",
                "posthornd", "--config", f"{folder}/etc/posthorn.toml", "--data-dir", f"{home}/data"]
        with root.node(node, USER):
            listens_on_loopback_only()
            amqp("declare-queue", "-d", "-q", "greetings")
            amqp("publish", "-r", "greetings", "-p", "-b", "hello")
            assert "greetings" in root.run(f"{folder}/lib/posthorn/rabbitmq/rabbitmqctl", "list_queues", user=USER)
            test_the_dashboard()
            test_the_ca_bundle_of_another_distribution(root, certificate)
            test_time_zones_come_from_the_system(root)
        with root.node(node, USER):
            assert amqp("get", "-q", "greetings") == "hello", "the message did not survive the restart"
        test_only_glibc_is_needed(root, folder)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2]) if len(sys.argv) == 3 else __doc__)
