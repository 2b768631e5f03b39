"""The kinds that a worker serves, and the manifest that tells the node about them."""

from collections.abc import Iterable
from zlib import crc32

from .._arguments import check_string
from .._kind import Kind, kind_of
from .._wire.items import without_none
from .options import WorkerSettings
from .release import release_of


class Service:
    def __init__(self, name: str, definitions: Iterable[object], settings: WorkerSettings) -> None:
        self.name = check_string(name, "the name of a service")
        self.kinds: dict[str, Kind] = {}
        for kind in map(kind_of, definitions):
            if kind.is_remote:
                raise TypeError(f"'{kind.name}' cannot be served: it only describes a remote kind")
            if kind.name in self.kinds:
                raise ValueError(f"the service '{name}' has two kinds named '{kind.name}'")
            self.kinds[kind.name] = kind
        contents = without_none({"service": name, "shards": settings.shards, "replicas": settings.replicas})
        contents["kinds"] = [kind.manifest() for kind in self.kinds.values()]
        if settings.token_issuers is not None:
            for manifest in contents["kinds"]:
                manifest["options"] = {**manifest["options"], "tokenIssuers": settings.token_issuers}
        modules = ["__main__", *(kind.module for kind in self.kinds.values())]
        self.release = settings.release or release_of(contents, modules)
        self.release_hash = crc32(self.release.encode(errors="replace")) or 1
        self.manifest = {**contents, "release": self.release}
