# shellcheck shell=bash
# The summary of a test run. Read by tests/stages.sh and .ci/run.
#
# It is a file with a line `STAGE PASSED FAILED SECONDS` for each stage, and a line `- STAGE skipped|deferred COUNT REASON` for tests
# that did not run. A skipped test cannot run here. A deferred test is left to a longer run.
# A line `- STAGE FAILED 1 NAME REASON` names a failed check or test, so that the end of a long log shows it.
# The line of a stage may end with a note.

# add_to_summary FILE STAGE PASSED FAILED SECONDS
add_to_summary() { echo "${*:2}" >>"$1"; }

# add_omission FILE STAGE skipped|deferred COUNT REASON
add_omission() { (($4 == 0)) || echo "- $2 $3 $4 ${5:-no reason given}" >>"$1"; }

# lines_to_reuse FILE STAGE ORIGIN: prints the lines of the stage for the summary of a later run.
lines_to_reuse() { sed -n "/^- $2 /p; s/^$2 .*/& (reused from $3)/p" "$1"; }

failures_in() { awk '$1 != "-" { failed += $3 } END { print failed + 0 }' "$1"; }

# print_summary FILE: ends with the line `N passed, N failed`, and fails if a test failed or none passed.
print_summary() {
  awk '
    $1 == "-" {
      reason = $0
      sub(/^- [^ ]+ [^ ]+ [^ ]+ /, "", reason)
      key = $3 SUBSEP $2 ": " reason
      if (!(key in omitted)) keys[++reasons] = key
      omitted[key] += $4; in_stage[$2, $3] += $4; all[$3] += $4
      next
    }
    !($1 in seconds) { names[++stages] = $1 }
    { for (i = 5; i <= NF; i++) note[$1] = note[$1] " " $i }
    { passed[$1] += $2; failed[$1] += $3; seconds[$1] += $4; all["passed"] += $2; all["failed"] += $3 }
    function print_reasons(kind,    i, parts) {
      for (i = 1; i <= reasons; i++) {
        split(keys[i], parts, SUBSEP)
        if (parts[1] == kind) printf "%-8s %5d  %s\n", kind, omitted[keys[i]], parts[2]
      }
    }
    END {
      for (i = 1; i <= stages; i++)
        printf "%-11s %6d passed %4d failed %4d skipped %4d deferred %6d s%s\n", names[i], passed[names[i]], failed[names[i]],
          in_stage[names[i], "skipped"], in_stage[names[i], "deferred"], seconds[names[i]], note[names[i]]
      print_reasons("skipped")
      print_reasons("deferred")
      print_reasons("FAILED")
      printf "%d skipped, %d deferred\n%d passed, %d failed\n", all["skipped"], all["deferred"], all["passed"], all["failed"]
      exit (all["failed"] > 0 || all["passed"] == 0)
    }' "$1"
}
