"""What happens to code that would give a wrong result without an error.

docs/services/strict.md lists these mistakes.
"""

import logging
import threading
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass

from ._arguments import check_switch
from ._scope import running

_WARNINGS_MAX = 256
_TEXT_SIZE_MAX = 2000


@dataclass(slots=True)
class Strictness:
    """Strict code refuses a mistake. Any other code passes the same text to `warn`, and goes on."""

    is_strict: bool
    warn: Callable[[str], object]

    def refuse(self, text: str, error: type[Exception] = RuntimeError) -> None:
        if self.is_strict:
            raise error(text) from None
        self.warn(text)


class WarningLog:
    """Logs each distinct warning once, up to a limit. Any thread may use it."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger = logger
        self._lock = threading.Lock()
        self._seen: dict[tuple[str, str], None] = {}

    def add(self, source: str, text: str) -> bool:
        """Returns true if the warning is new."""
        warning = source, text[:_TEXT_SIZE_MAX]
        if warning in self._seen:
            return False
        with self._lock:
            if warning in self._seen or len(self._seen) == _WARNINGS_MAX:
                return False
            self._seen[warning] = None
            is_last = len(self._seen) == _WARNINGS_MAX
        self._logger.warning("%s: %s", *warning)
        if is_last:
            self._logger.warning("further warnings about unsafe code are not logged: there were %d", _WARNINGS_MAX)
        return True

    def all(self) -> list[tuple[str, str]]:
        """Returns the source and the text of each warning, oldest first."""
        with self._lock:
            return list(self._seen)


strictness: ContextVar[Strictness | None] = ContextVar("posthorn.strictness", default=None)
"""A worker sets this for a task, a workflow for its code, and a client for a message. A turn has it in its scope."""

_client_warnings = WarningLog(logging.getLogger("posthorn.client"))


def is_strict(option: object) -> bool:
    return check_switch(option, "strict", "POSTHORN_STRICT", False)


def own_strictness(option: object) -> Strictness | None:
    """Returns the strictness of a client, or `None` if it has no option and so follows the code that uses it."""
    checked = is_strict(option)
    return None if option is None else Strictness(checked, _log_client_warning)


def current_strictness() -> Strictness:
    found: Strictness | None = strictness.get() or getattr(running.get(), "strictness", None)
    return found or Strictness(is_strict(None), _log_client_warning)


def _log_client_warning(text: str) -> None:
    _client_warnings.add("unsafe code", text)
