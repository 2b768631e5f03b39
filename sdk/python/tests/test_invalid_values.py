"""A value that can never be stored rejects its message at once."""

from typing import Any

import pytest

import posthorn
from posthorn import ListEntry, message, turn


@posthorn.actor("note")
class Note:
    text: str = ""
    sort: Any = 0

    def write(self, text: str = "", sort: Any = 0) -> None:
        self.text, self.sort = text, sort

    def repeat(self, cron: str) -> None:
        self.text = "lost"
        turn().remind("again", message(Note.write), cron=cron)

    def wait(self, seconds: int) -> None:
        turn().remind("later", message(Note.write), after=seconds)

    @posthorn.listing
    def all(self) -> ListEntry:
        return ListEntry(sort=self.sort, row=self.text)


@pytest.mark.parametrize(
    ("method", "arguments", "reason"),
    [
        (Note.write, {"text": "x" * 1024}, "at most 1024"),
        (Note.write, {"sort": "first"}, "must be a number"),
        (Note.wait, {"seconds": -1}, "invalid duration"),
        (Note.repeat, {"cron": "61 * * * *"}, "not a valid minute"),
    ],
    ids=["row", "sort", "duration", "cron"],
)
def test_an_invalid_value_is_rejected_to_its_caller(posthorn_node, method, arguments, reason):
    node = posthorn_node([Note])
    node.call(Note.write, "a", "kept")
    with pytest.raises(posthorn.RejectedError, match=reason):
        node.call(method, "a", **arguments)
    assert (node.state(Note, "a").text, node.problems()) == ("kept", [])
