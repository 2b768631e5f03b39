"""Markers are random strings that a test sends as content, and then looks for in files."""
import base64
import contextlib
import pathlib
import re

from harness import equal


def encodings(data):
    """Returns the bytes as they are, in hexadecimal, and in Base64 at each of its three alignments."""
    shifted = [data[skipped:] for skipped in range(3)]
    return [data, data.hex().encode(), data.hex().upper().encode(), *(base64.b64encode(each[:len(each) // 3 * 3]) for each in shifted)]


def is_in(text, stored):
    """Also finds the text in a run's history, whose packing may put a byte between two words."""
    data = text.encode()
    return re.search(b".?".join(re.escape(data[at:at + 8]) for at in range(0, len(data), 8)), stored, re.DOTALL) is not None


def surroundings(data, wanted):
    at = -1
    while (at := data.find(wanted, at + 1)) >= 0:
        yield data[at:at + 64]


def written_part(path):
    """Leaves out the blocks of zeros, of which logs mostly consist."""
    zeros = bytes(1 << 16)
    with open(path, "rb") as file:
        return b"".join(block for block in iter(lambda: file.read(len(zeros)), b"") if block != zeros)


class marker_set:
    """Calling it with a name returns that name's marker. All markers have one prefix, so that a search is quick."""

    def __init__(self, t):
        self.random, self.prefix = t.random, "m" + t.random.randbytes(7).hex()
        self.strings = {}
        self.derived = {}  # These bytes would reveal content too, such as its hash or its compressed form.

    def __call__(self, name):
        return self.strings.setdefault(name, self.prefix + self.random.randbytes(6).hex())

    def names(self):
        return {*self.strings, *self.derived}

    def names_in(self, data):
        prefix = self.prefix.encode()
        near = b"\0".join({each for form in (prefix[:8], *encodings(prefix)) for each in surroundings(data, form)})
        plain = {name for name, marker in self.strings.items() if is_in(marker, near) or any(form in near for form in encodings(marker.encode()))}
        return plain | {name for name, form in self.derived.items() if form in data}

    def find(self, *places):
        """Searches files and whole folders. Returns the files of each marker that occurs."""
        found = {}
        for place in map(pathlib.Path, places):
            equal(place.exists(), True, f"{place} exists")
            for path in filter(pathlib.Path.is_file, [place, *place.rglob("*")]):
                with contextlib.suppress(FileNotFoundError):
                    for name in self.names_in(written_part(path)):
                        found.setdefault(name, []).append(str(path))
        return found


def test_a_marker_is_found_in_every_encoding(t):
    mark, path = marker_set(t), pathlib.Path(t.directory, "folder", "file")
    path.parent.mkdir()
    mark("absent")
    text = mark("present").encode()
    equal(mark.names_in(text[:8] + b"\2" + text[8:24] + b"\7" + text[24:]), {"present"}, "in a packed history")
    for before in (b"", b"a", b"ab"):
        data = before + mark("present").encode() + b"after"
        for content in (data, data.hex().encode(), base64.b16encode(data), base64.b64encode(data), base64.urlsafe_b64encode(data)):
            path.write_bytes(content)
            equal(mark.find(t.directory), {"present": [str(path)]}, repr(content))
