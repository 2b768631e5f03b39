"""The verbs of `posthorn actors` for stored states: docs/reference/cli.md#stored-state."""
import codecs
import contextlib
import hashlib
import json
import os
import pathlib
import pty
import shlex
import subprocess
import threading
import time

from cluster_harness import cluster, write_secret
from harness import equal, poll, require, skip
from typescript_sdk import worker
from worker_client import actor, caller, manifest
from worker_client import worker as bare_worker

# With "bad", a fee takes a million cents too much. "fixed" adds a list of such accounts. "euros" is version 1.
BANK = """
import { actor, map, serve } from 'posthorn';
const release = process.argv[2];
const account = release === 'euros' ? actor('account', {
  state: { euros: 0 },
  version: 1,
  migrations: { 1: old => { if (old.cents < 0) throw new Error('in debt'); return { euros: old.cents / 100 }; } },
  on: { add: (turn, m) => (turn.state.euros += m.euros) },
}) : actor('account', {
  state: { owner: '', cents: 0 },
  maps: { notes: map() },
  attempts: 1,
  ...(release === 'feed' && { changes: 'changes' }),
  on: {
    add: (turn, m) => (turn.state.cents += m.cents),
    fee: turn => (turn.state.cents -= release === 'bad' ? 1_000_001 : 1),
    note(turn, m) {
      turn.maps.notes.set('last', m.text);
      turn.remind(account, 'fee', { after: '1h' }).fee({});
    },
    fail() { throw new Error('a bug'); },
  },
  lists: {
    ofOwner: s => ({ value: s.owner, sort: s.cents, row: { cents: s.cents } }),
    ...(release === 'fixed' && { overdrawn: s => s.cents < 0 && { sort: s.cents } }),
  },
});
await serve('bank', [account], { shards: 2, release });
"""


class bank:
    """Nodes, a worker, and a shell in which `posthorn` talks to the first node."""

    def __init__(self, t, count=1, options=(), label="bank", release="good"):
        self.t, self.nodes = t, cluster(t, count, options, start=count > 1, label=label)
        self.node, self.worker = self.nodes[0], None
        if count == 1:
            self.node.is_clustered = False
            self.node.start()
        self.folder = pathlib.Path(t.directory)
        self.temporary = self.folder / "tmp"
        self.temporary.mkdir(exist_ok=True)
        self.environment = {**os.environ, "PATH": os.path.dirname(t.suite.posthorn) + os.pathsep + os.environ["PATH"], "VISUAL": "",
                            "EDITOR": "", "POSTHORN_URL": f"http://127.0.0.1:{self.node.http_port}", "TMPDIR": str(self.temporary)}
        if release:
            self.deploy(release)
        self.client = caller(t, self.node)

    def deploy(self, release):
        former, self.worker = self.worker, worker(self.t, self.node, BANK, release)
        if former:
            former.terminate()

    def run(self, command, given=b"", code=0):
        """The command has no terminal."""
        done = subprocess.run(["bash", "-o", "pipefail", "-c", command], input=given, capture_output=True, cwd=self.folder,
                              env=self.environment, timeout=600, start_new_session=True, check=False)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        equal(done.returncode, code, f"{command}: {done.stdout[-1000:]}{done.stderr[-2000:]}")
        return done

    def answer(self, command, typed, meanwhile=lambda: None):
        """Runs the command on a terminal, and answers its question. Returns the exit code and the screen."""
        ours, theirs = pty.openpty()
        with subprocess.Popen(["setsid", "--ctty", "--wait", "bash", "-c", command], stdin=theirs, stdout=theirs, stderr=theirs,
                              cwd=self.folder, env=self.environment) as running, open(ours, "r+b", buffering=0) as terminal:
            os.close(theirs)
            screen = b""
            with contextlib.suppress(OSError):
                while b"[y/N]" not in screen:
                    screen += terminal.read(4096)
                meanwhile()
                terminal.write(typed + b"\n")
                while more := terminal.read(4096):
                    screen += more
            return running.wait(30), screen.decode()

    def load(self, cents_by_id):
        return self.run("posthorn actors import", lines(line(name, cents) for name, cents in cents_by_id.items()))

    def export(self, words="account/"):
        return {one["actor"]: one for one in map(json.loads, self.run("posthorn actors export " + words).stdout.splitlines())}

    def cents(self):
        return {name.split("/")[1]: one["state"]["cents"] for name, one in self.export("account --state-only").items()}


def line(name, cents, **more):
    return {"actor": f"account/{name}", "state": {"owner": "anna", "cents": cents}, **more}


def lines(values):
    return "".join(json.dumps(one, ensure_ascii=False) + "\n" for one in values).encode()


def says(text, *parts):
    require(all(part in text for part in parts), f"expected {parts} in: {text}")


def test_lists_are_read_and_counted(t):
    site = bank(t)
    site.load({str(n): n for n in range(1200)})
    equal(site.run("posthorn actors rows account ofOwner anna --descending --before 7 --count 2").stdout.split(),
          ["NAME", "SORT", "ROW", "account/6", "6", '{"cents":6}', "account/5", "5", '{"cents":5}'])
    first = json.loads(site.run("posthorn actors rows account ofOwner anna --from -1 --count 1100 --json").stdout)
    equal([row["sort"] for row in first["rows"]], list(range(1100)))
    equal(site.run(f"posthorn actors rows account ofOwner anna --names --after {shlex.quote(first['next'])}").stdout.split(),
          [f"account/{n}" for n in range(1100, 1200)])
    equal(len(site.run("posthorn actors rows account --all").stdout.split()), 1200)
    equal(site.run("posthorn actors count account; posthorn actors count account ofOwner anna --from 1000").stdout, "1200\n200\n")
    says(site.run("posthorn actors rows account nothing", code=1).stderr, "no list or index 'nothing'")
    says(site.run("posthorn actors count acount", code=1).stderr, "no kind 'acount'")


def test_a_migration_names_its_failures(t):
    site = bank(t)
    site.load({**{str(n): 100 for n in range(600)}, "poor": -5})
    site.deploy("euros")
    done = site.run("posthorn actors migrate account", code=1)
    says(done.stdout + done.stderr, "600 actors migrated, 1 actor failed", "account/poor", "in debt")
    equal(site.run("posthorn actors versions account").stdout.split(), ["VERSION", "ACTORS", "0", "1", "1", "600"])
    site.run("posthorn actors edit account/poor --set cents=500 --reason 'debt forgiven' --yes")
    site.run("posthorn actors migrate account/")
    equal(site.export("account/poor")["account/poor"]["state"], {"euros": 5})


def test_an_edit_needs_a_migrated_state(t):
    site = bank(t)
    site.load({"a": 100})
    site.deploy("euros")
    before, edit = site.export(), "posthorn actors edit account/a --reason typo --yes "
    for change in ("--set cents=500", "--set euros=5", "--file -"):
        says(site.run(edit + change, b'{"euros": 5}', code=1).stderr, "older version", "`posthorn actors migrate account/a`")
    equal(site.export(), before)
    site.run("posthorn actors migrate account/a")
    site.run(edit + "--set euros=5")
    equal(site.export()["account/a"]["state"], {"euros": 5})


def test_states_are_republished(t):
    site = bank(t, release=None)
    site.node.api("PUT", "queues/%2F/changes", {"durable": True}, status=201)
    site.deploy("feed")
    site.load({"a1": 1, "a2": 2, "b1": 3})
    equal(site.run("posthorn actors republish account/a").stdout, "2 actors republished\n")
    poll("five changes", lambda: len(site.node.api("GET", "queues/%2F/changes/messages")) == 5)


def test_an_import_names_bad_lines_and_can_be_repeated(t):
    site = bank(t)
    given = (lines([line("a", 1)]) + b"\n{oops}\n" + lines([line("b", "two"), {"actor": "nobody/1", "state": {}}]) + b'"\xff"\n'
             + lines([line("c", 3, state={"cent": 3}), line("d", 4, padding="x" * (4 << 20)), line("e", 5)]))
    says(site.run("posthorn actors import --dry-run", given, code=1).stdout, "dry run: 2 created")
    equal(site.cents(), {})
    done = site.run("posthorn actors import -", given, code=1)
    equal(done.stdout, "2 created, 0 replaced, 0 skipped, 6 failed\n")
    says(done.stderr, "line 3: the line is not JSON", "line 4, account/b", "line 5, nobody/1", "line 6: column 2", "line 7, account/c",
         "line 8: the line exceeds 3 MiB")
    says(site.run("posthorn actors import --allow-unknown-fields", given, code=1).stdout, "1 created, 0 replaced, 2 skipped, 5 failed")
    done = site.run("posthorn actors export account/a account/z --names -", b"account/e\r\nwhat\r\n", code=1)
    equal(len(done.stdout.splitlines()), 2)
    says(done.stderr, "account/z: it does not exist", "what: it is not a name")


def test_an_import_reads_files_as_people_save_them(t):
    site = bank(t)
    forms = {"bom": lambda text: text.encode("utf-8-sig"), "crlf": lambda text: text.replace("\n", "\r\n\r\n").encode(),
             "cr": lambda text: text.replace("\n", "\r").encode(), "open": lambda text: text.strip().encode(),
             "little": lambda text: text.replace("\n", "\r\n").encode("utf-16"), "bare": lambda text: text.encode("utf-16-le"),
             "big": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"), "wide": lambda text: text.encode("utf-32")}
    owner = "Zo\u00eb \u010a\u0a0d\U0001f4ef"  # In UTF-16, these contain the bytes of line breaks.
    for name, save in forms.items():
        site.run("posthorn actors import", save(lines(line(f"{name}{n}", n, state={"owner": owner, "cents": n}) for n in (1, 2)).decode()))
    equal([one["state"]["owner"] for one in site.export().values()], [owner] * 2 * len(forms))
    says(site.run("posthorn actors import", json.dumps([line("a", 1)]).encode(), code=1).stderr, "a JSON array")
    says(site.run("posthorn actors import", json.dumps(line("a", 1), indent=2).encode(), code=1).stderr, "indented JSON")
    says(site.run("gzip | posthorn actors import", lines([line("a", 1)]), code=1).stderr, "compressed")
    says(site.run("posthorn actors import .", code=1).stderr, "Is a directory")


def test_an_import_waits_for_a_worker_and_keeps_the_order_of_an_actor(t):
    site = bank(t)
    site.worker.terminate()
    given = lines(line(n % 600 if n % 100 else "busy", n) for n in range(1800))
    says(site.run("posthorn --timeout 1 actors import", lines([line("late", 1)]), code=69).stderr, "run it again")
    threading.Timer(1, site.worker.start).start()
    site.run("posthorn actors import --replace --yes", given)
    equal({**site.cents(), "late": 1}, {**{str(n % 600) if n % 100 else "busy": n for n in range(1800)}, "late": 1})


def test_replacing_needs_a_confirmation(t):
    site = bank(t)
    site.load({"a": 1, "b": 2})
    (site.folder / "new.jsonl").write_bytes(lines([line("a", 10), line("b", 2), line("c", 3)]))
    command = "cat new.jsonl | posthorn actors import --replace --reason 'ticket 7'"
    done = site.run(command, code=1)
    equal(done.stdout, "account/a\n  state.cents: 1 -> 10\n3 lines: 1 different, 1 equal, 1 new\n")
    says(done.stderr, "--yes")
    site.run(command + " --dry-run")
    equal(site.answer(command, b"")[0], 1)
    equal(site.cents(), {"a": 1, "b": 2})
    equal(site.answer(command, b"y")[0], 0)
    equal(site.cents(), {"a": 10, "b": 2, "c": 3})
    says(site.node.log(), "ticket 7")


def test_an_edit_is_compared_and_conditional(t):
    site = bank(t)
    site.load({"a": 1})
    edit, tag = "posthorn actors edit account/a --reason typo ", site.export()["account/a"]["tag"]
    says(site.run(edit + "--set cents=2", code=1).stdout, "cents: 1 -> 2")
    says(site.run(edit + "--set owner=ben --yes", code=1).stderr, "needs quotes")
    says(site.run(edit + "--set cent=2 --yes", code=1).stderr, "cent")
    says(site.run(edit + "--yes", code=1).stderr, "EDITOR")
    site.run("EDITOR=false " + edit + "--yes", code=1)
    site.run(edit + f"--set cents=2 --set '/owner=\"ben\"' --if-tag {tag} --yes")
    says(site.run(edit + f"--set cents=3 --if-tag {tag} --yes", code=1).stderr, "has the tag")
    code, screen = site.answer(edit + "--set cents=9", b"y", lambda: site.client.request("account/a", "add", {"cents": 2}))
    equal(code, 1, screen)
    says(screen, "has changed since")
    says(site.answer("EDITOR='sed -i s/4/four/' " + edit, b"n")[1], "not JSON", "Edit it again?")
    equal(site.answer("EDITOR='sed -i s/4/5/' " + edit, b"yes")[0], 0)
    equal(site.export()["account/a"]["state"], {"owner": "ben", "cents": 5})
    says(site.run(edit + "--file - --yes", '{"cents": 5,\r\n"owner": "ben"}'.encode("utf-16")).stdout, "is unchanged")
    says(site.run("posthorn actors edit account/z --reason typo --set cents=1", code=1).stderr, "does not exist")
    equal(list(site.temporary.iterdir()), [])


def test_an_edit_keeps_the_digits_of_other_numbers(t):
    site = bank(t, release=None)
    served = bare_worker(t, site.node, manifest("books", actor("book", "add")))

    def accept_states():
        while (item := served.receive(None))["t"] != "closed":
            if item["t"] == "task":
                served.result(item, checked=True, state=item["state"], indexes={})
    threading.Thread(target=accept_states, daemon=True).start()
    state = '{"id":123456789012345678901234567890,"rates":[0.10,1E2],"note":"a \\"{,}\\" b"%s}'
    site.run("posthorn actors import", ('{"actor":"book/1","state":%s}' % (state % "")).encode())
    site.run("posthorn actors edit book/1 --reason test --yes --set count=1")
    site.run("EDITOR=\"sed -i '/count/s/1/2/'\" posthorn actors edit book/1 --reason test --yes")
    site.run("posthorn actors edit book/1 --reason test --yes --set rates.1=2.50")
    says(site.run("posthorn actors export book/1").stdout, (state % ',"count":2').replace("1E2", "2.50"))


def test_an_actor_moves_with_its_messages(t):
    site, other = bank(t), bank(t, label="other")
    site.load({"a": 1, "b": 2})
    for name in "ab":
        site.client.tell(f"account/{name}", "fail", {"of": name})
    poll("two dead letters", lambda: site.run("posthorn messages list account.dead || true").stdout.count("died in") == 2)
    site.worker.terminate()
    site.client.tell("account/a", "add", {"cents": 5, "text": "x" * 5000})
    exported = site.export("account/a --with-messages")["account/a"]
    equal(exported["messages"], [{"type": "fail", "body": {"of": "a"}}, {"type": "add", "body": {"cents": 5, "text": "x" * 5000}}])
    says(other.run("posthorn actors import", lines([exported]), code=1).stderr, "messages")
    other.run("posthorn actors import --with-messages", lines([exported]))
    poll("the message is handled", lambda: other.cents() == {"a": 6})


def check_backups(site, commands, options=""):
    """Each command makes the backup that it is stored under."""
    site.load({"a": 1, "b": 2, "gone": 3})
    site.run("posthorn actors forget account/gone")
    site.client.request("account/a", "add", {"cents": 1})
    site.client.tell("account/a", "note", {"text": "hello"})
    wanted = poll("the reminder", lambda: (found := site.export())["account/a"]["reminders"] and found)
    due = wanted["account/a"]["reminders"][0].pop("at")
    require(abs(due / 1000 - time.time() - 3600) < 60, "the reminder has a date")
    for command in commands.values():
        site.run(command)
    site.worker.kill()
    site.nodes.stop()

    def files():
        return {path: hashlib.sha256(path.read_bytes()).digest() for name in commands
                for path in (site.folder / name, *(site.folder / name).rglob("*")) if path.is_file()}
    before = files()
    for name in commands:
        found = site.export(f"account --from-backup {name} {options}")
        require(abs(found["account/a"]["reminders"][0].pop("at") - due) < 1000, "the reminder keeps its date")
        equal(found, wanted, name)
        says(site.run(f"posthorn actors export account/b account/gone --from-backup {name} {options}", code=1).stderr,
             "account/gone: it is not in the backup")
    equal(files(), before, "the backups are unchanged")
    equal(list(site.temporary.iterdir()), [])


def test_keys_of_maps_are_encrypted_as_they_are_written(t):
    if t.suite.options.encrypted:
        raise skip("needs a node without a key")
    site = bank(t)
    old, new = ({f"{age}-key-{number:04}": number for number in range(300)} for age in ("clear", "hidden"))

    def keys_in(folder):
        stored = b"".join(each.read_bytes() for each in pathlib.Path(folder).rglob("*") if each.is_file())
        return [age for age in ("clear", "hidden") if f"{age}-key-".encode() in stored]

    def notes():
        return [list(one["maps"]["notes"].items()) for _, one in sorted(site.export().items())]
    site.run("posthorn actors import", lines([line("a", 1, maps={"notes": {**old, "last": "before", "more": 0}})]))
    site.worker.kill()
    site.node.options += ["--store-key-file", write_secret(os.path.join(t.directory, "master"))]
    site.node.restart()
    site.worker, site.client = worker(t, site.node, BANK, "good"), caller(t, site.node)
    site.run("posthorn actors import", lines([line("b", 1, maps={"notes": dict(reversed(new.items()))})]))
    site.client.tell("account/a", "note", {"text": "after"})
    wanted = [[*old.items(), ("last", "after"), ("more", 0)], list(new.items())]
    poll("clear and encrypted keys are read in order", lambda: notes() == wanted)
    site.run(f"posthorn backup {site.node.data_dir} mixed")
    equal(keys_in(site.folder / "mixed"), ["clear"])
    site.run("posthorn actors export account/ > all.jsonl && posthorn actors import --replace --yes all.jsonl")
    equal(notes(), wanted)
    # The backup may have the first import in its recent.log. The restored node replaces that file when it starts.
    site.worker.kill()
    site.node.stop()
    site.run(f"posthorn backup {site.node.data_dir} rewritten && mv {site.node.data_dir} old-disk && posthorn restore rewritten {site.node.data_dir}")
    site.node.start()
    equal(notes(), wanted)
    equal(keys_in(site.node.data_dir), [])


def test_an_encrypted_backup_is_exported_with_its_key(t):
    key, wrong = (write_secret(os.path.join(t.directory, name)) for name in ("master", "wrong"))
    site = bank(t, options=["--store-key-file", key])
    says(site.run(f"posthorn actors export account --from-backup {site.node.data_dir}", code=1).stderr, "a node is using")
    check_backups(site, {name: f"posthorn backup {site.node.data_dir} {name}" for name in ("monday", "monday.posthorn")}, f"--key-file {key}")
    for option in ("", f"--key-file {wrong}"):
        says(site.run(f"posthorn actors export account --from-backup monday {option}", code=1).stderr, "--key-file")
    says(site.run(f"posthorn actors export acount --from-backup - --key-file {key} < monday.posthorn", code=1).stderr, "has no actor")
    site.run("head -c 9000 monday.posthorn | posthorn actors export account --from-backup -", code=65)
    site.run("sleep 2 | timeout -s KILL 1 posthorn actors export account --from-backup -", code=137)
    poll("a killed command leaves no copy", lambda: not list(site.temporary.iterdir()))


def repair_drill(site, backup):
    """A bad release damages some accounts. The operator finds them, and repairs them from a backup while calls go on."""
    total, damaged_count = (2000, 20) if site.t.is_short else (100_000, 100)
    wanted = {str(n): 1000 + n for n in range(total)}
    damaged = [str(n) for n in range(7, total, total // damaged_count)]
    site.load(wanted)
    site.run(backup)
    is_over, failures, deposits = threading.Event(), [], []

    def deposit():
        client = caller(site.t, site.node)
        try:
            while not is_over.wait(0.002):
                name = str(len(deposits) * 10 % total)  # None of these is damaged.
                wanted[name] += 1
                deposits.append(name)
                equal(client.request(f"account/{name}", "add", {"cents": 1}), wanted[name])
        except (AssertionError, OSError) as why:
            failures.append(why)
    load = threading.Thread(target=deposit, daemon=True)
    load.start()
    site.deploy("bad")
    for name in damaged:
        require(site.client.request(f"account/{name}", "fee") < 0, "the release does damage")
    site.deploy("fixed")

    begin, count_before = time.monotonic(), len(deposits)
    site.run("posthorn --timeout 600 actors rows account overdrawn --all --names > damaged.txt")
    site.run("posthorn actors export --names damaged.txt > before-repair.jsonl")
    done = site.run("posthorn actors export --names damaged.txt --from-backup monday.posthorn"
                    " | posthorn actors import --replace --yes --reason 'release 41 overdrew accounts'")
    equal(site.run("posthorn actors count account overdrawn").stdout, "0\n")
    site.t.note(f"found and repaired in {time.monotonic() - begin:.1f} s, during {len(deposits) - count_before} calls")
    require(len(deposits) > count_before, "calls went on")
    is_over.set()
    load.join()
    equal(failures, [])
    equal(sorted((site.folder / "damaged.txt").read_text(encoding="utf-8").split()), sorted(f"account/{name}" for name in damaged))
    says(done.stdout, "account/7\n  state.cents: -998994 -> 1007\n", f"0 created, {damaged_count} replaced, 0 skipped, 0 failed")
    require(site.cents() == wanted, "the damaged accounts are repaired, and the others keep their later deposits")


def test_damaged_actors_are_repaired_from_a_backup(t):
    site = bank(t)
    repair_drill(site, f"posthorn backup {site.node.data_dir} monday.posthorn")
