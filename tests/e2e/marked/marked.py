"""No reader of a node finds a secret or a name that marked_table.py does not allow it to see."""
import base64

import marked_readers as readers
import marked_table as table
from harness import equal, require
from marked_routes import paths, read_by_changes, read_by_get
from marked_site import standalone
from marked_table import ANONYMOUS, HOLDER, MARK, POLICYMAKER, UNTAGGED, USERS, reading


def read_as(site, user):
    if user in USERS:
        yield from readers.call_by_amqp(site, user)
        yield from readers.read_queue(site, user)
        yield from readers.read_dashboard(site, user)
    if user != ANONYMOUS:
        yield from readers.read_as_sdk(site, user)
    yield from read_by_get(site, user)


def read_everything(site):
    for user in (ANONYMOUS, HOLDER, *USERS):
        yield from read_as(site, user)
    yield from readers.read_metrics_listener(site)
    yield from readers.read_copies(site)
    for user in (ANONYMOUS, HOLDER, *USERS):
        yield from read_by_changes(site, user)
    yield from readers.read_disks(site)
    yield from readers.read_configuration_errors(site)


def require_no_leak(site):
    readings = list(read_everything(site))
    seen = list(table.sightings(readings))
    site.t.note(f"{len(readings)} responses, files and lines have {len(seen)} marks")
    wrong = [f"{each.reader} sees {each.name} in {each.place}: {each.excerpt}" for each in table.leaks(seen)]
    wrong += [f"{reader} should see {name}, but finds it nowhere" for name, reader in table.misses(seen)]
    require(not wrong, "\n".join(["", *sorted(wrong)]))


def test_no_mark_is_where_it_does_not_belong(t):
    require_no_leak(standalone(t))


def leaks_with(t, defect, user):
    return {(each.name, each.place) for each in table.leaks(table.sightings(read_as(standalone(t, defect), user)))}


def test_a_policymaker_who_reads_passwords_of_links_is_caught(t):
    found = leaks_with(t, "no_mask", POLICYMAKER)
    require(("link-password", "GET /api/parameters") in found, found)


def test_a_caller_who_gets_an_exception_is_caught(t):
    found = leaks_with(t, "loud_errors", UNTAGGED)
    require({("exception", "a direct reply over AMQP"), ("exception", "an SDK's request fail")} <= found, found)


def test_a_mark_is_found_in_other_encodings_and_only_a_name_may_be_repeated(_):
    def leaked(data, request=""):
        return [each.name for each in table.leaks(table.sightings([reading(ANONYMOUS, "", data, request)]))]
    key = MARK["master-key"].encode()
    for data in (key, key.hex().encode(), *(base64.b64encode(b"x" * count + key + b"y") for count in range(3))):
        equal(leaked(data, MARK["master-key"]), ["master-key"])
    equal([leaked(MARK["vhost"].encode(), request) for request in ("", MARK["vhost"])], [["vhost"], []])


def test_a_route_with_an_unknown_parameter_fails(_):
    try:
        paths("/api/things/{thing}", {})
    except AssertionError:
        return
    raise AssertionError("the route is left out")
