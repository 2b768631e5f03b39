"""Only the code of workflows still imports this."""

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(slots=True)
class Strictness:
    is_strict: bool
    warn: Callable[[str], object]

    def refuse(self, text: str, error: type[Exception] = RuntimeError) -> None:
        if self.is_strict:
            raise error(text) from None


strictness: ContextVar[Strictness | None] = ContextVar("posthorn.strictness", default=None)


def is_strict(option: object) -> bool:
    return True


def current_strictness() -> Strictness:
    return strictness.get() or Strictness(True, lambda _: None)
