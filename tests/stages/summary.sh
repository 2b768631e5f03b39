# shellcheck shell=bash
# The summary of a test run: a file with a line `STAGE PASSED FAILED SECONDS` for each stage. Read by tests/stages.sh and .ci/run.

# add_to_summary FILE STAGE PASSED FAILED SECONDS
add_to_summary() { echo "${*:2}" >>"$1"; }

failures_in() { awk '{ failed += $3 } END { print failed + 0 }' "$1"; }

# print_summary FILE: ends with the line `N passed, N failed`, and fails if a test failed or none passed.
print_summary() {
  awk '
    !($1 in seconds) { names[++stages] = $1 }
    { passed[$1] += $2; failed[$1] += $3; seconds[$1] += $4; all_passed += $2; all_failed += $3 }
    END {
      for (i = 1; i <= stages; i++)
        printf "%-10s %6d passed %4d failed %6d s\n", names[i], passed[names[i]], failed[names[i]], seconds[names[i]]
      printf "%d passed, %d failed\n", all_passed, all_failed
      exit (all_failed > 0 || all_passed == 0)
    }' "$1"
}
