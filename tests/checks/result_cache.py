"""Remembers the inputs in which a linter found nothing, so that it does not read them again."""
import hashlib
import pathlib

from history import cache_directory


class ResultCache:
    """One empty file for each clean result, named by the digest of everything that the result depends on."""

    def __init__(self, linter: str, configuration: str, cache: pathlib.Path | None = None) -> None:
        self.directory = (cache or cache_directory()) / linter
        self.configuration = configuration

    def entry(self, inputs: str) -> pathlib.Path:
        return self.directory / hashlib.sha256(f"{self.configuration}\0{inputs}".encode()).hexdigest()

    def is_clean(self, inputs: str) -> bool:
        return self.entry(inputs).exists()

    def mark_clean(self, inputs: str) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.entry(inputs).touch()
