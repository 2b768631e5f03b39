"""The type trailer: white space after a JSON text that names the types of its parts."""

_START = b"\t \t\t \t  "


def without_trailer(body: bytes) -> bytes:
    text = body.rstrip(b" \t")
    return text if body.startswith(_START, len(text)) else body
