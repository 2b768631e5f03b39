# shellcheck shell=bash
# The stages that run nodes of the latest release beside this tree's. Read by tests/stages.sh.

# 0.5.0. An older cluster upgrades through it.
readonly upgraded_release=4b591413
readonly release_programs=(node/posthornd tests/ledger_node/ledger_node)

# build_release COMMIT DIR: leaves the programs of that commit in DIR. They are built without optimization, in half the time.
build_release() {
  local commit=$1 target=$2 tree=${install_root:?}/$1
  say "Building the release $commit; it is kept in $target"
  mkdir "$tree"
  git archive "$commit" | tar -x -C "$tree"
  cp -r subprojects/packagecache "$tree/subprojects/"
  (cd "$tree" && configure build -Dunity=on -Dunity_size=30 -Doptimization=0 -Ddebug=false -Dwerror=false -Ddashboard=disabled)
  # Without debug information, ccache would return the precompiled header of another release, whose tree is gone.
  CCACHE_DISABLE=1 build "$tree/build" "${release_programs[@]}"
  # The rename makes sure that an interrupted run leaves no half-copied release.
  rm -rf "$target" "$target.new"
  mkdir -p "$target.new"
  (cd "$tree/build" && cp --parents "${release_programs[@]}" "$target.new")
  mv "$target.new" "$target"
  rm -rf "$tree"
}

# find_release COMMIT: sets `older_node`. This also rebuilds a release whose libraries are gone after an upgrade of the system.
find_release() {
  local cached=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/releases/$1
  older_node=$cached/node/posthornd
  "$older_node" --version &>/dev/null || build_release "$1" "$cached"
}

stage_upgrades() {
  local older_node
  install_tree
  build_sdk
  find_release "$upgraded_release"
  schedule upgrades --older-node "$older_node"
}

stage_week() {
  local older_node
  install_tree
  build_sdk
  find_release "$upgraded_release"
  schedule cluster_bad_week.the_books_stay_exact --older-node "$older_node" --rounds "${WEEK_MINUTES:-60}" --jobs 1 --times /dev/null
}
