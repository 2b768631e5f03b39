# shellcheck shell=bash
# `./bootstrap.sh dev`: builds one file of unit tests, and runs it. Read by tests/stages.sh.

readonly dev_dir=${build_dir:?}-dev

# Without unity, an edit recompiles only the files that it affects.
configure_dev() { configure "$dev_dir" -Dunity=off -Doptimization=0 -Ddashboard=disabled; }

# find_test NAME: prints the path below tests/ of the one test file that NAME stands for, without `.cpp`.
find_test() {
  local name=${1#./} file
  local -a found=()
  name=${name%.cpp}
  while read -r file; do
    if [[ /tests/$file == */"${name%_test}"_test.cpp ]]; then found+=("${file%.cpp}"); fi
  done < <(cd tests && ./list_tests.sh ./*/ | cut -c 3-)
  ((${#found[@]} > 0)) || fail "no file of unit tests is named '$1'; give one such as 'stash' or tests/durable/turns/stash_test.cpp."
  ((${#found[@]} == 1)) || fail "'$1' names several files; give one of: ${found[*]}"
  echo "${found[0]}"
}

# inputs_of PROGRAM: prints its objects and libraries, or nothing if the build has no such program.
inputs_of() { ninja -C "$dev_dir" -t query "$1" 2>/dev/null | sed -n 's/^ *\(| \)\?\([^/ ][^ ]*\.[oa]\)$/\2/p' || true; }

# run_test_file FILE [ARGUMENT...]: FILE is a result of find_test. The arguments are Catch2's.
run_test_file() {
  local program=tests/${1//\//-}
  local -a inputs
  if [[ ! -f $dev_dir/build.ninja ]]; then
    say "Building in $dev_dir; the first test of a layer compiles all layers below it"
    configure_dev
  elif [[ -z $(inputs_of "$program") ]]; then
    quietly meson setup --reconfigure "$dev_dir"
  fi
  # Most tests of the lower layers start no whole node, and so link without the layers above durable/.
  mapfile -t inputs < <(inputs_of "$program-small")
  if ((${#inputs[@]} > 0)); then
    build "$dev_dir" "${inputs[@]}" >&2
    if run_ninja "$dev_dir" "$program-small" &>/dev/null; then program+=-small; fi
  fi
  build "$dev_dir" "$program" >&2
  exec "$dev_dir/$program" --order decl --rng-seed "${TEST_SEED:-1}" "${@:2}"
}
