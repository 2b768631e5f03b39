# shellcheck shell=bash
# The normal build, and the stages that run unit tests, with and without sanitizers. Read by tests/stages.sh.

: "${build_dir:?}"  # from bootstrap.sh

# configure_sanitizer DIR SANITIZER: without optimization it compiles in half the time. mailbox/ is optimized anyway, for its models.
configure_sanitizer() { configure "$1" "-Dsanitize=$2" -Doptimization=0 -Dquick=true -Dwerror=false -Db_lundef=false; }

# The build that `run` uses, with the tests that `run` leaves out.
stage_build() {
  configure "$build_dir" -Dtests=true -Dquick=true
  if ! python3 -c 'import json, sys
sys.exit(not any(o["name"] == "tests" and o["value"] for o in json.load(open(sys.argv[1]))))' \
    "$build_dir/meson-info/intro-buildoptions.json"; then
    quietly meson setup --reconfigure "$build_dir" -Dtests=true
  fi
  build "$build_dir"
}

# catch2 DIR SUITE: runs unit tests that are built, and counts their test cases.
catch2() {
  local dir=$1 suite=$2 status=0 passed failed kind reason
  local -a wrapper=()
  # The simulator takes over half an hour under AddressSanitizer.
  local multiplier=3
  if [[ $dir != "$build_dir" ]]; then multiplier=8; fi
  # ThreadSanitizer does not start where the kernel randomizes too many bits of an address.
  if [[ $suite == concurrency ]] && setarch "$(uname -m)" --addr-no-randomize true 2>/dev/null; then
    wrapper=(setarch "$(uname -m)" --addr-no-randomize)
  fi
  rm -f "$dir"/meson-logs/*.catch2.xml
  "${wrapper[@]}" meson test -C "$dir" --no-rebuild --print-errorlogs --timeout-multiplier "$multiplier" --suite "posthorn:$suite" \
    --test-args="--rng-seed ${seed:?}" || status=$?
  {
    read -r passed failed
    count "$passed" "$failed"
    while read -r kind reason; do omit "$kind" 1 "$reason"; done
  } < <(python3 tests/catch2_counts.py "$dir"/meson-logs/*.catch2.xml)
  return "$status"
}

stage_unit() {
  local status=0
  python3 tests/checks/hot_symbols.py "$build_dir" || status=$?
  if ((status == 77)); then
    omit skipped 1 'only a quick build mixes optimized and unoptimized code'
  else
    check 'the node uses the optimized copy of each shared function' test "$status" = 0
  fi
  # Half of the programs mostly wait, so twice as many as there are CPU cores run at a time.
  MESON_TESTTHREADS=$((2 * $(nproc))) catch2 "$build_dir" unit
  grep -a '^simulator:\|^whole nodes:' "$build_dir/meson-logs/testlog.txt" || true
}

# simulate PROGRAM TAG COUNT
simulate() { check "$3 histories of $2" env "SIMULATOR_COUNT=$3" "$build_dir/tests/$1" "$2" --rng-seed "$seed"; }

stage_models() {
  simulate cluster_test '[simulator]' 1000
  simulate cluster_test '[group-faults]' 100
  simulate simulator_test '[storm]' 300
  simulate simulator_test '[progress]' 100
  test_many_sagas
  check 'mailboxes do what their model does, 100,000 times' "$build_dir/tests/mailbox_test" '[.long]' --rng-seed "$seed"
}

# sanitize STAGE SANITIZER SUITE [BENCHMARK...]: the benchmarks are not run, but they have to compile.
sanitize() {
  local dir=$build_dir-$1 sanitizer=$2 suite=$3
  configure_sanitizer "$dir" "$sanitizer"
  build "$dir" "${suite}_tests" "${@:4}"
  catch2 "$dir" "$suite"
}

stage_asan() { sanitize asan address unit bench/micro/bench_micro bench/actors/bench_actors; }
stage_tsan() { sanitize tsan thread concurrency; }
