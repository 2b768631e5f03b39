#!/usr/bin/env python3
"""Lists the C++ files whose code is new or has changed.

usage: code_changes.py BASE [HEAD]     without HEAD, compares BASE with the working tree
       code_changes.py --self-test

The code of a file has not changed if the only differences are its path, whitespace, comments, #include lines, the text of string
literals, and a one-to-one renaming of identifiers throughout the file. Keywords and names from other libraries (std::min) cannot
be renamed. The comparison knows no types, so it takes the replacement of every `first` in a file by `second` for a renaming.
"""
import re
import sys

from history import Repository, report, scratch_repository

SUFFIXES = (".cpp", ".hpp")
TOKEN = re.compile(r"""
    (?P<ignored> ^[ \t]*\#[ \t]*include[ \t]*(?:<[^>\n]*>|"[^"\n]*") | //(?:\\\n|[^\n])* | /\*.*?\*/ | \\\n )
  | (?P<string> (?:u8|[uUL])? (?: R"(?P<delimiter>[^\s()\\]*)\(.*?\)(?P=delimiter)" | "(?:\\.|[^"\\\n])*" ) )
  | (?:u8|[uUL])? '(?:\\.|[^'\\\n])+'
  | \.?\d(?:[eEpP][+-]|'?\w|\.)*
  | \w+ | :: | \+\+ | -- | && | \S
""", re.VERBOSE | re.DOTALL | re.MULTILINE)
STRING = '""'
KEYWORDS = frozenset("""
    alignas alignof and asm auto bool break case catch char char8_t char16_t char32_t class co_await co_return co_yield concept const
    const_cast consteval constexpr constinit continue decltype default delete do double dynamic_cast else enum explicit export extern
    false final float for friend goto if inline int long mutable namespace new noexcept not nullptr operator or override private
    protected public reinterpret_cast requires return short signed sizeof static static_assert static_cast struct switch template this
    thread_local throw true try typedef typeid typename union unsigned using virtual void volatile while xor
    define defined elif endif ifdef ifndef pragma undef
    int8_t int16_t int32_t int64_t uint8_t uint16_t uint32_t uint64_t size_t ssize_t ptrdiff_t
""".split())
LIBRARIES = frozenset(("std", "boost", "asio", "beast", "caf", "capnp", "kj", "fmt", "spdlog", "toml", "CLI", "Catch"))


def tokens(text: str) -> list[str]:
    """The tokens that count. Adjacent string literals are one token, whatever they say."""
    found: list[str] = []
    for match in TOKEN.finditer(text):
        if match.lastgroup is None:
            found.append(match.group())
        elif match.lastgroup == "string" and found[-1:] != [STRING]:
            found.append(STRING)
    return found


def same_code(old: list[str], new: list[str]) -> bool:
    if old == new:
        return True
    if len(old) != len(new):
        return False
    renamed: dict[str, str] = {}
    in_library = False
    for index, (before, after) in enumerate(zip(old, new)):
        if before != "::":
            in_library = before in LIBRARIES or (in_library and old[index - 1] == "::")
        if in_library or before in KEYWORDS or after in KEYWORDS or not (before.isidentifier() and after.isidentifier()):
            if before != after:
                return False
        elif renamed.setdefault(before, after) != after:
            return False
    # Two names that trade places are more likely swapped arguments than a renaming.
    swapped = any(before != after and renamed.get(after) == before for before, after in renamed.items())
    return not swapped and len(set(renamed.values())) == len(renamed)


def changed_code(repository: Repository, base: str, head: str | None = None) -> dict[str, str]:
    """Maps each C++ file whose code differs from that at `base` to its text there, which is empty for a new file."""
    origins = repository.origins(base, head)
    old = repository.read(base, [path for path in repository.files_at(base) if path.endswith(SUFFIXES)])
    new = repository.read(head, [path for path in repository.files_at(head) if path.endswith(SUFFIXES)])
    # git misses the move of a file whose comments were rewritten in the same commit, so new files are compared with deleted ones.
    deleted = [tokens(old[path]) for path in old.keys() - origins.values()]
    changed = {}
    for path, text in new.items():
        before = old.get(origins.get(path, ""))
        if before == text:
            continue
        now = tokens(text)
        if not any(same_code(candidate, now) for candidate in (deleted if before is None else [tokens(before)])):
            changed[path] = before or ""
    return changed


def self_test() -> int:
    same = [
        ("int a;  // one", "/* two */ int\na;"),
        ('#include "a/b.hpp"\nint a;', '#include <map>\n  #  include "c/b.hpp"  // why\nint a;'),
        ("int desk(desk_id d) { return d; }", "int session(session_id id) { return id; }"),
        ('f("one", R"x(a)" // b)x");', 'f("two " "halves", "");'),
        ("int min = std::min(a, b);", "int least = std::min(a, b);"),
    ]
    different = [
        ("f(a, b, a);", "f(a, b, b);"),
        ("f(a, b);", "f(c, c);"),
        ("f(a, b);", "f(b, a);"),
        ("a < b", "a <= b"),
        ("a + b", "a - b"),
        ("f(1'000, 2'000);", "f(1'000, 3'000);"),
        ("f('a');", "f('b');"),
        ("f('\"', 1, '\"');", "f('\"', 2, '\"');"),
        ("return true;", "return false;"),
        ("uint32_t a;", "uint64_t a;"),
        ("std::ranges::min(a)", "std::ranges::max(a)"),
        ('f("//", 1);', 'f("//", 2);'),
        ("#define A 1", "#define A 2"),
        ("f();", "// f();"),
    ]
    cases: list[tuple[str, object, object]] = [
        (f"{old!r} and {new!r}", same_code(tokens(old), tokens(new)), (old, new) in same) for old, new in same + different]
    with scratch_repository() as repository:
        base = repository.commit({"a/moved.cpp": "int f() { return 1; }\n", "a/desk.hpp": "// A desk.\nstruct desk {};\n",
                                  "a/edited.cpp": "int g() { return 2; }\n"})
        moved = repository.commit({"a/moved.cpp": None, "b/moved.cpp": "int f() { return 1; }\n",
                                   "a/desk.hpp": None, "b/session.hpp": "// The state of one client.\nstruct session {};\n"})
        repository.write({"a/edited.cpp": "int g() { return 3; }\n", "a/new.cpp": "int h;\n", "a/notes.md": "text\n"})
        cases += [("moves", changed_code(repository, base, moved), {}),
                  ("edits", changed_code(repository, base), {"a/edited.cpp": "int g() { return 2; }\n", "a/new.cpp": ""})]
    return report(cases)


def main() -> int:
    arguments = sys.argv[1:]
    if arguments == ["--self-test"]:
        return self_test()
    if len(arguments) not in (1, 2) or arguments[0].startswith("-"):
        print(__doc__, file=sys.stderr)
        return 2
    for path in sorted(changed_code(Repository(), arguments[0], arguments[1] if arguments[1:] else None)):
        print(path)
    return 0


if __name__ == "__main__":
    sys.exit(main())
