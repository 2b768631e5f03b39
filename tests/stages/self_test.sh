#!/usr/bin/env bash
# Runs tests/stages.sh with stand-ins for the stages, and checks its order, its counts and which passes it records.
# shellcheck disable=SC2016  # an inner shell expands the quoted code
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# run_with DEFINITIONS ARGUMENT...: prints the recorded passes, the stages, the last line of the summary and the exit code.
run_with() {
  local output status=0
  output=$(env -u TEST_SUMMARY build_dir=none pika_archive=none bash -c '
    set -euo pipefail
    say() { :; }
    fail() { exit 2; }
    . tests/stages.sh
    plan() { if [[ $1 == clean ]]; then echo commit; else echo "recorded:$2"; fi; }
    for each in "${all_stages[@]}" system; do eval "stage_$each() { count 1 0; }"; done
    stage_build() { :; }
    eval "$0"
    choose_stages "$@"
    run_stages' "$@") || status=$?
  echo "$(awk '{ printf "%s ", $NF == "s" ? $1 : $0 }' <<<"$output" | sed 's/0 skipped, 0 deferred //; s/  */ /g')exit $status"
}

wrong=0
# expect RESULT DEFINITIONS ARGUMENT...
expect() {
  local found
  found=$(run_with "${@:2}")
  [[ $found != "$1" ]] || return 0
  printf 'with %s\n  expected: %s\n  found:    %s\n' "${*:2}" "$1" "$found"
  wrong=1
}

expect 'checks build unit smoke 3 passed, 0 failed exit 0' :
expect 'recorded:system build dashboard system 2 passed, 0 failed exit 0' : --changed suites cluster e2e dashboard
expect 'build system 1 passed, 0 failed exit 0' : e2e cluster
expect 'build sdk system 2 passed, 0 failed exit 0' : e2e sdk
expect 'recorded:asan asan 1 passed, 0 failed exit 0' : asan
expect 'asan 1 passed, 0 failed exit 0' 'plan() { [[ $1 == clean ]] || echo recorded; }' asan
expect 'skipped: no tool asan skipped 1 asan: no tool 1 skipped, 0 deferred 1 passed, 0 failed exit 0' \
  'stage_asan() { count 1 0; skip no\ tool; }' asan
expect 'recorded:asan asan deferred 5 asan: long forms 0 skipped, 5 deferred 1 passed, 0 failed exit 0' \
  'stage_asan() { count 1 0; omit deferred 2 long\ forms; omit skipped 0 none; omit deferred 3 long\ forms; }' asan
expect 'recorded:tsan asan tsan 3 passed, 1 failed exit 1' 'stage_asan() { count 2 1; }' tsan asan
expect 'asan 1 passed, 1 failed exit 1' 'stage_asan() { count 1 0; false; count 1 0; }' asan
expect 'asan 0 passed, 1 failed exit 1' 'stage_asan() { count 0 0; }' asan
expect 'checks build unit smoke 1 passed, 3 failed exit 1' 'stage_build() { false; }'
expect ' exit 2' : no-such-stage
exit "$wrong"
