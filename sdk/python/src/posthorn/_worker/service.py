"""The kinds that a worker serves, and the manifest that tells the node about them."""

from collections.abc import Callable, Iterable
from contextvars import copy_context
from typing import Any

from .._arguments import check_string
from .._kind import Kind, kind_of
from .._strict import Strictness, strictness
from .._wire.items import without_none
from .options import WorkerSettings
from .release import release_of


class Service:
    def __init__(
        self,
        name: str,
        definitions: Iterable[object],
        settings: WorkerSettings,
        strictness_of: Callable[[str], Strictness],
    ) -> None:
        self.name = check_string(name, "the name of a service")
        self.kinds: dict[str, Kind] = {}
        for kind in map(kind_of, definitions):
            if kind.is_remote:
                raise TypeError(f"'{kind.name}' cannot be served: it only describes a remote kind")
            if kind.name in self.kinds:
                raise ValueError(f"the service '{name}' has two kinds named '{kind.name}'")
            self.kinds[kind.name] = kind
        contents = without_none({"service": name, "shards": settings.shards, "replicas": settings.replicas})
        contents["kinds"] = [_manifest_of(kind, strictness_of(kind.name)) for kind in self.kinds.values()]
        if settings.token_issuers is not None:
            for manifest in contents["kinds"]:
                manifest["options"] = {**manifest["options"], "tokenIssuers": settings.token_issuers}
        modules = ["__main__", *(kind.module for kind in self.kinds.values())]
        self.release = settings.release or release_of(contents, modules)
        self.manifest = {**contents, "release": self.release}


def _manifest_of(kind: Kind, own: Strictness) -> dict[str, Any]:
    """A kind checks its definition here."""
    context = copy_context()
    context.run(strictness.set, own)
    return context.run(kind.manifest)
