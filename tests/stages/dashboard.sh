# shellcheck shell=bash
# The checks of the dashboard that need no browser; tests/stages/system.sh runs the others. Read by tests/stages.sh.

# The tools of the dashboard's lock file, beside its sources; installed anew when the lock file has changed.
dashboard_tools() {
  local installed=dashboard/node_modules/installed-lock.json
  cmp -s dashboard/package-lock.json "$installed" && return 0
  (cd dashboard && quietly npm ci --ignore-scripts --no-audit --no-fund)
  cp dashboard/package-lock.json "$installed"
}

in_dashboard() { (cd dashboard && "$@"); }
is_beyond_a_budget() { ! dashboard/bundle.py --folder "$1" --within 1 1 2>/dev/null; }

stage_dashboard() {
  local status=0 passed failed reason
  dashboard_tools
  dashboard_scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-dashboard.XXXXXX")
  trap 'rm -rf "$dashboard_scratch"' EXIT
  check 'the dashboard is within its budget' dashboard/bundle.py --folder "$dashboard_scratch/files" --within 90 150
  check 'the check of the budget can fail' is_beyond_a_budget "$dashboard_scratch/files"
  check 'its types are right' in_dashboard npm run --silent types
  check 'biome finds nothing in it' in_dashboard npm run --silent lint
  npm --prefix dashboard run --silent unit | tee "$dashboard_scratch/log" || status=$?
  passed=$(sed -n 's/^# pass //p' "$dashboard_scratch/log")
  failed=$(sed -n 's/^# fail //p' "$dashboard_scratch/log")
  count "${passed:-0}" "${failed:-0}"
  while read -r reason; do omit skipped 1 "$reason"; done < <(sed -n 's/^ *ok .* # SKIP *//p' "$dashboard_scratch/log")
  return "$status"
}
