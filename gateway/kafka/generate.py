#!/usr/bin/env python3
"""Makes the C++ structures and the codec of Kafka's messages from messages.txt.

Usage: generate.py messages.txt messages.hpp messages.cpp
"""
from __future__ import annotations

import dataclasses
import pathlib
import re
import sys

NEVER = 32767
SCALARS = {"bool": "bool", "int8": "std::int8_t", "int16": "std::int16_t", "int32": "std::int32_t", "int64": "std::int64_t",
           "error": "error_code", "uuid": "uuid", "string": "std::string", "bytes": "std::string", "records": "record_pieces"}
NOTICE = "// Generated from gateway/kafka/messages.txt."


@dataclasses.dataclass
class Field:
    """One line of the table. An array of structures has `fields`."""
    name: str
    type: str
    is_array: bool
    versions: range
    nullable: range
    default: str
    fields: list[Field]


@dataclasses.dataclass
class Api:
    """A request and its response."""
    key: int
    name: str
    versions: range
    flexible: int
    request: list[Field]
    response: list[Field]

    @property
    def identifier(self) -> str:
        """The name in snake case."""
        return re.sub(r"(?<!^)(?=[A-Z])", "_", self.name).lower()


def parse_versions(text: str) -> range:
    """Reads N, N-M or N+."""
    if text.endswith("+"):
        return range(int(text[:-1]), NEVER)
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def parse_options(words: list[str], known: set[str]) -> dict[str, str]:
    """Reads words of the form NAME=VALUE."""
    options = dict(word.split("=") for word in words)
    if unknown := options.keys() - known:
        raise ValueError(f"unknown option {min(unknown)}")
    return options


def parse_field(words: list[str]) -> Field:
    """Reads the line of a field."""
    name, kind, versions, *rest = words
    options = parse_options(rest, {"null", "default"})
    if kind not in SCALARS and not kind.startswith("[]"):
        raise ValueError(f"unknown type {kind}")
    nullable = parse_versions(options["null"]) if "null" in options else range(0)
    return Field(name, kind.removeprefix("[]"), kind.startswith("[]"), parse_versions(versions), nullable, options.get("default", ""), [])


def parse(text: str) -> list[Api]:
    """Reads the whole table."""
    apis: list[Api] = []
    levels: list[list[Field]] = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if not words:
            continue
        try:
            if depth := (len(line) - len(line.lstrip())) // 2:
                field = parse_field(words)
                levels[depth - 1].append(field)
                levels[depth:] = [] if field.type in SCALARS else [field.fields]
            elif words[0] == "api":
                flexible = int(parse_options(words[4:], {"flexible"}).get("flexible", NEVER))
                apis.append(Api(int(words[1]), words[2], parse_versions(words[3]), flexible, [], []))
            else:
                levels = [{"request": apis[-1].request, "response": apis[-1].response}[words[0]]]
        except (ValueError, LookupError) as error:
            raise ValueError(f"line {number}, '{line.strip()}': {error}") from error
    return apis


def structures(message: str, fields: list[Field]) -> dict[str, list[Field]]:
    """Returns the structures of a message by name, each after those that it contains."""
    found: dict[str, list[Field]] = {}

    def visit(name: str, members: list[Field]) -> None:
        for member in members:
            if member.type not in SCALARS:
                visit(f"{message}_{member.type}", member.fields)
        if found.setdefault(name, members) != members:
            raise ValueError(f"{name} has two different definitions")

    visit(message, fields)
    return found


def declaration(message: str, field: Field) -> str:
    """Returns the line that declares a member."""
    kind = SCALARS.get(field.type, f"{message}_{field.type}")
    if field.is_array:
        kind = f"std::vector<{kind}>"
    if field.nullable:
        kind = f"std::optional<{kind}>"
    return f"  {kind} {field.name}{{{field.default}}};"


def condition(api: Api, versions: range) -> str:
    """Returns the C++ test for these versions, which is empty if it always holds."""
    tests = [f"w.version() >= {versions.start}"] if versions.start > api.versions.start else []
    if versions.stop < api.versions.stop:
        tests.append(f"w.version() < {versions.stop}")
    return " && ".join(tests)


def statement(api: Api, field: Field) -> str:
    """Returns the line that reads or writes a member."""
    function = "transfer_bytes" if field.type == "bytes" else "transfer"
    nullable = f", {condition(api, field.nullable) or 'true'}" if field.nullable else ""
    test = condition(api, field.versions)
    return f"  {f'if ({test}) ' if test else ''}{function}(w, m.{field.name}{nullable});"


def generate(apis: list[Api]) -> tuple[str, str]:
    """Returns the header and the source."""
    header = [NOTICE, "#pragma once", '#include "gateway/kafka/wire.hpp"', "namespace posthorn::kafka {", "enum class api_key : std::int16_t {",
              *(f"  {api.identifier} = {api.key}," for api in apis), "};", f"inline constexpr std::array<api_info, {len(apis)}> all_apis{{{{",
              *(f'  {{api_key::{api.identifier}, "{api.name}", {api.versions[0]}, {api.versions[-1]}, {api.flexible}}},' for api in apis), "}};"]
    source = [NOTICE, '#include "gateway/kafka/messages.hpp"', "namespace posthorn::kafka {"]
    for api in apis:
        for side, fields in (("response", api.response), ("request", api.request)):
            message = f"{api.identifier}_{side}"
            for name, members in structures(message, fields).items():
                header.append(f"struct {name} {{")
                if name == message:
                    header.append(f"  static constexpr api_key api = api_key::{api.identifier};")
                if name == f"{api.identifier}_request":
                    header.append(f"  using response = {api.identifier}_response;")
                header += [*(declaration(message, member) for member in members), "};", f"void transfer(wire& w, {name}& m);"]
                source += [f"void transfer(wire& w, {name}& m) {{", *(statement(api, member) for member in members), "  w.tags();", "}"]
    header += ["// Calls `visit` with an empty request of this API.", "template <class Visit>", "void with_request(api_key key, Visit&& visit) {",
               "  switch (key) {", *(f"    case api_key::{api.identifier}: return visit({api.identifier}_request{{}});" for api in apis), "  }", "}"]
    return "\n".join([*header, "}\n"]), "\n".join([*source, "}\n"])


def main() -> None:
    """Writes the two files."""
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    table, *targets = map(pathlib.Path, sys.argv[1:])
    try:
        texts = generate(parse(table.read_text(encoding="utf-8")))
    except ValueError as error:
        sys.exit(f"{table}: {error}")
    for target, text in zip(targets, texts):
        target.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
