"""The master keys of encrypted-N.tar.gz and encrypted_topics-N.tar.gz. They are public, and protect nothing."""
import pathlib

OLD, CURRENT = "b" * 64, "a" * 64


def credential(directory, *keys):
    """Returns the environment in which any program with a node finds these keys."""
    path = pathlib.Path(directory, "posthorn.key")
    path.touch(0o600)
    path.write_text("\n".join(keys), encoding="ascii")
    return {"CREDENTIALS_DIRECTORY": directory}
