"""The certificates of the links between nodes: their expiry is reported, and SIGHUP reads them again."""
import shutil
import signal
import time

from cluster_commands import logs
from cluster_harness import cluster
from cluster_standby import metric
from harness import equal, poll, require
from transport import authority

EXPIRY = 'posthorn_certificate_expiry_timestamp_seconds{listener="cluster"}'
CHECK = "health/checks/certificate-expiration/1/weeks"


class lasting_authority(authority):
    """Its own certificate is valid for 100 days."""

    def __init__(self, directory, name):
        super().__init__(directory, name)
        self.openssl("req", "-x509", "-key", self.key, "-days", "100", "-out", self.certificate, "-subj", f"/CN={name}")


def install(node, root, days):
    """Writes the node's three files, and returns the options that name them."""
    options = []
    for flag, source in zip(("certificate", "key", "ca"), (*root.issue(node.name, days=days), root.certificate)):
        options += [f"--cluster-{flag}", shutil.copy(source, f"{node.directory}/{flag}.pem")]
    return options


def days_left(node):
    return round((metric(node, EXPIRY) - time.time()) / 86400)


def own_problems(node):
    return [each for each in node.api("GET", "problems") if each["code"] == "certificate" and "node" not in each]


def test_cluster_certificates_are_reported_and_read_again(t):
    mq1, mq2, mq3 = group = cluster(t, 3, start=False)
    old, new = lasting_authority(t.directory, "old"), lasting_authority(t.directory, "new")
    for node in group:
        node.secret_file, node.options = None, install(node, old, 3)
    group.start()
    logs(mq1, "or its issuer expires in 2 days")
    problem, = own_problems(mq1)
    require(problem["path"] == "cluster" and "cluster.certificate" in problem["remedy"], str(problem))
    mq1.api("GET", CHECK, status=503)
    equal(days_left(mq1), 3)

    with open(f"{mq1.directory}/key.pem", "w", encoding="ascii") as key:
        key.write("broken")
    mq1.process.send_signal(signal.SIGHUP)
    logs(mq1, "keeping the current cluster certificate")
    mq3.restart()
    group.wait_formed()

    # The third node comes back with another authority, so it is admitted only if the others have read their files.
    for node in group:
        install(node, new, 200)
    for node in (mq1, mq2):
        node.process.send_signal(signal.SIGHUP)
        poll("the issuer expires first", lambda node=node: days_left(node) == 100)
    mq3.restart()
    group.wait_formed()
    equal(own_problems(mq1), [])
    mq1.api("GET", CHECK)


def test_only_a_certificate_with_the_name_of_a_node_joins(t):
    mq1, mq2 = group = cluster(t, 2, start=False)
    root = lasting_authority(t.directory, "company")

    def certified(node, name, admitted):
        certificate, key = root.issue(node.name, names=f"DNS:{name}", days=60)
        node.secret_file = None
        node.options = ["--cluster-certificate", certificate, "--cluster-key", key, "--cluster-ca", root.certificate, "--cluster-certificate-names", admitted]
        return node

    unlisted = certified(mq1, "mq1.nodes.example", "none").spawn()
    equal(unlisted.process.wait(60), 78)
    require("--cluster-certificate-names" in unlisted.log(), unlisted.log())
    certified(mq1, "mq1.nodes.example", "*.nodes.example,witness.example")
    certified(mq2, "witness.example", "*.nodes.example,witness.example")
    group.start()
    for name in ("shop.example", "*.example"):
        other = certified(group.add(), name, f"{name},*.nodes.example").spawn()
        logs(mq1, f"its certificate /CN={other.name} has no node's name")
        logs(other, "it does not trust this node's certificate")
        other.kill()
    equal([each["name"] for each in mq1.api("GET", "cluster")["nodes"]], ["mq1", "mq2"])


def test_a_certificate_that_other_nodes_would_reject_is_not_reloaded(t):
    node, = group = cluster(t, 1, start=False)
    ours, theirs = lasting_authority(t.directory, "ours"), lasting_authority(t.directory, "theirs")
    node.secret_file, node.options = None, install(node, ours, 30)
    group.start()
    for count, (root, usage) in enumerate(((ours, "serverAuth"), (ours, "clientAuth"), (theirs, "serverAuth,clientAuth")), 1):
        files = root.issue(node.name, names=f"IP:127.0.0.1\nextendedKeyUsage={usage}", days=60)
        for name, source in zip(("certificate", "key"), files):
            shutil.copy(source, f"{node.directory}/{name}.pem")
        node.process.send_signal(signal.SIGHUP)
        poll("the node keeps its certificate",
             lambda count=count: node.log().count("keeping the current cluster certificate: other nodes would reject") == count)
        equal(days_left(node), 30)
    node.restart()
    equal(node.log().count("other nodes would reject"), 4, "a start only warns")
