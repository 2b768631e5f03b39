"""The test of marked.py on three nodes, which have a cluster secret, and answer for each other."""
import pathlib

from cluster_harness import cluster
from harness import free_port, poll
from management import management_api
from marked import require_no_leak
from marked_site import PASSWORD, marked_site, settings_file
from marked_table import ADMINISTRATOR, MARK


def test_no_mark_is_where_it_does_not_belong(t):
    settings, metrics_port = settings_file(t), free_port()
    group = cluster(t, options=["--config", settings], start=False)
    pathlib.Path(group.secret_file).write_text(MARK["cluster-secret"], encoding="ascii")
    group[0].options += ["--metrics", f"127.0.0.1:{metrics_port}"]
    for node in group:
        node.spawn()
    for node in group:
        node.wait_ready()
    api = management_api(group[0], f"{ADMINISTRATOR}:{PASSWORD}")
    poll("all nodes vote", lambda: sum(each["running"] and each["votes"] for each in api.ask("GET", "cluster")["nodes"]) == 3, 60)
    require_no_leak(marked_site(t, group.nodes, settings, metrics_port))
