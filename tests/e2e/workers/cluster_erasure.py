"""What forgetting erases in a cluster: docs/services/actor-features.md#forgetting."""
import pathlib
from typing import Any

from applications import WITHIN
from cluster_harness import cluster
from erasure import SERVICE, check_erasure, check_forgetting, files_with_secret, names, start_tree
from harness import equal, poll, require
from replicas import wait_whole
from typescript_sdk import worker


def test_forgetting_erases_replies_and_dead_letters(t: Any) -> None:
    mq1, mq2, mq3 = cluster(t)
    worker(t, [mq2, mq3], SERVICE)
    check_forgetting(t, mq2, mq1)


def test_any_member_erases_and_a_failover_brings_nothing_back(t: Any) -> None:
    mq1, mq2, mq3 = group = cluster(t)
    worker(t, [mq2, mq3], SERVICE)
    start_tree(mq2, "t1")
    check_erasure(t, mq2, mq1)
    mq1.kill()
    poll("the erasure succeeds", lambda: mq3.posthorn("actors", "forget", "tree/", "--prefix", "--all-traces", "--yes").returncode == 0, WITHIN, 0.5)
    mq1.start()
    group.wait_formed()
    poll("no run is listed", lambda: not names(mq3, "tree", "branch", "leaf"), WITHIN)
    mq2.terminate()
    found = files_with_secret(mq2.data_dir)
    t.note(f"before the compaction: {found}")
    equal(t.posthorn("compact", mq2.data_dir).returncode, 0)
    found = files_with_secret(mq2.data_dir)
    t.note(f"after the compaction: {found}")
    require(all(pathlib.Path(each).match("cluster/log-*") or each == "recent.log" for each in found), found)
    mq2.wipe()
    mq2.start()
    wait_whole(group)
    equal(files_with_secret(mq2.data_dir), [], "after an empty start")
