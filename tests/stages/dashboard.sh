# shellcheck shell=bash
# The checks of the dashboard that need no browser; tests/stages/system.sh runs the others. Read by tests/stages.sh.

# npm_tools FOLDER: installs the packages of its lock file there, if that file has changed.
npm_tools() {
  local copy=$1/node_modules/installed-lock.json
  cmp -s "$1/package-lock.json" "$copy" && return 0
  (cd "$1" && quietly npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier)
  cp "$1/package-lock.json" "$copy"
}

# count_node_tests LOG COMMAND...: the command prints TAP. It is a failure if no test passes.
count_node_tests() {
  local log=$1 status=0 passed failed reason
  "${@:2}" | tee "$log" || status=$?
  passed=$(sed -n 's/^# pass //p' "$log")
  failed=$(sed -n 's/^# fail //p' "$log")
  count "${passed:-0}" "${failed:-0}"
  while read -r reason; do omit skipped 1 "$reason"; done < <(sed -n 's/^ *ok .* # SKIP *//p' "$log")
  ((status == 0 && ${passed:-0} > 0))
}

in_dashboard() { (cd dashboard && "$@"); }
is_beyond_a_budget() { ! dashboard/bundle.py --folder "$1" --within 1 1 2>/dev/null; }

stage_dashboard() {
  npm_tools dashboard
  dashboard_scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-dashboard.XXXXXX")
  trap 'rm -rf "$dashboard_scratch"' EXIT
  check 'the dashboard is within its budget' dashboard/bundle.py --folder "$dashboard_scratch/files" --within 90 150
  check 'the check of the budget can fail' is_beyond_a_budget "$dashboard_scratch/files"
  check 'its types are right' in_dashboard npm run --silent types
  check 'biome finds nothing in it' in_dashboard npm run --silent lint
  count_node_tests "$dashboard_scratch/log" in_dashboard npm run --silent unit
}
