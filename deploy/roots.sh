# shellcheck shell=bash
# Small Debian systems in folders, to build and to try packages in. The caller brings as_root, mirror, say and fail.

# new_root SUITE DIR: makes one, unless it is there. It adds no package, because that would hide a missing dependency.
new_root() {
  local suite=$1 root=$2
  [[ -x $root/bin/bash ]] && return 0
  say "Making a small Debian ($suite)"
  as_root rm -rf "$root.new"
  mkdir -p "$(dirname "$root")"
  as_root debootstrap --variant=minbase "$suite" "$root.new" "$(mirror)" >"$root.log" 2>&1 </dev/null ||
    { tail -n 5 "$root.log" >&2; fail "debootstrap could not make a root for $suite."; }
  as_root mv "$root.new" "$root"
}

# in_root DIR COMMAND...: runs it there, with the environment of here. What is mounted for it goes with it.
in_root() {
  # shellcheck disable=SC2016  # the inner shell's
  as_root unshare --mount --fork bash -c '
    root=$1 cache=$2
    shift 2
    mount --rbind /dev "$root/dev" && mount --bind /proc "$root/proc" || exit
    if [[ -n $cache ]]; then mkdir -p "$root/ccache" && mount --bind "$cache" "$root/ccache" || exit; fi
    exec env -u CCACHE_DIR ${cache:+CCACHE_DIR=/ccache} HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$root" "$@"' \
    in_root "$1" "${root_ccache:-}" "${@:2}"
}
