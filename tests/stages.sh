# shellcheck shell=bash
# Chooses and runs the stages of `./bootstrap.sh test`. Read by bootstrap.sh, which provides configure, build, quietly, say and fail.
#
# A stage is a function `stage_NAME` in tests/stages/. It prints what it does and calls `count`, `check`, `omit` or `skip` as
# often as it likes. A stage that ends with an error without having counted a failure, or that counts nothing, is one failure.

: "${build_dir:?}"  # from bootstrap.sh

readonly default_stages=(checks unit smoke)
readonly all_stages=(checks unit smoke tidy separate released sdk dashboard e2e cluster suites java upgrades models install package source
  fuzz asan_system asan tsan)
# This one runs only by its name.
readonly known_stages=("${all_stages[@]}" week)
# These use the normal build.
readonly built_stages=(unit smoke tidy released sdk dashboard system java upgrades models install asan_system week)

# Python leaves no __pycache__ in the tree, where a new folder would make Meson configure again.
export PYTHONDONTWRITEBYTECODE=1

# shellcheck source=tests/stages/summary.sh
. tests/stages/summary.sh
# shellcheck source=tests/stages/checks.sh
. tests/stages/checks.sh
# shellcheck source=tests/stages/unit.sh
. tests/stages/unit.sh
# shellcheck source=tests/stages/dev.sh
. tests/stages/dev.sh
# shellcheck source=tests/stages/fuzz.sh
. tests/stages/fuzz.sh
# shellcheck source=tests/stages/install.sh
. tests/stages/install.sh
# shellcheck source=tests/stages/dashboard.sh
. tests/stages/dashboard.sh
# shellcheck source=tests/stages/python.sh
. tests/stages/python.sh
# shellcheck source=tests/stages/sagas.sh
. tests/stages/sagas.sh
# shellcheck source=tests/stages/sdk.sh
. tests/stages/sdk.sh
# shellcheck source=tests/stages/system.sh
. tests/stages/system.sh
# shellcheck source=tests/stages/java.sh
. tests/stages/java.sh
# shellcheck source=tests/stages/upgrades.sh
. tests/stages/upgrades.sh

# count PASSED FAILED
count() { echo "$1 $2" >>"$counts"; }

# omit skipped|deferred COUNT REASON: lists tests in the summary that did not run.
omit() { add_omission "$summary" "$step" "$@"; }

# skip REASON: the stage cannot do a part of its work. A continued run repeats such a stage.
skip() {
  echo "skipped: $1"
  omit skipped 1 "$1"
  echo '0 0 incomplete' >>"$counts"
}

# check TEXT COMMAND...: one thing that passes or fails.
check() {
  local text=$1
  shift
  if "$@"; then
    echo "ok    $text"
    count 1 0
  else
    echo "FAILED  $text"
    omit FAILED 1 "$text"
    count 0 1
  fi
}

# is_among WORD OTHER...
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

# wants STAGE...: whether any of them was chosen.
wants() {
  local stage
  for stage in "$@"; do
    if is_among "$stage" "${stages[@]}"; then return 0; fi
  done
  return 1
}

# Whether a chosen stage runs end-to-end tests, which need all of their clients.
wants_clients() { wants e2e cluster upgrades asan_system week; }

# Whether the stages run their short forms, as in CI.
is_short() { [[ $short_option == yes ]]; }

only_installs() { [[ $install_option == yes ]]; }

# choose_stages [OPTION...] [STAGE...]: sets `stages`, in the order in which they run, and the `seed` of their random choices.
choose_stages() {
  local word
  local -a named=()
  short_option=no install_option=no runs_all=no seed=${TEST_SEED:-1}
  for word in "$@"; do
    case $word in
      --short | --changed) short_option=yes ;;
      --install-only) install_option=yes ;;
      all) named+=("${all_stages[@]}") runs_all=yes seed=${TEST_SEED:-$((RANDOM << 15 | RANDOM))} ;;
      system) named+=(dashboard e2e cluster suites) ;;
      *)
        is_among "$word" "${known_stages[@]}" || fail "there is no stage '$word'; there are: ${known_stages[*]}, system and all."
        named+=("$word")
        ;;
    esac
  done
  [[ $seed =~ ^(0|[1-9][0-9]{0,9})$ && $seed -le 4294967295 ]] || fail "TEST_SEED is '$seed'; give a number from 0 to 4294967295."
  ((${#named[@]} > 0)) || named=("${default_stages[@]}")
  stages=()
  for word in "${known_stages[@]}"; do
    if is_among "$word" "${named[@]}"; then stages+=("$word"); fi
  done
}

# Prints what runs for `stages`. One call of the scheduler, `system`, runs all chosen kinds of its tests. The normal build is a step
# of its own, so that the summary shows its time apart from that of the tests.
list_steps() {
  local stage
  local -a steps=()
  for stage in "${stages[@]}"; do
    case $stage in
      e2e | cluster | suites) stage=system ;;
    esac
    if is_among "$stage" "${built_stages[@]}" && ! is_among build "${steps[@]}"; then steps+=(build); fi
    is_among "$stage" "${steps[@]}" || steps+=("$stage")
    if [[ $stage == dashboard ]]; then steps+=(system); fi
  done
  echo "${steps[*]}"
}

# run_step NAME: sets `passed` and `failed`. It must not be called in a condition: bash would then go on after errors in the stage.
run_step() {
  local status
  : >"$counts"
  set +e
  (set -eo pipefail; "stage_$1") </dev/null
  status=$?
  set -e
  read -r passed failed < <(awk '{ p += $1; f += $2 } END { print p + 0, f + 0 }' "$counts")
  if ((failed == 0)) && { ((status != 0)) || { ((passed == 0)) && [[ $1 != build ]] && ! is_incomplete; }; }; then failed=1; fi
}

is_incomplete() { grep -q incomplete "$counts"; }

# Prints the folder in which `test all` saves the result of each stage that passes. Another tree or other settings get another folder.
progress_folder() {
  local digest
  digest=$(python3 tests/checks/history.py --digest "$short_option" "${TEST_SEED:-}" "${FUZZ_SECONDS:-}" "${CXX:-}") || return 1
  echo "$build_dir-progress/$digest"
}

# save_progress FOLDER STEP: the step has passed. The build is never saved, because its directory may be deleted.
save_progress() {
  if [[ $2 == build ]] || is_incomplete; then return 0; fi
  if [[ $(progress_folder) != "$1" ]]; then
    say "The tree has changed during this run, so the result of $2 is not saved"
    return 0
  fi
  mkdir -p "$1"
  lines_to_reuse "$summary" "$2" "$(date -u '+%F %R UTC'), seed $seed" >"$1/new"
  mv "$1/new" "$1/$2"
}

# With TEST_SUMMARY, the results are added to that file, and the caller prints them.
run_stages() {
  local step started passed failed summary progress='' is_built=yes status=0
  local -a steps
  read -ra steps < <(list_steps)
  if [[ $runs_all == yes ]]; then
    progress=$(progress_folder)
    say "TEST_SEED=$seed. After an interruption, the same command continues this run. To start again, delete $progress"
  fi
  counts=$(mktemp "${TMPDIR:-/tmp}/posthorn-counts.XXXXXX")
  summary=${TEST_SUMMARY:-$counts.summary}
  unset TEST_SUMMARY
  for step in "${steps[@]}"; do
    if [[ -n $progress && -s $progress/$step ]]; then
      say "Stage $step has already passed on this tree; its result is reused"
      cat "$progress/$step" >>"$summary"
      continue
    fi
    if [[ $is_built == no ]] && is_among "$step" "${built_stages[@]}"; then
      say "Stage $step cannot run, because the build failed"
      add_to_summary "$summary" "$step" 0 1 0
      continue
    fi
    say "Stage $step"
    started=$SECONDS
    run_step "$step"
    add_to_summary "$summary" "$step" "$passed" "$failed" $((SECONDS - started))
    say "Stage $step took $((SECONDS - started)) s; failures: $failed"
    if ((failed > 0)); then
      status=1
      [[ $step != build ]] || is_built=no
    elif [[ -n $progress ]]; then
      save_progress "$progress" "$step"
    fi
  done
  if [[ $summary == "$counts.summary" ]]; then
    say Summary
    print_summary "$summary" || true
  fi
  if [[ -n $progress ]] && ((status == 0)); then rm -rf "$progress"; fi
  rm -f "$counts" "$counts.summary"
  return "$status"
}
