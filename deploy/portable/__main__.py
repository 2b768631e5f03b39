"""Makes all portable packages. deploy/package.sh runs this on the system that built the programs."""
import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from . import archives, licences, npm_packages, programs, wheels


def make_packages(installed: Path, version: str, output: Path, scratch: Path) -> None:
    server = scratch / "server"
    libraries = programs.copy_with_libraries(installed / "usr/bin", server)
    licences.collect(libraries, server / "licenses")
    archives.pack_server(server, installed, version, scratch, output)
    archives.pack_compose(version, scratch, output)
    npm_packages.pack_sdk(scratch / "npm", output)
    npm_packages.pack_server(server, scratch / "npm-server", output)
    wheels.pack_sdk(scratch / "wheel", output)
    wheels.pack_server(server, scratch / "wheel-server", output)


def main() -> None:
    parser = argparse.ArgumentParser("python3 -m deploy.portable", description=__doc__)
    parser.add_argument("installed", type=Path, help="the unpacked Debian package posthorn")
    parser.add_argument("version", help="the version of the archives; the other packages have that of their SDK")
    parser.add_argument("output", type=Path, help="the folder for the packages")
    options = parser.parse_args()
    os.umask(0o022)
    try:
        with tempfile.TemporaryDirectory(prefix="posthorn-portable.") as scratch:
            make_packages(options.installed, options.version, options.output.resolve(strict=True), Path(scratch).resolve())
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot make the portable packages: {error}")


if __name__ == "__main__":
    main()
