#!/usr/bin/env bash
# Checks that a project outside of this tree can have it as a part: as a subproject of Meson, and by CMake's FetchContent. It follows
# docs/internals/building.md word for word, with a clone of the last commit, and with the system's default compiler.
#
# usage: from_source.sh meson|cmake...     each compiles the whole library
set -euo pipefail
tree=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
declare -A headings=([meson]='As a subproject of Meson' [cmake]='With FetchContent of CMake')
for way in "${@:-none}"; do
  [[ -v headings[$way] ]] || { echo 'usage: from_source.sh meson|cmake...' >&2; exit 2; }
done
work=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-source.XXXXXX")
trap 'rm -rf "$work"' EXIT
status=0

export POSTHORN=$work/posthorn
git clone --quiet --no-checkout "$tree" "$POSTHORN"
git -C "$POSTHORN" checkout --quiet -B main "$(git -C "$tree" rev-parse HEAD)"
cp -r "$tree/subprojects/packagecache" "$POSTHORN/subprojects/"

follow() {
  mkdir "$work/$1"
  cp "$tree"/tests/install/outside/tally.* "$work/$1/"
  FOLLOW_SECONDS=3600 python3 "$tree/tests/install/follow.py" "$tree/docs/internals/building.md" "$work/$1" "${headings[$1]}" || return
  [[ $1 == meson ]] || return 0
  DESTDIR=$work/installed meson install -C "$work/meson/build" --no-rebuild --quiet || return
  if find "$work/installed" \( -name posthornd -o -name 'posthorn.service' -o -name posthorn.toml \) | grep .; then
    echo 'as a subproject, it installs the node as well'
    return 1
  fi
}

for way in "$@"; do
  if follow "$way" >"$work/$way.log" 2>&1 </dev/null; then
    tail -n 1 "$work/$way.log"
  else
    tail -n 60 "$work/$way.log"
    echo "a project that is built with $way cannot have this tree as a part"
    status=1
  fi
done
exit "$status"
