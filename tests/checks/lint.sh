#!/usr/bin/env bash
# Runs a linter over the files of its language, except those that are older than the linters (tests/checks/history.py).
#
# usage: lint.sh shell|python|types     shellcheck; pylint, with the checks of .pylintrc; mypy, over the files of `typed` below
#        lint.sh --self-test            each of them has to find a planted fault
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export PYTHONDONTWRITEBYTECODE=1

# Python that is installed, that makes what is installed, or that decides what CI runs.
readonly typed=('deploy/*.py' gateway/kafka/generate.py bench/{backlog,backlog_load,cases,launcher,live_load,live_updates,results_page,run,shards,workers}.py 'docs/doxygen/*.py'
  tests/checks/{cached_pylint,cited_behaviours,code_changes,history,hot_symbols,npm_package,registry_names,result_cache,tidy}.py)

# list PATTERN...: sets `files`.
list() {
  local listed
  listed=$(python3 tests/checks/history.py "$@")
  mapfile -t files <<<"$listed"
}

lint_shell() { shellcheck --external-sources --source-path=. "$@"; }
lint_python() { python3 tests/checks/cached_pylint.py "$@"; }
lint_types() {
  MYPYPATH=sdk/python/src mypy --strict --follow-imports=silent --cache-dir="${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/mypy" --no-error-summary "$@"
}

# must_find TEXT COMMAND...
must_find() {
  local text=$1 output
  shift
  if output=$("$@" 2>&1) || [[ $output != *"$text"* ]]; then
    printf '%s did not find the planted fault:\n%s\n' "$1" "$output"
    exit 1
  fi
}

case ${1:-} in
  shell)
    list '*.sh'
    lint_shell "${files[@]}" .ci/run
    ;;
  python)
    list '*.py'
    # The stage `sdk` lints these with ruff.
    mapfile -t files < <(printf '%s\n' "${files[@]}" | grep -vE '^(sdk/python|examples/storefront|tests/languages|tests/mistaken_service)/|^examples/demo/worker|^tests/attempt_service/payments')
    lint_python "${files[@]}"
    ;;
  types)
    list "${typed[@]}"
    lint_types "${files[@]}"
    ;;
  --self-test)
    scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-lint.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    # shellcheck disable=SC2016  # the planted script has to have it
    printf '#!/bin/sh\nrm $1\n' >"$scratch/fault.sh"
    must_find SC2086 lint_shell "$scratch/fault.sh"
    printf 'def half(number: int) -> int:\n    return str(number)\n' >"$scratch/wrong_type.py"
    must_find return-value lint_types "$scratch/wrong_type.py"
    # The cached result of a clean file must not hide a fault that is added to it.
    export XDG_CACHE_HOME=$scratch
    printf 'def half(number):\n    return number / 2\n' >"$scratch/fault.py"
    lint_python "$scratch/fault.py"
    printf 'def half(number):\n    return numbr / 2\n' >"$scratch/fault.py"
    must_find undefined-variable lint_python "$scratch/fault.py"
    ;;
  *)
    echo 'usage: lint.sh shell|python|types|--self-test' >&2
    exit 2
    ;;
esac
