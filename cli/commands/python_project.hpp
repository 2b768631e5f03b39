// The files of `posthorn new --lang python`. NAME stands for the name of the service, and SETUP for the command that installs the SDK.
#pragma once

#include <string_view>
#include <utility>

namespace posthorn {

inline constexpr std::pair<std::string_view, std::string_view> python_project[] = {
    {"app.py", R"py(import posthorn


@posthorn.actor("counter")
class Counter:
    total: int = 0

    def add(self, amount: int) -> int:
        self.total += amount
        return self.total

    @posthorn.query
    def sum(self) -> int:
        return self.total


if __name__ == "__main__":
    posthorn.serve("NAME", [Counter])
)py"},
    {"test_app.py", R"py(from app import Counter


def test_a_counter_survives_a_crash(posthorn_node):
    node = posthorn_node([Counter])
    node.call(Counter.add, "a", amount=2)
    node.crash()
    assert node.call(Counter.add, "a", amount=3) == 5
)py"},
    // It does not list the SDK, because pip would look for that name in a registry.
    {"pyproject.toml", R"([project]
name = "NAME"
version = "0.1.0"
requires-python = ">=3.11"

[dependency-groups]
dev = ["mypy", "pytest"]

[tool.mypy]
strict = true
files = ["app.py"]
)"},
    {".gitignore", ".venv/\n__pycache__/\n"},
    {"README.md", R"(# NAME

    python3 -m venv .venv && . .venv/bin/activate
    SETUP
    python -m posthorn dev app.py
    curl -u guest:guest localhost:15672/actors/counter/a/add --json '{"amount": 1}'

`pip wheel --no-deps .` in Posthorn's `sdk/python` makes the package for the second command.
After `pip install pytest mypy`, `pytest` runs the tests, and `mypy` checks the types.
`python app.py` runs a worker for the node in `POSTHORN_URL`. `posthorn workers run -- python app.py` lets a local node supervise it.
)"},
};

}  // namespace posthorn
