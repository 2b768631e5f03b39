# shellcheck shell=bash
# The stages that read the sources and run none of the product. Read by tests/stages.sh.

: "${build_dir:?}"  # from bootstrap.sh

# The C++ that git tracks or would track; in an unpacked archive, what is there.
our_sources() {
  git ls-files --cached --others --exclude-standard -- '*.cpp' '*.hpp' 2>/dev/null ||
    find . \( -path './build*' -o -path './subprojects/*' \) -prune -o -type f \( -name '*.cpp' -o -name '*.hpp' \) -print
}

format_is_right() {
  local -a files
  mapfile -t files < <(our_sources)
  ((${#files[@]} > 0)) && printf '%s\0' "${files[@]}" | xargs -0 -n 200 -P "$(nproc)" clang-format --dry-run -Werror
}

stage_checks() {
  # Other versions of clang-format format some things differently.
  if [[ $(clang-format --version) == *' 14.'* ]]; then
    check 'the code is formatted' format_is_right
  else
    skip 'the format is checked with clang-format 14'
  fi
  check 'shellcheck finds nothing in shell scripts' tests/checks/lint.sh shell
  check 'pylint finds nothing in Python' tests/checks/lint.sh python
  check 'mypy finds nothing in typed Python' tests/checks/lint.sh types
  check 'the linters can fail' tests/checks/lint.sh --self-test
  check 'old files are recognized after a move' python3 tests/checks/history.py --self-test
  check 'changes to code are told from other changes' python3 tests/checks/code_changes.py --self-test
  check 'the check of optimized copies can fail' python3 tests/checks/hot_symbols.py --self-test
  check 'no failure of a stage is lost, in CI or in a continued run' tests/stages/self_test.sh
  check 'a build recovers from an update of system headers' tests/checks/updated_headers.sh
  check 'pages and comments name files that exist' python3 tests/checks/paths.py
  check 'the check of named files can fail' python3 tests/checks/paths.py --self-test
  check 'no command or dependency asks a registry for our names' python3 tests/checks/registry_names.py
  check 'the check of these names can fail' python3 tests/checks/registry_names.py --self-test
  check 'includes point down only' python3 tests/checks/includes.py
  check 'the check of includes can fail' python3 tests/checks/includes.py --self-test
  check 'there is one JSON parser, and no search in the text of an error' python3 tests/checks/single_ways.py
  check 'the check of these two can fail' python3 tests/checks/single_ways.py --self-test
  check 'every metric is in the manual' python3 tests/checks/metrics.py
  check 'the check of metrics can fail' python3 tests/checks/metrics.py --self-test
  check 'every numbered behaviour of AMQP has its line and its test' python3 tests/checks/behaviours.py
  check 'the check of behaviours can fail' python3 tests/checks/behaviours.py --self-test
  check 'every numbered behaviour of MQTT, STOMP and links has its line and its test' python3 tests/checks/cited_behaviours.py
  check 'the check of cited behaviours can fail' python3 tests/checks/cited_behaviours.py --self-test
  check 'all of the API has a comment, and Doxygen reads it' tests/checks/documentation.sh
  check 'the check of comments can fail' tests/checks/documentation.sh --self-test
  check 'the manual builds as a site' tests/checks/site.sh
  check 'the check of the site can fail' tests/checks/site.sh --self-test
}

stage_tidy() {
  local status=0
  local -a generated options=()
  if is_short; then options=(--max-files 150); fi
  # The benchmarks are not built by default, and neither are the headers of their schemas.
  mapfile -t generated < <(ninja -C "$build_dir" -t targets all | sed -n 's/^\(.*\.capnp\.h\): .*/\1/p')
  build "$build_dir" "${generated[@]}"
  python3 tests/checks/tidy.py "${options[@]}" "$build_dir" || status=$?
  if ((status == 77)); then
    skip 'this needs clang-tidy 14, a build by clang++ and the git history'
  else
    check 'clang-tidy finds nothing in new and changed C++' test "$status" = 0
    check 'clang-tidy can fail' python3 tests/checks/tidy.py --self-test
  fi
}

stage_separate() {
  local -a objects
  configure_dev
  build "${dev_dir:?}" build.ninja
  # The target `all` leaves out the benchmarks.
  mapfile -t objects < <(ninja -C "$dev_dir" -t targets all | sed -n 's/^\(bench\/.*\.cpp\.o\): .*/\1/p')
  check 'each source compiles on its own' build "$dev_dir" -k 0 all "${objects[@]}"
}
