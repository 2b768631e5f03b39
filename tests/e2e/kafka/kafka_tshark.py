"""Has tshark decode recorded requests and responses. It reads a file, and captures nothing."""
import os
import pathlib
import struct
from typing import NamedTuple
from xml.etree import ElementTree

from harness import equal, run_program, skip
from kafka_stage import CACHE

RAW_IPV4, KAFKA_PORT = 228, 9092


class dissection(NamedTuple):
    complaints: set  # the names of tshark's warnings and errors
    shown: set  # the values of the fields that it found, as text


def _packet(ports, payload):
    tcp = struct.pack(">HHIIBBHHH", *ports, 1, 1, 5 << 4, 0x18, 65535, 0, 0) + payload
    data = struct.pack(">BBHIBBHII", 0x45, 0, 20 + len(tcp), 0, 64, 6, 0, 0x7f000001, 0x7f000001) + tcp
    return struct.pack("<4I", 0, 0, len(data), len(data)) + data


def _dissection(packet):
    layers = [each for each in packet if each.get("name") in ("kafka", "_ws.malformed")]
    complaints = {each[0].get("name") for layer in layers for each in layer.iterfind(".//field[@name='_ws.expert']")}
    if not layers:
        complaints.add("not decoded")
    return dissection(complaints, {each.get("show") for layer in layers for each in layer.iter("field")})


def dissect(t, exchanges):
    """Takes pairs of a request's and a response's frame, and returns pairs of dissections."""
    program = os.environ.get("POSTHORN_TSHARK") or CACHE / "tshark" / "tshark"
    if not os.path.exists(program):
        raise skip("tshark 4.4 or later is not installed; see docs/internals/building.md")
    capture = pathlib.Path(t.directory, "kafka.pcap")
    capture.write_bytes(struct.pack("<IHH4I", 0xa1b2c3d4, 2, 4, 0, 0, 65535, RAW_IPV4) + b"".join(
        _packet((port, KAFKA_PORT), request) + _packet((KAFKA_PORT, port), response) for port, (request, response) in enumerate(exchanges, 61000)))
    lines = run_program(program, "-n", "-r", capture, "-d", f"tcp.port=={KAFKA_PORT},kafka", "-J", "kafka _ws.malformed", "-T", "pdml")
    found = list(map(_dissection, ElementTree.fromstring("\n".join(lines))))
    equal(len(found), 2 * len(exchanges), "packets that tshark read")
    return list(zip(found[::2], found[1::2]))
