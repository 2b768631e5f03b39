"""The user who has made a call."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypeAlias

Via: TypeAlias = Literal["local", "token", "oauth2", "ldap"]


@dataclass(frozen=True)
class User:
    """A caller whose login the node has checked.

    Attributes:
        subject: The name of a user, or the subject of a call token. It is unique only for one `via` and `issuer`.
        via: How the user has logged in. `token` is a call token.
        issuer: The user who has issued the call token.
        claims: The claims of the call token, as plain JSON values.
    """

    subject: str
    via: Via = "local"
    issuer: str | None = None
    claims: Mapping[str, Any] = field(default_factory=dict, hash=False)


def parse_user(text: str | None) -> User | None:
    """The text is the name of a local user, or a JSON object."""
    if not text:
        return None
    if not text.startswith("{"):
        return User(text)
    fields = json.loads(text)
    return User(fields["subject"], fields["via"], fields.get("issuer"), fields.get("claims") or {})
