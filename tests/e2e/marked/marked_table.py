"""The marks, and who may see each. The table states the rules of the manual, so do not change it to match the code."""
import base64
import collections
import re

ANONYMOUS, HOLDER = "anonymous", "holder"
UNTAGGED, MANAGEMENT, POLICYMAKER, MONITORING, ADMINISTRATOR = USERS = ("untagged", "management", "policymaker", "monitoring", "administrator")
LOG, SCRAPER, BACKUP, BUNDLE = "log", "metrics listener", "backup", "support bundle"

# Each of `must` has to find the mark, which proves that it was planted and that this reader works.
rule = collections.namedtuple("rule", "must may where", defaults=((), (), ""))
SECRET = rule()
DATA = rule(must=[ADMINISTRATOR])
NAME = rule(must=[ADMINISTRATOR, MONITORING], may=[LOG, SCRAPER, BACKUP, BUNDLE])

TABLE = {
    "user-password": SECRET,
    "refused-password": SECRET,
    "ldap-password": SECRET,
    "oauth-secret": SECRET,
    "cluster-secret": SECRET,
    "master-key": SECRET,
    "collector-header": SECRET,
    "setting-password": SECRET,
    "wrong-line": SECRET,  # of the configuration
    "wrong-request": SECRET,  # a password in a request that is refused
    "forgotten-reply": SECRET,
    "forgotten-letter": SECRET,
    "link-password": rule(must=[ADMINISTRATOR], where="/api/(parameters|definitions|all-configuration)"),
    "schedule-input": DATA,
    "run-input": DATA,
    "map-key": DATA,
    "state": DATA,
    "message": DATA,
    "exception": rule(must=[ADMINISTRATOR, LOG], may=[MONITORING]),
    "stack-frame": rule(must=[ADMINISTRATOR], may=[LOG]),
    "vhost": NAME,
    "queue": NAME,  # in that virtual host
    "actor-id": NAME,
    "run-id": NAME,
    "refused-login": rule(must=[ADMINISTRATOR, MONITORING], may=[LOG, BACKUP]),
}
MARK = {name: f"marked-{name}" for name in TABLE}

# `request` is what the reader has sent to get `data`.
reading = collections.namedtuple("reading", "reader place data request", defaults=("",))
sighting = collections.namedtuple("sighting", "name reader place excerpt")


def encodings(text):
    """Yields the text, its hexadecimal form, and the part of its Base64 that is fixed at each alignment."""
    data = text.encode()
    yield data
    yield data.hex().encode()
    for start in range(3):
        yield base64.b64encode(data[start:start + (len(data) - start) // 3 * 3])


def sightings(readings):
    """A response may repeat a name that was in its request, but never a secret."""
    forms = {name: list(encodings(MARK[name])) for name in TABLE}
    for each in readings:
        for name, wanted in forms.items():
            if TABLE[name] is NAME and MARK[name] in each.request:
                continue
            if (at := max(map(each.data.find, wanted))) >= 0:
                yield sighting(name, each.reader, each.place, each.data[max(at - 80, 0):at + 60])


def is_allowed(seen):
    allowed = TABLE[seen.name]
    return seen.reader in (*allowed.must, *allowed.may) and re.search(allowed.where, seen.place)


def leaks(seen):
    """Returns one sighting for each mark, reader and place that the table forbids."""
    return list({each[:3]: each for each in seen if not is_allowed(each)}.values())


def misses(seen):
    found = {(each.name, each.reader) for each in seen}
    return [(name, reader) for name, each in TABLE.items() for reader in each.must if (name, reader) not in found]
