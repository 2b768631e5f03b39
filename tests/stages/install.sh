# shellcheck shell=bash
# The stages that test what is delivered: the installed tree, the tree as part of another project, and the packages. Read by
# tests/stages.sh.

: "${build_dir:?}"  # from bootstrap.sh

# Installs the normal build into `install_root`, which is removed when the stage ends, and sets `installed` to its prefix there.
install_tree() {
  install_root=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-install.XXXXXX")
  trap 'rm -rf "$install_root"' EXIT
  DESTDIR=$install_root meson install -C "$build_dir" --no-rebuild --quiet
  installed=$(find "$install_root" -path '*/bin/posthornd' -print -quit)
  installed=${installed%/bin/posthornd}
  [[ -n $installed ]]
}

stage_released() {
  local release
  install_tree
  for release in 5f52802 45b50b7f; do
    check "commands and routes answer as at the release $release" tests/install/released_script.py "$release" "$installed"
  done
  check 'the check of these answers can fail' tests/install/released_script.py --self-test
}

stage_install() {
  install_tree
  check 'everything is installed, and the library can be used' tests/install/check.sh "$installed"
  check 'projects with their own schemas build with CMake and Meson, and run' tests/install/outside.sh "$installed"
}

# Each of the two ways compiles the whole library, so with --changed they take turns.
stage_source() {
  local turn ways=(meson cmake)
  turn=$(plan turn source)
  if only_changed; then
    omit deferred 1 "the project with ${ways[(turn + 1) % 2]}; ./bootstrap.sh test source builds both"
    ways=("${ways[turn % 2]}")
  fi
  check 'a project that includes this tree builds and runs' tests/install/from_source.sh "${ways[@]}"
}

# Builds the packages twice, the first time with a lower version, and tries them on a system without compilers.
stage_package() {
  # shellcheck source=deploy/package.sh
  . deploy/package.sh
  local suite older root options=''
  if only_changed; then options=nopgo; fi
  suite=$(os_release VERSION_CODENAME)
  older=$build_dir-roots/older
  DEB_BUILD_OPTIONS="noautodbgsym $options" PACKAGE_VERSION=0.0.1 package_for "$suite" with_own_headers
  rm -rf "$older"
  cp -r "packages/$suite" "$older"
  DEB_BUILD_OPTIONS=$options package_for "$suite" with_own_headers
  check 'lintian finds nothing in the packages' lintian --allow-root --fail-on error,warning "packages/$suite"/*.deb
  root=$build_dir-roots/tried
  as_root rm -rf "$root"
  as_root cp -a --reflink=auto "$build_dir-roots/$suite" "$root"
  as_root cp "$older"/posthorn_*.deb "$root/tmp/"
  quietly in_root "$root" sh -c 'apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    amqp-tools /tmp/*.deb && rm /tmp/*.deb'
  check 'they are installed, upgraded, removed and purged, and no message is lost' \
    as_root unshare --mount --net --pid --fork --kill-child python3 tests/install/packages.py "$root" "packages/$suite"
}
