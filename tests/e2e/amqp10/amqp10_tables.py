"""Compares the tables in the codec's source with the XML of the AMQP 1.0 specification (Debian's amqp-specs)."""
import pathlib
import re
from xml.etree import ElementTree

from harness import equal, require, skip

ROOT = pathlib.Path(__file__).resolve().parents[3]
SOURCES = ("mailbox/message/amqp10_value.hpp", "mailbox/message/amqp10_value.cpp", "mailbox/message/amqp10_sections.hpp",
           "gateway/amqp10/performatives.hpp", "gateway/amqp10/performative_fields.hpp")
OUR_TYPES = {"ubyte": "uint8", "ushort": "uint16", "uint": "uint32", "ulong": "uint64", "byte": "int8", "short": "int16", "int": "int32",
             "long": "int64", "float": "float32", "double": "float64", "char": "character"}
REQUIRED_TYPES = {"address": "string", "txn-id": "binary", "delivery-state": "state", "outcome": "outcome", "global-tx-id": "any"}


def identifier(element):
    return element.get("name").replace("-", "_")


def type_of(field, types):
    name = field.get("type")
    if field.get("multiple"):
        return "symbols"
    while name in types and types[name].get("class") == "restricted":
        name = types[name].get("source")
    if name == "*" or types[name].get("class") == "composite":
        return REQUIRED_TYPES.get(field.get("requires"), "composite")
    return OUR_TYPES.get(name, name)


def patterns_for_fields(name, fields, types):
    if name in ("header", "properties"):
        yield r"\{" + ",".join(map(identifier, fields)) + r",?\}"
        return
    calls = "".join(f'field("{each.get("name")}",field_type::{type_of(each, types)},of.{identifier(each)}'
                    f'{",presence::mandatory" if each.get("mandatory") else ""});' for each in fields)
    yield re.escape(f"layout<descriptor::{name}>,auto&of,auto&field){{{calls.replace('of.outcome)', 'of)')}}}")
    for each in fields:
        if default := each.get("default"):
            yield rf'struct{name}_\w+\{{((?!struct).)*{identifier(each)}=(\w+::|")?{default.replace("none", "0")}"?;'


def patterns(types):
    """Yields patterns that the source must contain once its white space is removed."""
    for each in types.values():
        name = identifier(each)
        if codes := sorted(encoding.get("code") for encoding in each.findall("{*}encoding")):
            yield re.escape(";" + "".join(f"types[{code}]=" for code in codes) + f"value_type::{OUR_TYPES.get(name, name)};")
        for descriptor in each.findall("{*}descriptor"):
            yield f"[{{,]{name}={int(descriptor.get('code').replace(':0x', ''), 16):#x},"
            yield re.escape(f'{{descriptor::{name},"{descriptor.get("name")}"}}')
        if fields := each.findall("{*}field"):
            yield from patterns_for_fields(name, fields, types)
        if name in ("sender_settle_mode", "receiver_settle_mode", "sasl_code"):
            yield name + r":std::uint8_t\{" + ",".join(f"{identifier(choice)}={choice.get('value')}" for choice in each.findall("{*}choice"))


def differences(source, types):
    choices = {choice.get("value") for each in types.values() for choice in each.findall("{*}choice")}
    return ([pattern for pattern in patterns(types) if not re.search(pattern, source)] +
            [condition for condition in re.findall('="(amqp:[^"]*)"', source) if condition not in choices])


def test_the_codec_follows_the_specification(_):
    types = {each.get("name"): each for path in pathlib.Path("/usr/share/amqp/specs/1-0").glob("*.xml")
             for each in ElementTree.parse(path).findall(".//{*}type")}
    if not types:
        raise skip("amqp-specs is not installed")
    source = re.sub(r"//.*|\s", "", "".join((ROOT / path).read_text(encoding="utf-8") for path in SOURCES))
    equal(differences(source, types), [])
    for right, wrong in (("types[0x56]", "types[0x57]"), ("flow=0x13", "flow=0x19"), ("data:binary", "data:list"), ("of.drain", "of.echo"),
                         ("of.first,presence::mandatory", "of.first"), ("=65535", "=255"), ("link:stolen", "stolen"), ("auth=1", "auth=5")):
        require(differences(source.replace(right, wrong), types), f"the check misses {wrong}")
