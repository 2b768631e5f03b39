# shellcheck shell=bash
# `./bootstrap.sh package`: Debian packages of this tree, and the other packages of docs/start/installing.md, which are made from them.
# Read by bootstrap.sh, which brings prepare, configure, build, as_root, mirror, os_release, say and fail.

: "${build_dir:?}"  # from bootstrap.sh
# shellcheck source=deploy/roots.sh
. deploy/roots.sh

# Prints the path of a profile for this tree. Its name changes with the programs, which makes Ninja compile everything again.
training_profile() {
  local dir=$build_dir-training programs=(bench/actors/counter_node bench/actors/bench_actors cli/posthorn) profile
  configure "$dir" -Dtests=false -Ddashboard=disabled -Doptimization=0 -Ddebug=false -Dprofile=record || return
  # Without debug information, ccache would return the precompiled header of another checkout.
  CCACHE_NAMESPACE=$PWD build "$dir" "${programs[@]}" >&2 || return
  profile=$(cd "$dir" && echo "$PWD/$(cat "${programs[@]}" | sha256sum | cut -c 1-16).profdata")
  if [[ ! -f $profile ]]; then
    quietly python3 -B bench/train.py "$dir" "$profile.new" && mv "$profile.new" "$profile" || return
  fi
  echo "$profile"
}

wants_portable() { [[ " ${DEB_BUILD_OPTIONS:-} " != *' noportable '* && $(uname -m) =~ ^(x86_64|aarch64)$ ]]; }

# sdk_compiler --missing|--fetch REGISTRY
sdk_compiler() { /usr/bin/python3 -B -m deploy.portable.typescript "$@"; }

# package_portable VERSION DIR
package_portable() {
  if wants_portable && [[ -z $(sdk_compiler --missing)$(dashboard/bundle.py --missing) ]]; then
    quietly /usr/bin/python3 -B -m deploy.portable debian/posthorn "$@"
  else
    say 'The archives, npm packages and wheels are left out; docs/internals/building.md says what they need'
  fi
}

# deliver_packages FROM TO: replaces the packages in TO. If the disk fills up, TO keeps its old packages and gets no truncated file.
deliver_packages() {
  local staged=$2/.new
  rm -rf "$staged"
  mkdir -p "$2"
  cp -r "$1" "$staged" || { rm -rf "$staged"; fail "The packages could not be copied to $2."; }
  rm -f "$2"/{*.deb,*.rpm,*.tar.gz,*.tgz,*.whl,SHA256SUMS}
  mv "$staged"/* "$2/"
  rmdir "$staged"
}

# Builds them on this very system, into packages/ and the name of its release.
package_here() {
  prepare package
  local version release suite directory profile='' dir=$build_dir
  suite=$(os_release VERSION_CODENAME)
  if [[ " ${DEB_BUILD_OPTIONS:-} " == *' nopgo '* || ${CXX:-clang++} != *clang* ]]; then
    say 'Building without profile-guided optimization'
  else
    profile=$(training_profile) || fail 'The training for profile-guided optimization failed. DEB_BUILD_OPTIONS=nopgo skips it.'
    dir+=-optimized
  fi
  configure "$dir" -Dtests=false --prefix=/usr --sysconfdir=/etc -Dservice_user=posthorn
  [[ -z $profile ]] || quietly meson configure "$dir" "-Dprofile=$profile"
  build "$dir" >&2
  version=${PACKAGE_VERSION:-$(meson introspect "$dir" --projectinfo |
    python3 -c 'import json, sys; print(json.load(sys.stdin)["version"])')}
  # Those of a later Debian replace those of an earlier one.
  release=1~deb$(os_release VERSION_ID)
  say "Packing version $version-$release"
  cat >debian/changelog <<TEXT
posthorn ($version-$release) $suite; urgency=medium

  * CHANGELOG.md says what is new.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -R)
TEXT
  directory=$(realpath "$dir")/packages
  rm -rf "$directory"
  mkdir "$directory"
  export BUILD_DIR=$dir PACKAGES=$directory
  quietly debian/rules clean
  quietly debian/rules binary
  quietly rpmbuild -bb --define "_topdir $PWD/debian/rpm" --define "_rpmdir $directory" --define "packed $PWD/debian" \
    --define '_rpmfilename %%{NAME}-%%{VERSION}.%%{ARCH}.rpm' --define "posthorn_version $version" deploy/posthorn.spec
  package_portable "$version" "$directory"
  (cd "$directory" && find -- *posthorn* -maxdepth 0 -type f -exec sha256sum {} + >SHA256SUMS)
  deliver_packages "$directory" "packages/$suite"
  rm -r "$directory"
  ls -sh "packages/$suite"
}

# package_for SUITE [with_own_headers]: builds them in a root of its own, which is kept below the build directory, so that the next
# time is quick. A test gives it the headers of this system: with any others, ccache has none of what was compiled here.
package_for() {
  local suite=$1 headers=${2:-} roots root
  prepare roots
  roots=$(realpath -m "$build_dir-roots")
  root=$roots/$suite-build${headers:+-$headers}
  new_root "$suite" "$roots/$suite"
  if [[ ! -d $root ]]; then as_root cp -a --reflink=auto "$roots/$suite" "$root"; fi
  if [[ -n $headers ]]; then
    as_root tee "$root/etc/dpkg/dpkg.cfg.d/own-headers" <<<'path-exclude=/usr/include/*' >/dev/null
    as_root cp -a --reflink=auto /usr/include "$root/usr/"
  fi
  # The tree has the same path there as here, and so ccache knows its files again.
  as_root mkdir -p "$root$PWD"
  # These folders are packed whole, so they must not keep a file that the tree has lost since the last build.
  as_root rm -rf "$root$PWD"/{sdk,deploy/compose}
  { git ls-files --cached --others --exclude-standard 2>/dev/null || find . -path './build*' -prune -o -type f -print; } |
    while read -r name; do [[ ! -f $name ]] || echo "$name"; done >"$roots/files"
  find subprojects/packagecache -type f >>"$roots/files"
  tar -c --files-from="$roots/files" | as_root tar -x --no-same-owner -C "$root$PWD"
  if command -v ccache >/dev/null; then root_ccache=$(ccache --get-config cache_dir) && mkdir -p "$root_ccache"; fi
  # shellcheck disable=SC2016  # the inner shell's
  in_root "$root" env "PACKAGE_VERSION=${PACKAGE_VERSION:-}" "DEB_BUILD_OPTIONS=${DEB_BUILD_OPTIONS:-}" \
    bash -c 'cd "$1" && ./bootstrap.sh package here' package "$PWD" </dev/null || fail 'The packages were not made.'
  deliver_packages "$root$PWD/packages/$suite" "packages/$suite"
  say "The packages are in packages/$suite"
}

make_packages() {
  case ${1:-} in
    here) package_here ;;
    '') package_for "$(os_release VERSION_CODENAME)" ;;
    bookworm | trixie) package_for "$1" ;;
    *) fail "there are packages for bookworm and trixie, not for '$1'." ;;
  esac
}
