#!/usr/bin/env bash
# Checks that a project outside of this tree can have it as a part: as a subproject of Meson, by deploy/posthorn.wrap, and by
# CMake's FetchContent. Both take the last commit, from the repository that this tree is.
#
# usage: from_source.sh [meson|cmake]...     each compiles the whole library; if none is named, they take turns every two commits
set -euo pipefail
tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
outside=$tree/tests/install/outside
work=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-source.XXXXXX")
trap 'rm -rf "$work"' EXIT
status=0
# It needs half the time of g++.
if [[ -z ${CXX:-} ]] && command -v clang++ >/dev/null; then export CC=clang CXX=clang++; fi

# Adds 40 and 2 to a durable actor, each in a node of its own.
run() { [[ $("$work/$1/tally" "$work/$1.data") == '40 42' ]]; }

with_meson() {
  cp -r "$outside" "$work/project"
  mkdir "$work/project/subprojects"
  cp -r "$tree/subprojects/packagecache" "$work/project/subprojects/"
  sed "s|^url = .*|url = file://$tree|; s|^revision = .*|revision = HEAD|" "$tree/deploy/posthorn.wrap" \
    >"$work/project/subprojects/posthorn.wrap"
  meson setup "$work/meson" "$work/project" -Doptimization=0 -Ddebug=false -Dunity=on -Dunity_size=30 &&
    ninja -C "$work/meson" && run meson && DESTDIR=$work/installed meson install -C "$work/meson" --no-rebuild --quiet || return
  if find "$work/installed" \( -name posthornd -o -name 'posthorn.service' -o -name posthorn.toml \) | grep .; then
    echo 'as a subproject, it installs the node as well'
    return 1
  fi
}

with_cmake() {
  cmake -S "$outside" -B "$work/cmake" -G Ninja -DPOSTHORN_REPOSITORY="file://$tree" \
    -DPOSTHORN_PACKAGE_CACHE="$tree/subprojects/packagecache" -DPOSTHORN_MESON_OPTIONS='-Doptimization=0;-Ddebug=false' &&
    ninja -C "$work/cmake" && run cmake
}

ways=(meson cmake)
(($# > 0)) || set -- "${ways[$(git -C "$tree" rev-list --count HEAD) / 2 % 2]}"
echo "this tree as a part of a project, with: $*"
for way in "$@"; do
  case $way in
    meson) with_meson ;;
    cmake) with_cmake ;;
    *) echo 'usage: from_source.sh [meson|cmake]...'; exit 2 ;;
  esac >"$work/$way.log" 2>&1 </dev/null ||
    { tail -n 60 "$work/$way.log"; echo "a project that is built with $way cannot have this tree as a part"; status=1; }
done
exit "$status"
