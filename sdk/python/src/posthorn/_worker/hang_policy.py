"""Decides how long workflow code may block a worker's event loop."""

import math
from dataclasses import dataclass, field

from .._wire.silence import Silence

# The rest of the silence is for the result, which must reach the node before it drops the worker.
_SHARE = 0.75


@dataclass(slots=True)
class HangPolicy:
    """Outlives connections, as the cached runs do. The worker updates it at each `welcome`."""

    may_exit: bool = False
    is_node_debugging: bool = False
    silence: Silence = field(default_factory=Silence)

    def seconds(self, timeout: float) -> float:
        """Returns the limit for a workflow whose turns have this timeout."""
        return math.inf if self.is_node_debugging else min(timeout, _SHARE * self.silence.limit)
