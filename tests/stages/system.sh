# shellcheck shell=bash
# The stages that run real clients against an installed tree, through the scheduler tests/run.py. Read by tests/stages.sh.

: "${build_dir:?}" "${pika_archive:?}"  # from bootstrap.sh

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

scheduler() {
  # Debian's Python is the one that has Debian's packages.
  local python=python3
  [[ ! -x /usr/bin/python3 ]] || python=/usr/bin/python3
  "$python" tests/run.py "$@"
}

# schedule ARGUMENT...: runs the scheduler against the tree of install_tree, and counts what its last lines say. The arguments
# override the programs of the normal build.
schedule() {
  local tests=$build_dir/tests log=${install_root:?}/scheduler.log status=0 passed failed kind number reason
  scheduler --prefix "${installed:?}" --seed "${seed:?}" --times "${POSTHORN_TEST_TIMES:-$build_dir/test-times.tsv}" \
    --examples "$build_dir/examples" --faulty-node "$build_dir/node/faulty_node" --loader "$tests/e2e/loader" \
    --stored-actors "$tests/stores/stored_actors" --clockshift "$tests/clockshift/clockshift.so" \
    --powercut "$tests/powercut/powercut.so" --powercut-selftest "$tests/powercut/powercut_selftest" "$@" 2>&1 | tee "$log" || status=$?
  read -r passed failed < <(sed -n 's/^\([0-9]*\) passed, \([0-9]*\) failed.*/\1 \2/p' "$log" | tail -n 1) || return 1
  count "$passed" "$failed"
  while read -r number kind reason; do
    omit "${kind%:}" "$number" "$reason"
  done < <(grep -aE '^[0-9]+ (skipped|deferred): ' "$log")
  while read -r _ reason; do omit FAILED 1 "$reason"; done < <(grep -a -m 20 '^failed: ' "$log")
  return "$status"
}

stage_smoke() {
  install_tree
  schedule smoke
}

stage_system() {
  local kind
  local -a kinds=() options=()
  install_tree
  for kind in e2e cluster suites; do
    if wants "$kind"; then kinds+=("$kind"); fi
  done
  if wants e2e cluster suites dashboard; then
    node_modules
    options+=(--node-modules "$build_dir/suites/node_modules")
  fi
  if wants e2e cluster dashboard; then build_sdk; fi
  if wants suites; then options+=(--pika "subprojects/packagecache/$pika_archive"); fi
  if wants dashboard; then
    if has_node_20; then
      npm_tools dashboard
      kinds+=(browser)
      options+=(--shop "$build_dir/tests/dashboard/dashboard_shop")
    else
      skip 'the browser tests need Node.js 20 or newer'
    fi
  fi
  if is_short; then options+=(--short); fi
  if ((${#kinds[@]} > 0)); then schedule "${kinds[@]}" "${options[@]}"; fi
}

# The command line stays that of the normal build. The times of these slow nodes must not reach the table.
stage_asan_system() {
  local dir=$build_dir-asan
  configure_sanitizer "$dir" address
  build "$dir" node/posthornd node/faulty_node tests/ledger_node/ledger_node tests/theatre_node/theatre_node
  install_tree
  cp --remove-destination "$dir/node/posthornd" "$installed/bin/"
  node_modules
  build_sdk
  schedule e2e cluster --sanitized --short --faulty-node "$dir/node/faulty_node" --node-modules "$build_dir/suites/node_modules" \
    --times /dev/null
}
