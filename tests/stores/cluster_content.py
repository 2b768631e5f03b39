"""The content of cluster-N.tar.gz: the data directories of three members, which were killed together.

They have the definitions and messages of content.py, and the service of workers_content.py.
"""
from typing import Any

import content
import workers_content


def fill(group: Any, directory: str) -> None:
    content.fill(group[0].posthorn, group[0], directory)
    workers_content.fill(group[0])


def check(t: Any, group: Any) -> None:
    content.check(group[1].posthorn, group[1], queues=content.MARKED_QUEUES)
    workers_content.check(t, group[2])
