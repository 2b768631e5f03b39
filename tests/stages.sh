# shellcheck shell=bash
# The stages of `./bootstrap.sh test`, and their counts. Read by bootstrap.sh, which brings configure, build and say.
#
# A stage is a function that prints what it does, and calls `count PASSED FAILED` as often as it likes. A stage that
# ends with an error without having counted a failure is one failure: nothing that went wrong adds up to a pass.

: "${build_dir:?}" "${pika_archive:?}"  # from bootstrap.sh
readonly all_stages=(checks unit dashboard e2e suites cluster install package source fuzz asan tsan)
# Compiled in half the time without optimization; the model tests of mailbox/ have it all the same (mailbox/meson.build).
readonly sanitizer_options=(-Doptimization=0 -Dwerror=false -Db_lundef=false)

# The C++ that is ours: what git knows or could know, or (in an unpacked archive) what lies there.
our_sources() {
  git ls-files --cached --others --exclude-standard -- '*.cpp' '*.hpp' 2>/dev/null ||
    find . \( -path './build*' -o -path './subprojects/*' \) -prune -o -type f \( -name '*.cpp' -o -name '*.hpp' \) -print
}

count() { echo "$1 $2" >>"$counts"; }

# check TEXT COMMAND...: one thing that passes or fails.
check() {
  local text=$1
  shift
  if "$@"; then
    echo "ok    $text"
    count 1 0
  else
    echo "FAILED  $text"
    count 0 1
  fi
}

format_is_right() {
  local -a files
  mapfile -t files < <(our_sources)
  ((${#files[@]} > 0)) && clang-format --dry-run -Werror "${files[@]}"
}

stage_checks() {
  # Other versions of clang-format see some things differently.
  if [[ $(clang-format --version) == *' 14.'* ]]; then
    check 'the code is formatted' format_is_right
  else
    echo 'skipped: the format is checked with clang-format 14'
  fi
  check 'shellcheck finds nothing in shell scripts' tests/checks/lint.sh shell
  check 'pylint finds nothing in Python' tests/checks/lint.sh python
  check 'mypy finds nothing in Python that is installed' tests/checks/lint.sh types
  check 'the linters can fail' tests/checks/lint.sh --self-test
  check 'clang-tidy can fail' python3 tests/checks/tidy.py --self-test
  check 'pages and comments name files that are there' python3 tests/checks/paths.py
  check 'the check of named files can fail' python3 tests/checks/paths.py --self-test
  check 'includes point down only' python3 tests/checks/includes.py
  check 'the check of includes can fail' python3 tests/checks/includes.py --self-test
  check 'every numbered behaviour of AMQP has its line and its test' python3 tests/checks/behaviours.py
  check 'the check of behaviours can fail' python3 tests/checks/behaviours.py --self-test
  check 'all of the interface has a comment, and Doxygen reads it' tests/checks/documentation.sh
  check 'the check of comments can fail' tests/checks/documentation.sh --self-test
}

# catch2 DIR SUITE [WRAPPER...]: runs the built unit tests, and counts their test cases.
catch2() {
  local dir=$1 suite=$2 status=0
  shift 2
  rm -f "$dir"/meson-logs/*.catch2.xml
  "$@" meson test -C "$dir" --no-rebuild --print-errorlogs --timeout-multiplier 3 --suite "posthorn:$suite" || status=$?
  local passed failed
  read -r passed failed < <(python3 tests/catch2_counts.py "$dir"/meson-logs/*.catch2.xml)
  count "$passed" "$failed"
  return "$status"
}

# The build that `run` uses, with the tests that `run` leaves out.
build_normally() {
  configure "$build_dir" -Dtests=true
  if ! python3 -c 'import json, sys
sys.exit(not any(o["name"] == "tests" and o["value"] for o in json.load(open(sys.argv[1]))))' \
    "$build_dir/meson-info/intro-buildoptions.json"; then
    quietly meson setup --reconfigure "$build_dir" -Dtests=true
  fi
  build "$build_dir"
}

stage_unit() {
  build_normally
  catch2 "$build_dir" unit
  grep -a '^simulator:\|^whole nodes:' "$build_dir/meson-logs/testlog.txt" || true
  check 'clang-tidy finds nothing in the C++ that was changed' python3 tests/checks/tidy.py "$build_dir"
  check 'mailboxes do what their model does, 100,000 times' "$build_dir/tests/mailbox_test" '[.long]'
}

build_asan() {
  configure "$build_dir-asan" -Dsanitize=address "${sanitizer_options[@]}"
  # The benchmarks, too: nobody runs them here, but they have to compile.
  build "$build_dir-asan" unit_tests bench/micro/bench_micro bench/actors/bench_actors
}

stage_asan() {
  build_asan
  catch2 "$build_dir-asan" unit
}

build_tsan() {
  configure "$build_dir-tsan" -Dsanitize=thread "${sanitizer_options[@]}"
  build "$build_dir-tsan" concurrency_tests
}

stage_tsan() {
  build_tsan
  # ThreadSanitizer of gcc 12 does not start where the kernel spreads addresses over too many bits.
  local -a wrapper=(setarch "$(uname -m)" --addr-no-randomize)
  "${wrapper[@]}" true 2>/dev/null || wrapper=()
  catch2 "$build_dir-tsan" concurrency "${wrapper[@]}"
}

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

# Installs the normal build into a folder of its own, and sets `installed` to its prefix there.
install_tree() {
  build_normally
  install_root=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-install.XXXXXX")
  trap 'rm -rf "$install_root"' EXIT
  DESTDIR=$install_root meson install -C "$build_dir" --no-rebuild --quiet
  installed=$(find "$install_root" -path '*/bin/posthornd' -print -quit)
  installed=${installed%/bin/posthornd}
  [[ -n $installed ]]
}

stage_install() {
  install_tree
  check 'all is installed, and the library can be used' tests/install/check.sh "$installed"
  check 'commands and routes answer as at the release 5f52802' tests/install/released_script.py "$installed"
  check 'the check of these answers can fail' tests/install/released_script.py --self-test
  check 'projects with schemas of their own are built with CMake and Meson, and run' tests/install/outside.sh "$installed"
}

stage_source() {
  check 'a project that has this tree as a part of it is built, and runs' tests/install/from_source.sh
}

# Packages of this tree, twice, the first time with a lower version; and what becomes of them on a system without compilers.
stage_package() {
  # shellcheck source=deploy/package.sh
  . deploy/package.sh
  local suite older root
  suite=$(os_release VERSION_CODENAME)
  older=$build_dir-roots/older
  DEB_BUILD_OPTIONS=noautodbgsym PACKAGE_VERSION=0.0.1 package_for "$suite" with_own_headers
  rm -rf "$older"
  cp -r "packages/$suite" "$older"
  package_for "$suite" with_own_headers
  check 'lintian finds nothing in the packages' lintian --allow-root --fail-on error,warning "packages/$suite"/*.deb
  root=$build_dir-roots/tried
  as_root rm -rf "$root"
  as_root cp -a --reflink=auto "$build_dir-roots/$suite" "$root"
  as_root cp "$older"/posthorn_*.deb "$root/tmp/"
  quietly in_root "$root" sh -c 'apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    amqp-tools /tmp/*.deb && rm /tmp/*.deb'
  check 'they are installed, upgraded, removed and purged, and no message is lost' \
    as_root unshare --mount --net --pid --fork --kill-child python3 tests/install/packages.py "$root" "packages/$suite"
}

# The tools of the dashboard's lock file, beside its sources; installed anew when the lock file has changed.
dashboard_tools() {
  local installed=dashboard/node_modules/installed-lock.json
  cmp -s dashboard/package-lock.json "$installed" && return 0
  (cd dashboard && quietly npm ci --ignore-scripts --no-audit --no-fund)
  cp dashboard/package-lock.json "$installed"
}

# dashboard_tests SCRIPT: runs tests of the dashboard's package.json, and counts them.
dashboard_tests() {
  local log status=0 passed failed
  log=$(mktemp)
  npm --prefix dashboard run --silent "$1" | tee "$log" || status=$?
  passed=$(sed -n 's/^# pass //p' "$log")
  failed=$(sed -n 's/^# fail //p' "$log")
  rm -f "$log"
  count "${passed:-0}" "${failed:-0}"
  return "$status"
}

in_dashboard() { (cd dashboard && "$@"); }
is_beyond_a_budget() { ! dashboard/bundle.py --folder "$1" --within 1 1 2>/dev/null; }

stage_dashboard() {
  install_tree
  dashboard_tools
  local scratch=$install_root/dashboard
  check 'the dashboard is within its budget' dashboard/bundle.py --folder "$scratch/files" --within 90 150
  check 'the check of the budget can fail' is_beyond_a_budget "$scratch/files"
  check 'its types are right' in_dashboard npm run --silent types
  check 'biome finds nothing in it' in_dashboard npm run --silent lint
  local status=0
  dashboard_tests unit || status=$?
  if (($(node -p 'parseInt(process.versions.node)') >= 20)); then
    POSTHORN_PREFIX=$installed POSTHORN_SHOP=$(realpath "$build_dir/tests/dashboard/dashboard_shop") \
      POSTHORN_LOADER=$(realpath "$build_dir/tests/e2e/loader") dashboard_tests browser || status=$?
  else
    echo 'skipped: the browser tests need Node.js 20 or newer'
  fi
  return "$status"
}

# python_tests LOG COMMAND...: runs one of our Python runners, and counts what its last line says.
python_tests() {
  local log=$1 passed failed status=0
  shift
  # Debian's Python is the one that has Debian's packages.
  local python=python3
  [[ ! -x /usr/bin/python3 ]] || python=/usr/bin/python3
  PYTHONDONTWRITEBYTECODE=1 "$python" "$@" 2>&1 | tee "$log" || status=$?
  if read -r passed failed < <(sed -n 's/^\([0-9]*\) passed, \([0-9]*\) failed.*/\1 \2/p' "$log" | tail -n 1); then
    count "$passed" "$failed"
  else
    status=1
  fi
  return "$status"
}

# end_to_end OPTION...: runs tests of tests/e2e against the installed tree.
end_to_end() {
  local tests=$build_dir/tests
  python_tests "$install_root/e2e.log" tests/e2e/run.py --prefix "$installed" \
    --examples "$build_dir/examples" --faulty-node "$build_dir/node/faulty_node" --loader "$tests/e2e/loader" \
    --node-modules "$build_dir/suites/node_modules" --stored-actors "$tests/stores/stored_actors" \
    --clockshift "$tests/clockshift/clockshift.so" \
    --powercut "$tests/powercut/powercut.so" --powercut-selftest "$tests/powercut/powercut_selftest" "$@"
}

stage_e2e() {
  install_tree
  node_modules
  end_to_end --jobs 3 --skip ^cluster_
}

# The tests of clusters, and others with the clients on another node than the queues: the numbered behaviours, and a share of the
# rest that the seed chooses, but for those that need the processors to themselves. Half of the tests of quorum queues and streams
# run with three replicas. tests/e2e/README.md has the long forms.
stage_cluster() {
  install_tree
  node_modules
  local status=0
  end_to_end --jobs 3 --filter ^cluster_ || status=$?
  end_to_end --jobs 3 --across --always ^behaviours_ --share 10 --skip ^pressure. --messages 1000000 || status=$?
  end_to_end --jobs 3 --replicated --filter ^behaviours_consuming. --filter ^behaviours_expiry --filter ^quorum_timing. \
    --filter ^deliveries. --filter ^streams. --share 2 || status=$?
  return "$status"
}

# The Node.js packages of the lock file, in the build directory; installed anew when the lock file has changed.
node_modules() {
  local dir=$build_dir/suites
  cmp -s tests/suites/node/package-lock.json "$dir/installed-lock.json" && return 0
  mkdir -p "$dir"
  rm -f "$dir/installed-lock.json"
  cp tests/suites/node/package.json tests/suites/node/package-lock.json "$dir/"
  (cd "$dir" && quietly npm ci --ignore-scripts --no-audit --no-fund)
  cp "$dir/package-lock.json" "$dir/installed-lock.json"
}

stage_suites() {
  install_tree
  node_modules
  python_tests "$install_root/suites.log" tests/suites/run.py --prefix "$installed" \
    --pika "subprojects/packagecache/$pika_archive" --node-modules "$build_dir/suites/node_modules"
}

# choose_stages [STAGE...]: all, if none is named.
choose_stages() {
  local stage
  stages=("$@")
  ((${#stages[@]} > 0)) || stages=("${all_stages[@]}")
  for stage in "${stages[@]}"; do
    [[ " ${all_stages[*]} " == *" $stage "* ]] || fail "there is no stage '$stage'; there are: ${all_stages[*]}."
  done
}

# build_ahead STAGE: the stages from `dashboard` to `package` wait much. Meanwhile the builds that later stages need get the processor
# time that nobody wants. A build that fails here fails again in its own stage, and is shown there.
build_ahead() {
  local later
  case $1 in
    dashboard)
      (
        chrt --idle --pid 0 "$BASHPID"
        for later in fuzz asan tsan; do
          if [[ " ${stages[*]} " == *" $1 "*"$later "* ]]; then "build_$later"; fi
        done
      ) </dev/null >/dev/null 2>&1 &
      ;;
    fuzz | asan | tsan) wait ;;
  esac
}

run_stages() {
  local stage started status passed failed total_passed=0 total_failed=0
  local -a summary=()
  counts=$(mktemp "${TMPDIR:-/tmp}/posthorn-counts.XXXXXX")
  for stage in "${stages[@]}"; do
    say "Stage $stage"
    : >"$counts"
    started=$SECONDS
    build_ahead "$stage"
    # Not in a condition: bash would then go on after errors inside of the stage.
    set +e
    (set -eo pipefail; "stage_$stage") </dev/null
    status=$?
    set -e
    read -r passed failed < <(awk '{ p += $1; f += $2 } END { print p + 0, f + 0 }' "$counts")
    if ((status != 0 && failed == 0)); then failed=1; fi
    if ((passed + failed == 0)); then failed=1; fi
    summary+=("$(printf '%-8s %6d passed %4d failed %6d s' "$stage" "$passed" "$failed" $((SECONDS - started)))")
    ((total_passed += passed, total_failed += failed)) || true
  done
  rm -f "$counts"
  say "Summary"
  printf '%s\n' "${summary[@]}"
  echo "$total_passed passed, $total_failed failed"
  ((total_failed == 0))
}
