#!/usr/bin/env bash
# Runs tests/stages.sh and .ci/run with fake stages, and checks their order, their counts and which results a continued run reuses.
# shellcheck disable=SC2016  # an inner shell expands the quoted code
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-stages.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
unset TEST_SUMMARY TEST_SEED BUILD_DIR
export TMPDIR=$scratch POSTHORN_CI_DIR=$scratch
# The shim of a version manager would take most of the time.
PATH=/usr/bin:$PATH
mkdir "$scratch/tree"
cp -r --parents bootstrap.sh .ci/run .gitignore tests/stages tests/checks/history.py "$scratch/tree"
cat tests/stages.sh - >"$scratch/tree/tests/stages.sh" <<'FAKES'
prepare() { :; }
say() { :; }
for each in "${all_stages[@]}" system; do eval "stage_$each() { count 1 0; }"; done
stage_build() { :; }
eval "$DEFINITIONS"
FAKES
cd "$scratch/tree"

wrong=0
# expect RESULT DEFINITIONS ARGUMENT...: runs `command`. RESULT is its output, with only the name of each stage, and its exit code.
expect() {
  local found status=0
  found=$(DEFINITIONS=$2 "${command[@]}" "${@:3}" 2>"$scratch/errors") || status=$?
  found=$(awk '!/^The run took|^0 skipped, 0 deferred/ { printf "%s ", /reused from/ ? "reused:" $1 : $NF == "s" ? $1 : $0 }' <<<"$found")
  found=$(tr -s ' ' <<<"${found}exit $status")
  [[ $found != "$1" ]] || return 0
  printf 'with %s\n  expected: %s\n  found:    %s\n' "${*:2}" "$1" "$found"
  cat "$scratch/errors"
  wrong=1
}

command=(./bootstrap.sh test)
expect 'checks build unit smoke 3 passed, 0 failed exit 0' :
expect 'build dashboard system 2 passed, 0 failed exit 0' : --short suites cluster e2e dashboard
expect 'build system 1 passed, 0 failed exit 0' : e2e cluster
expect 'build sdk system java 3 passed, 0 failed exit 0' : java e2e sdk
expect 'skipped: no tool asan skipped 1 asan: no tool 1 skipped, 0 deferred 1 passed, 0 failed exit 0' \
  'stage_asan() { count 1 0; skip no\ tool; }' asan
expect 'asan deferred 5 asan: long forms 0 skipped, 5 deferred 1 passed, 0 failed exit 0' \
  'stage_asan() { count 1 0; omit deferred 2 long\ forms; omit skipped 0 none; omit deferred 3 long\ forms; }' asan
expect 'asan tsan 3 passed, 1 failed exit 1' 'stage_asan() { count 2 1; }' tsan asan
expect 'asan 1 passed, 1 failed exit 1' 'stage_asan() { count 1 0; false; count 1 0; }' asan
expect 'asan 0 passed, 1 failed exit 1' 'stage_asan() { count 0 0; }' asan
expect 'checks build unit smoke 1 passed, 3 failed exit 1' 'stage_build() { false; }'
expect ' exit 1' : no-such-stage
expect ' exit 1' TEST_SEED=x
expect ' exit 0' : --install-only

# Continued runs of `test all`.
few='list_steps() { echo build unit asan; }'
killed="$few"'; stage_asan() { count 1 0; kill -KILL $$; }'
from_start='build unit asan 2 passed, 0 failed exit 0'
expect ' exit 137' "$killed; stage_unit() { count 7 0; omit skipped 1 why; }" all
expect "$from_start" : unit asan
touch changed
expect "$from_start" "$few" all
rm changed
expect "$from_start" "$few" all --short
expect 'build reused:unit asan skipped 1 unit: why 1 skipped, 0 deferred 8 passed, 0 failed exit 0' "$few" all
expect "$from_start" "$few" all
# A stage is repeated if it failed, if it skipped a part, or if the tree changed while it ran.
for body in 'count 1 1' 'skip why >/dev/null' 'count 1 0; touch changed'; do
  expect ' exit 137' "$killed; stage_unit() { $body; }" all
  rm -f changed
  expect "$from_start" "$few" all
done

command=(.ci/run)
in_ci='checks build unit smoke tidy released sdk dashboard system'
TEST_SEED=5 expect "$in_ci 8 passed, 0 failed exit 0" 'stage_system() { is_short && ((seed == 1)) && count 1 0; }'
expect "$in_ci 7 passed, 1 failed exit 1" 'stage_unit() { false; }'
expect 'checks build unit smoke bootstrap 3 passed, 1 failed exit 1' 'prepare() { if wants sdk; then exit 1; fi; }'
exit "$wrong"
