"""Compiles the TypeScript SDK. The compiler is a native program, so this needs neither Node.js nor npm."""
import argparse
import json
import shutil
import subprocess
from pathlib import Path

from dashboard import bundle  # pylint: disable=no-name-in-module  # pylint finds the test named dashboard instead.

from .build_host import NPM_CPU, TREE

SDK = TREE / "sdk/typescript"
COMPILER = f"@typescript/typescript-linux-{NPM_CPU}"
# The sources import the types of these packages.
TYPES = ("@opentelemetry/api", "@types/node", "@types/ws", "acorn", "sucrase", "undici-types")


def needed_packages() -> list[bundle.Library]:
    locked = json.loads((SDK / "package-lock.json").read_bytes())["packages"]
    entries = {name: locked[f"node_modules/{name}"] for name in (COMPILER, *TYPES)}
    return [bundle.Library(name, entry["version"], entry["integrity"]) for name, entry in entries.items()]


def compile_sdk(scratch: Path) -> Path:
    """Returns the folder with the compiled modules."""
    shutil.copytree(SDK / "src", scratch / "src")
    for name in ("package.json", "tsconfig.json", "tsconfig.cjs.json"):
        shutil.copy(SDK / name, scratch)
    bundle.unpack(scratch / "node_modules", needed_packages())
    compiler = scratch / "node_modules" / COMPILER / "lib/tsc"
    compiler.chmod(0o755)
    subprocess.run([compiler], cwd=scratch, check=True)
    subprocess.run([compiler, "-p", "tsconfig.cjs.json"], cwd=scratch, check=True)
    (scratch / "dist/cjs/package.json").write_text('{"type": "commonjs"}\n')
    return scratch / "dist"


def main() -> None:
    parser = argparse.ArgumentParser(description="Lists or fetches the npm packages with which the SDK is compiled.")
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("--missing", action="store_true", help="print the missing ones, as `npm pack` takes them")
    action.add_argument("--fetch", metavar="REGISTRY", help="fetch the missing ones without npm")
    options = parser.parse_args()
    if options.missing:
        print(*(f"{each.name}@{each.version}" for each in needed_packages() if not each.is_there()))
    else:
        bundle.fetch(options.fetch, needed_packages())


if __name__ == "__main__":
    main()
