"""The shared secret of a cluster: which ones a node refuses, and how one is replaced node by node."""
import os
import pathlib

from cluster_harness import cluster, write_secret
from harness import equal, require


def replace_secret(t, group):
    """Restarts each node twice. The cluster must be whole after each restart."""
    new = write_secret(os.path.join(t.directory, "new"))
    for options in (["--cluster-previous-secret-file", group.secret_file], []):
        for node in group:
            node.terminate(60)
            node.binary, node.secret_file, node.options = t.suite.posthornd, new, options
            group.start()


def test_a_short_or_readable_secret_is_refused(t):
    node, = cluster(t, 1, start=False)
    file = pathlib.Path(node.secret_file)
    for text, mode, remedy in (("x", 0o600, "--cluster-previous-secret-file"), (os.urandom(32).hex(), 0o644, "chmod o-rw")):
        file.write_text(text, encoding="ascii")
        file.chmod(mode)
        equal(node.spawn().process.wait(60), 78)
        require(remedy in node.log(), node.log())
    file.chmod(0o440)
    node.start()


def test_the_secret_is_replaced_node_by_node(t):
    replace_secret(t, cluster(t, 3))


def test_a_weak_secret_is_replaced_during_the_upgrade(t, older):
    group = cluster(t, 3, start=False)
    pathlib.Path(group.secret_file).write_text("x\n", encoding="ascii")
    older.found(group)
    replace_secret(t, group)
