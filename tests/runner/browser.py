"""Runs one file of dashboard/tests/browser in Chromium."""
import argparse
import contextlib
import ctypes
import json
import os
import pathlib
import subprocess
import tempfile

import ports
from one_test import suite
from runner import TESTS, long_forms
from runner.job import REASON_LENGTH, report

DASHBOARD = TESTS.parent / "dashboard"
PR_SET_CHILD_SUBREAPER = 36
LONG_FORM = "long form"  # dashboard/tests/browser/form.ts skips a test with this reason.


def files() -> list[str]:
    return sorted(each.name.removesuffix(".test.ts") for each in (DASHBOARD / "tests" / "browser").glob("*.test.ts"))


def _environment(options: argparse.Namespace) -> dict[str, str]:
    shop = {"POSTHORN_SHOP": os.path.abspath(options.shop)} if options.shop else {}
    demo = {"POSTHORN_DEMO": os.path.abspath(os.path.join(options.examples, "demo", "demo_node"))} if options.examples else {}
    modules = {"SUITE_NODE_MODULES": os.path.abspath(options.node_modules)} if options.node_modules else {}
    return {**os.environ, **shop, **demo, **modules, "POSTHORN_PREFIX": os.path.abspath(options.prefix),
            "POSTHORN_TEST_FORM": "short" if options.short else "long",
            "POSTHORN_LOADER": suite(options).loader(), "POSTHORN_TEST_PORT": str(ports.port_range(128).start)}


def _run_node(options: argparse.Namespace, file: str, results: pathlib.Path) -> subprocess.CompletedProcess[str]:
    bundle = f"node_modules/.browser/{file}.test.mjs"
    subprocess.run(["esbuild", f"tests/browser/{file}.test.ts", "--bundle", "--platform=node", "--format=esm",
                    "--external:playwright-core", "--log-level=warning", f"--outfile={bundle}"], cwd=DASHBOARD, check=True)
    # Chromium's processes outlive their parents. Adopting them adds their CPU time to the job's.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    done = subprocess.run(["node", "--test", "--test-reporter=spec", "--test-reporter-destination=stdout",
                           f"--test-reporter={TESTS / 'suites/node/reporter.mjs'}", f"--test-reporter-destination={results}", bundle],
                          cwd=DASHBOARD, env=_environment(options), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    return done


def run_file(options: argparse.Namespace, file: str) -> report:
    name = f"browser.{file}"
    if int(subprocess.check_output(["node", "--version"], text=True)[1:].split(".")[0]) < 20:
        print(f"skip  {name}  (needs Node.js 20 or newer)")
        return report({name: "skip"}, reasons={name: "needs Node.js 20 or newer"})
    if not (DASHBOARD / "node_modules" / "playwright-core").exists():
        print(f"FAIL  {name}  playwright-core is missing: run `npm ci` in {DASHBOARD}")
        return report({name: "FAIL"})
    with tempfile.NamedTemporaryFile("r", encoding="utf-8", prefix="posthorn-browser-") as results:
        done = _run_node(options, file, pathlib.Path(results.name))
        tests = [json.loads(line) for line in results]
    outcomes, reasons = {}, {}
    for each in tests:
        test = f"{name} > {each['id']}"
        outcomes[test] = each["outcome"]
        if each["outcome"] == "skip":
            outcomes[test], reasons[test] = ("deferred", long_forms.REASON) if each["detail"] == LONG_FORM else ("skip", each["detail"])
        elif each["outcome"] == "FAIL":
            reasons[test] = each["detail"][:REASON_LENGTH]
        print(f"{outcomes[test]}  {test}  {each['seconds']:.2f} s")
    if done.returncode or not tests:
        if "FAIL" not in outcomes.values():
            outcomes[name] = "FAIL"
            print(f"FAIL  {name}  node ended with {done.returncode} after {len(tests)} tests")
        print(done.stdout)
    return report(outcomes, reasons=reasons)
