"""The log of workflow code."""

from __future__ import annotations

import logging
from typing import Any

from .execution import Execution

_logger = logging.getLogger("posthorn.workflow")


class RunLogger(logging.LoggerAdapter[logging.Logger]):
    """Is silent during a replay. Each record starts with the name of the run, and has it as the attribute `run`."""

    def __init__(self, execution: Execution) -> None:
        super().__init__(_logger)
        self._execution = execution

    def isEnabledFor(self, level: int) -> bool:
        execution = self._execution
        is_replayed = execution.loop.is_running() and (not execution.may_log or execution.cursor.is_replaying)
        return not is_replayed and super().isEnabledFor(level)

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        if self.isEnabledFor(level):
            run = self._execution.name
            kwargs.update(extra={**(kwargs.get("extra") or {}), "run": run}, stacklevel=kwargs.get("stacklevel", 1) + 1)
            self.logger.log(level, f"{run.replace('%', '%%') if args else run}: {msg}", *args, **kwargs)
