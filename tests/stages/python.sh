# shellcheck shell=bash
# Checks and tests the package in sdk/python, as a part of the stage `sdk`. Read by tests/stages.sh.

readonly python_cache=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn
readonly current_python=$python_cache/python/bin
# These use the SDK, so its tools check them.
readonly python_programs=(../../examples/demo/worker.py ../../examples/reports ../../examples/storefront ../../tests/languages
  ../../tests/attempt_service/payments.py ../../tests/mistaken_service)
# These depend on the version of Python or of websockets, so the short form also runs them with the oldest ones.
readonly version_dependent_tests=(tests/code_check
  tests/test_{codec,hints,trailer,digests,forgotten_work,unawaited,workflow_asyncio,replay_vectors,client,worker,real_workflows}.py)

in_python_sdk() { (cd sdk/python && "$@"); }
run_ruff() { in_python_sdk "$current_python/ruff" "$@" --quiet --no-cache --config pyproject.toml; }
run_mypy() { in_python_sdk "$current_python/mypy" --strict --no-error-summary --cache-dir "$python_cache/sdk-mypy" "$@"; }

python_tools_find_faults() {
  local fault=${install_root:?}/fault.py output
  printf 'import os\ndef half(number): return number / 2\n' >"$fault"
  ! output=$(run_ruff check "$fault") && [[ $output == *F401* ]] || return 1
  ! output=$(run_mypy "$fault") && [[ $output == *no-untyped-def* ]]
}

# Prints what the linters of a new project report for its app.py with the code from stdin added.
lint_python_template() (
  local project=$install_root/python-template file
  mkdir -p "$project"
  for file in app.py pyproject.toml; do sed 's/@NAME@/shop/' "cli/templates/python/$file.in" >"$project/$file"; done
  cat >>"$project/app.py"
  export MYPYPATH=$PWD/sdk/python/src
  cd "$project" || exit
  "$current_python/ruff" check --quiet --no-cache 2>&1
  "$current_python/mypy" --no-error-summary --follow-imports=silent --cache-dir "$python_cache/template-mypy" 2>&1
)

python_template_finds_faults() {
  local output rule
  output=$(lint_python_template </dev/null) && [[ -z $output ]] || return 1
  output=$(lint_python_template <<'PYTHON'
async def order(w: posthorn.WorkflowContext) -> None:
    import asyncio, time
    for seat in "ab":
        w.step(lambda: seat)
    if order(w):
        asyncio.create_task(order(w))
    w.sleep(1)
    time.sleep(1)
PYTHON
  ) && return 1
  for rule in unused-awaitable truthy-bool ASYNC251 B023 RUF006; do [[ $output == *"$rule"* ]] || return 1; done
}

python_examples_have_right_types() {
  python3 sdk/python/tests/manual_examples.py "$install_root/python-examples" && run_mypy "$install_root/python-examples"
}

# run_pytest PYTHON NAME [FILE...]
run_pytest() {
  local log=$install_root/pytest-$2.log status=0 passed skipped
  # A test that hangs must not use up the time of CI.
  in_python_sdk env "POSTHORND=${installed:?}/bin/posthornd" "PYTHONPATH=$PWD/sdk/python/src" \
    timeout 900 "$1" -m pytest -q -p no:cacheprovider --basetemp "$install_root/pytest-$2" "${@:3}" >"$log" 2>&1 || status=1
  if ((status == 0)); then tail -n 1 "$log"; else echo "FAILED  the tests of the Python SDK with $2 libraries" && cat "$log"; fi
  passed=$(tail -n 1 "$log" | grep -oP '\d+(?= passed)') || status=1
  count "${passed:-0}" "$status"
  if skipped=$(tail -n 1 "$log" | grep -oP '\d+(?= skipped)'); then omit skipped "$skipped" "tests of the Python SDK that cannot run with $2 libraries"; fi
}

test_python_sdk() {
  if [[ ! -f $current_python/../wanted.txt ]]; then
    skip 'the lint of the Python SDK and its tests with current libraries need micromamba'
    run_pytest /usr/bin/python3 system
    return
  fi
  check 'ruff finds nothing in the Python SDK and its tests' run_ruff check . "${python_programs[@]}"
  check 'the Python SDK is formatted' run_ruff format --diff . "${python_programs[@]}"
  check 'the types of the Python SDK are right' run_mypy
  check 'the types of the Python examples in the manual are right' python_examples_have_right_types
  check 'ruff and mypy can fail' python_tools_find_faults
  check "the linters of a new Python project find a missing await" python_template_finds_faults
  run_pytest "$current_python/python" current
  if is_short; then
    run_pytest /usr/bin/python3 system "${version_dependent_tests[@]}"
    omit deferred 1 'the other tests of the Python SDK with the oldest Python'
  else
    run_pytest /usr/bin/python3 system
  fi
}
