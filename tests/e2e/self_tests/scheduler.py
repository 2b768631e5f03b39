"""The scheduler of tests/run.py keeps its rules, and counts every way in which a job can fail."""
import argparse
import os
import pathlib
import signal
import subprocess
import sys

from harness import equal, poll, require
from runner import admission, catalog, long_forms, main, needs, pool, times
from runner.job import job, report


def made(name, share=0.5, exclusive=(), shared=(), run=None):
    return job(name, run, 1, share, frozenset(exclusive), frozenset(shared))


def started(waiting, running=(), load=1.5, jobs_max=10):
    """The names of the jobs that start on two CPUs before any job ends."""
    waiting, running, names = list(waiting), list(running), []
    while each := admission.next_job(waiting, running, admission.machine(2, jobs_max, load, not names)):
        waiting.remove(each)
        running.append(each)
        names.append(each.name)
    return names


def test_jobs_start_by_their_cpu_share_and_the_measured_load(_t):
    busy, light = [made(f"busy{n}", 0.6) for n in range(6)], [made(f"light{n}", 0.01) for n in range(20)]
    equal(len(started(busy)), 3)
    equal(len(started(light)), 10)
    equal(started([*busy, light[0]]), ["busy0", "busy1", "busy2", "light0"])
    equal(started(busy[2:], busy[:2], load=2), [], "on a saturated machine")
    equal(len(started(light, load=2)), 4, "on a saturated machine, whatever the table says")
    equal(started(busy[3:], busy[:3], load=0.3), ["busy3"], "on an idle machine, for each measurement")
    equal(started([made("large", 5)], load=2), ["large"])


def test_locks_exclude_and_nobody_takes_those_of_the_first_waiting_job(_t):
    writer, reader, free = made("writer", 0.2, exclusive=["disk"]), made("reader", 0.2, shared=["disk"]), made("free", 0.2)
    equal(started([writer, reader, made("second", 0.2, exclusive=["disk"]), free]), ["writer", "free"])
    equal(started([reader], [made("other", 0.2, shared=["disk"])]), ["reader"])
    equal(started([writer, reader, free], [made("other", 0.2, shared=["disk"])]), ["free"])


def test_a_quiet_test_comes_first_and_has_only_light_neighbors(_t):
    table = {"a.waits": times.timing(20, 0.2), "a.works": times.timing(500, 400)}
    names = ["a.works", "a.unknown", "a.waits", "across:crash.kill_9_under_load", "crash.kill_9_under_load"]
    jobs = sorted((needs.job_for(name, "e2e", None, table) for name in names), key=needs.rank)
    equal([each.name for each in jobs[2:]], ["a.works", "a.waits", "a.unknown"])
    equal([[each.name for each in jobs if not each.conflicts_with(quiet)] for quiet in jobs[:2]], [["a.waits"]] * 2)


def test_a_job_that_fails_crashes_or_hangs_is_a_failure(t):
    left = pathlib.Path(t.directory, "left")

    def leaves_a_process():
        left.write_text(str(subprocess.Popen(["sleep", "600"]).pid), encoding="ascii")
        return report({"leaves": "pass"})

    def is_gone():
        try:
            return pathlib.Path("/proc", left.read_text(encoding="ascii"), "stat").read_text(encoding="ascii").split()[2] == "Z"
        except OSError:
            return True

    works = {"passes": lambda: report({"passes": "pass"}), "fails": lambda: report({"one": "pass", "two": "FAIL"}),
             "raises": lambda: 1 / 0, "exits": lambda: os._exit(0), "is killed": lambda: os.kill(os.getpid(), signal.SIGKILL),
             "leaves": leaves_a_process}
    results = {each.name: each for each in pool.run_jobs([made(name, run=run) for name, run in works.items()], 3, 600)}
    equal({name for name, each in results.items() if each.outcome != "FAIL"}, {"passes", "leaves"})
    equal(set(results), set(works))
    require("ZeroDivisionError" in results["raises"].output, results["raises"].output)
    poll("the process that a job left is gone", is_gone)
    equal([each.outcome for each in pool.run_jobs([made("hangs", run=signal.pause)], 2, 0.1)], ["FAIL"])


def test_the_cpu_time_of_a_job_includes_its_children(_t):
    def work():
        subprocess.run([sys.executable, "-c", "import time\nwhile time.process_time() < 0.2: pass"], check=True)
        return report({"works": "pass"}, unreaped_cpu=100)
    done, = pool.run_jobs([made("works", run=work)], 2, 600)
    require(done.cpu >= 100.19, f"{done.cpu} s")


def test_the_table_takes_the_medians_of_jobs_that_passed(t):
    table, record = pathlib.Path(t.directory, "table"), pathlib.Path(t.directory, "record")
    table.write_text("kept\t1\t1\nremoved\t1\t1\nfailed\t2\t2\n", encoding="ascii")
    for name, wall, outcome in (("new", 1, "pass"), ("new", 9, "pass"), ("new", 3, "pass"), ("failed", 7, "FAIL")):
        times.record(record, name, times.timing(wall, wall / 2), outcome)
    times.update_table([record], {"kept", "failed", "new"}, table)
    equal(times.read_table(table), {"failed": (2, 2), "kept": (1, 1), "new": (3, 1.5)})


def test_a_short_run_defers_only_listed_tests_and_repeats(_t):
    listed = min(long_forms.NAMES)
    names = [listed, f"{listed}_again", "new.test", "across:new.test", f"{long_forms.SHORT_REPEATS[0]}new"]
    equal(list(filter(long_forms.is_deferred, names)), [listed, "across:new.test"])


def test_the_seed_chooses_no_tests_and_a_long_run_includes_all_deferred_ones(t):
    everything = {"what": catalog.DEFAULT_KINDS, "filter": [], "skip": [], "share": 1, "with_repeats": True}

    def chosen(**options):
        return catalog.choose(argparse.Namespace(**vars(t.suite.options) | everything | options))

    short, deferred = chosen(short=True, seed=1)
    require(short and deferred, f"{len(short)} tests run, and {len(deferred)} are deferred")
    equal(chosen(short=True, seed=2), (short, deferred))
    equal(sorted(chosen(short=False, seed=3)[0]), sorted(short + deferred))


def test_what_did_not_run_is_counted_by_its_reason(_t):
    told = report({"a": "skip", "b": "skip", "c": "deferred", "d": "pass", "e": "known"},
                  reasons={"a": "no\nroot", "b": "no root", "c": long_forms.REASON})
    found = main.omissions(list(pool.run_jobs([made("job", run=lambda: told)], 2, 600)), ["f"])
    equal((found["skipped", "no root"], found["deferred", long_forms.REASON], found.total()), (2, 2, 5))


def test_the_lists_of_the_runner_name_tests_that_exist(t):
    require(t.name in catalog.all_names(), "this test is missing")
