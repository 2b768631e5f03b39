# shellcheck shell=bash
# The stage that runs the fuzzers. Read by tests/stages.sh.

: "${build_dir:?}"  # from bootstrap.sh

# fuzz_one PROGRAM: starts from the corpus, and keeps what it finds, crashes too, under the build directory.
fuzz_one() {
  local program=$1 name found
  name=$(basename "$program" _fuzz)
  found=$(dirname "$program")/found/$name
  mkdir -p "$found" "tests/fuzz/corpus/$name"
  "$program" -max_total_time="${FUZZ_SECONDS:-20}" -timeout=10 -rss_limit_mb=2048 -verbosity=0 \
    -print_final_stats=1 -artifact_prefix="$found/" "$found" "tests/fuzz/corpus/$name" >"$found.log" 2>&1
}

build_fuzz() {
  [[ ${CXX:-} == *clang* ]] || local CXX=''
  configure "$build_dir-fuzz" -Dfuzz=true -Db_sanitize=address,undefined -Db_lundef=false
  build "$build_dir-fuzz"
}

stage_fuzz() {
  build_fuzz
  local -a programs running=()
  local program
  mapfile -t programs < <(find "$build_dir-fuzz/tests/fuzz" -maxdepth 1 -type f -name '*_fuzz' | sort)
  if ((${#programs[@]} == 0)); then
    echo 'there are no fuzzers'
    return 1
  fi
  # As many at a time as there are processors.
  local -A pid_of=()
  for program in "${programs[@]}"; do
    if ((${#running[@]} >= $(nproc))); then
      fuzz_result "${running[0]}"
      running=("${running[@]:1}")
    fi
    fuzz_one "$program" &
    pid_of[$program]=$!
    running+=("$program")
  done
  for program in "${running[@]}"; do fuzz_result "$program"; done
}

# Waits for one fuzzer, and counts it. Reads stage_fuzz's pid_of.
fuzz_result() {
  local program=$1 name log
  name=$(basename "$program" _fuzz)
  log=$(dirname "$program")/found/$name.log
  if wait "${pid_of[$program]}"; then
    echo "ok    $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") inputs"
    count 1 0
  else
    echo "FAILED  $name"
    tail -n 60 "$log"
    count 0 1
  fi
}
