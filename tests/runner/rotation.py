"""Tests of what surrounds the product. With --changed they run when their inputs changed, and otherwise take turns."""
import re
from collections.abc import Sequence
from typing import NamedTuple

TURNS = 4
# Every test stands on these, and bootstrap.sh installs the programs that the groups need.
INPUTS_OF_ALL = r"^tests/runner/.*\.py$|^tests/e2e/(harness|cluster_harness|amqp_raw|ports|subjects|one_test)\.py$|^bootstrap\.sh$"


class group(NamedTuple):
    turn: int
    tests: tuple[str, ...]  # Prefixes of names.
    inputs: str  # A regular expression that is searched in each changed path.


GROUPS = {
    "balancers": group(0, ("cluster_front.",), r"^deploy/front/|cluster_front|machines\.py|proxy_|listener|health"),
    "Kubernetes": group(1, ("cluster_kubernetes.",),
                        r"kubernetes|Containerfile|discovery|etcd|health|pods\.py|directories\.py|machines\.py|/config/"),
    "etcd and systemd": group(2, ("cluster_discovery.etcd_", "cluster_discovery.keys_that_were_put", "cluster_discovery.the_unit_of"),
                              r"discovery|etcd|\.service|^net/|directories\.py|machines\.py"),
    "clients in other languages": group(3, ("client_languages.", "cluster_several_addresses."),
                                        r"^gateway/amqp|tls|client_languages|several_addresses|interop/programs/|^examples/failover/"
                                        r"|^tests/suites/node/package"),
    "Celery and amqplib's examples": group(2, ("celery_workers", "amqplib_programs"), r"^gateway/amqp091/|^tests/suites/"),
    "C++ guides": group(3, ("manual.the_shop_of_the_guides", "manual.the_quick_start_for_cpp"),
                        r"^docs/(quickstart-cpp|actors|workflows|testing)\.md|^posthorn/|new_service|/manual\.py|^deploy/"),
    "a new C++ service": group(2, ("cluster_new_service.cpp_",),
                               r"^docs/deploying\.md|^posthorn/|^node/|^cli/templates/|new_service|/manual\.py|^deploy/posthorn\."),
    "TypeScript guide": group(0, ("dev_loop.the_quick_start",),
                              r"^sdk/typescript/|quickstart-typescript|^cli/templates/|new_service|dev_loop|local_registry|/manual\.py"),
    "Python guide": group(1, ("python_package.the_quick_start",),
                          r"^sdk/python/|quickstart-python|^cli/templates/|new_service|python_package|/manual\.py"),
    "btrfs": group(2, ("cluster_log.the_log_goes_on_in_its_files_on_a_full_btrfs",), r"^(cluster|persist)/.*log|cluster_log|/disk\.py"),
    "Prometheus": group(0, ("monitoring.each_panel", "monitoring.the_rules"), r"monitoring|metric"),
    "shells and manual pages": group(1, ("operating.zsh_", "operating.fish_", "operating.manual_pages"),
                                     r"^cli/|completion|manual_page|^docs/cli\.md|operating\.py"),
}


def resting(changed: Sequence[str], turn: int) -> dict[str, group]:
    """The groups that do not run."""
    return {name: each for name, each in GROUPS.items()
            if each.turn != turn % TURNS and not any(re.search(f"{each.inputs}|{INPUTS_OF_ALL}", path) for path in changed)}
