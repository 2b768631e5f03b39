"""A function that is ready for its attempts."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..._codec import Codec
from ..._output import Outputs
from ..data.plain_data import Arguments
from .captures import Captures


@dataclass(frozen=True, slots=True)
class Call:
    name: str
    function: Callable[..., Any]
    arguments: Arguments
    result: Codec[Any] | None
    """A compensation has none, since no code reads its result."""
    undone: Codec[Any] | None = None
    """The codec of the step that this call undoes."""
    captures: Captures | None = None
    outputs: Outputs | None = None
    """An activity has none, because only the node knows the outputs of its caller."""

    @property
    def bound_function(self) -> Callable[..., Any]:
        """The function that an attempt runs."""
        return self.captures.bound_function() if self.captures else self.function
