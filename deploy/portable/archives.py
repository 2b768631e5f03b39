"""Makes the archive of the programs, and that of the Compose files."""
import shutil
import tarfile
from pathlib import Path

from .build_host import GLIBC, MACHINE, TREE

README = f"""\
Posthorn runs from this folder, on Linux for {MACHINE} with glibc {GLIBC} or newer:

    bin/posthornd --config etc/posthorn.toml --data-dir data

AMQP is then at 127.0.0.1:5672, and the dashboard at http://127.0.0.1:15672. The user and its password are guest.
bin/posthorn is the command line. Keep bin/ beside lib/. Symlinks to the programs work.
CA certificates and time zones come from the system: install its packages ca-certificates and tzdata.
licenses/README.txt lists the libraries. docs/start/installing.md in Posthorn's repository says more.
"""


def write_tar(folder: Path, top: str, archive: Path) -> None:
    """Packs a folder under the name `top`, without the owner and the umask of the checkout."""
    def normalized(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = "root"
        member.mode = 0o755 if member.mode & 0o100 else 0o644
        member.mtime = int(member.mtime)
        return member

    with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
        tar.add(folder, top, filter=normalized)


def pack_server(server: Path, installed: Path, version: str, scratch: Path, output: Path) -> None:
    folder = scratch / f"posthorn-{version}-linux-{MACHINE}"
    shutil.copytree(server, folder)
    shutil.copytree(installed / "etc/posthorn", folder / "etc")
    shutil.copytree(installed / "usr/lib/posthorn/rabbitmq", folder / "lib/posthorn/rabbitmq", symlinks=True)
    shutil.copytree(installed / "usr/share", folder / "share", symlinks=True, ignore=shutil.ignore_patterns("doc"))
    (folder / "README.txt").write_text(README, "utf-8")
    write_tar(folder, folder.name, output / f"{folder.name}.tar.gz")


def pack_compose(version: str, scratch: Path, output: Path) -> None:
    folder = scratch / f"posthorn-{version}-compose"
    # A checkout in which the files were tried can contain passwords and an old wheel.
    shutil.copytree(TREE / "deploy/compose", folder, ignore=shutil.ignore_patterns(".env", "*.whl", "__pycache__"))
    shutil.copy(TREE / "LICENSE", folder)
    write_tar(folder, folder.name, output / f"{folder.name}.tar.gz")
