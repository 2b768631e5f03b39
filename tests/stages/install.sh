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
  install_tree
  check 'commands and routes answer as at the release 0.5.0' tests/install/released_script.py 4b591413 "$installed"
  check 'the check of these answers can fail' tests/install/released_script.py --self-test
}

stage_install() {
  install_tree
  check 'everything is installed, and the library can be used' tests/install/check.sh "$installed"
  check 'projects with their own schemas build with CMake and Meson, and run' tests/install/outside.sh "$installed"
}

stage_source() {
  check 'a project that includes this tree builds and runs' tests/install/from_source.sh meson cmake
}

isolated() { as_root unshare --mount --net --pid --fork --kill-child /usr/bin/python3 -B "$@"; }

# fresh_root SUITE DIR: replaces DIR with a copy of the minimal system.
fresh_root() {
  new_root "$1" "$build_dir-roots/$1"
  as_root rm -rf "$2"
  as_root cp -a --reflink=auto "$build_dir-roots/$1" "$2"
}

# install_in_root DIR PACKAGE...
install_in_root() {
  quietly in_root "$1" sh -c "apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ${*:2}"
}

# add_node_js DIR: copies this system's Node.js if it is new enough and self-contained. Otherwise DIR becomes a Debian 13 with its own.
add_node_js() {
  local prefix
  prefix=$(node -p 'path.resolve(process.execPath, "../..")')
  if has_node_20 && [[ -d $prefix/lib/node_modules/npm ]]; then
    tar -c -C "$prefix" bin/{node,npm,npx} lib/node_modules/npm | as_root tar -x -C "$1/usr/local"
    if in_root "$1" env PATH=/usr/local/bin npm --version &>/dev/null; then return; fi
  fi
  fresh_root trixie "$1"
  install_in_root "$1" curl nodejs npm python3
}

# try_portable_packages SUITE DIR: DIR is the place for the systems in which they are tried.
try_portable_packages() {
  local suite=$1 root=$2 built=$PWD/packages/$1 system
  check 'the packages have checksums and licences, and no install script' python3 tests/install/portable_files.py "$built"
  for system in $(printf '%s\n' "$suite" trixie | uniq); do
    fresh_root "$system" "$root"
    check "the archive serves AMQP and the dashboard on $system" isolated tests/install/portable_archive.py "$root" "$built"
  done
  fresh_root "$suite" "$root"
  install_in_root "$root" ca-certificates curl python3 python3-venv python3-websockets tzdata
  check 'the archive starts as the manual says' isolated tests/install/portable_manual.py "$root" "$built" archive
  check 'the wheels run their quick start within a minute' isolated tests/install/portable_manual.py "$root" "$built" wheels
  npm_tools sdk/typescript
  as_root rm -rf "$root-npm"
  as_root cp -a --reflink=auto "$root" "$root-npm"
  add_node_js "$root-npm"
  check 'the npm packages run their quick start within a minute' isolated tests/install/portable_manual.py "$root-npm" "$built" npm
  check 'the services of the Compose files work' as_root /usr/bin/python3 -B tests/install/compose.py "$root" "$built"
}

# try_dev_containers SUITE DIR: the C++ library installs only on the Debian that it was built for.
try_dev_containers() {
  local language
  for language in cpp python ts; do
    if [[ $language == cpp ]]; then fresh_root "$1" "$2"; else fresh_root trixie "$2"; fi
    check "the development container for $language runs its project" \
      as_root unshare --mount --pid --fork --kill-child /usr/bin/python3 -B tests/install/dev_container.py "$2" "packages/$1" "$language"
  done
}

# try_package_managers PACKAGES
try_package_managers() {
  local tool version=0.14.0
  local uv=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/uv-$version
  local -a tools=(pip)
  if has_node_20; then tools+=(npm); else skip 'the requests of npm are checked with Node.js 20 or newer'; fi
  if [[ -x $uv/bin/uv ]] || { /usr/bin/python3 -m venv "$uv" && "$uv/bin/pip" install --quiet --only-binary :all: "uv==$version"; }; then
    tools+=(uv)
  else
    skip "pip could not install uv $version"
  fi
  for tool in "${tools[@]}"; do
    check "$tool installs and upgrades the packages, and asks no registry for our names" \
      isolated tests/install/registry_requests.py "$1" "$tool" "$uv/bin:$PATH"
  done
}

# keeps_packages_after_failed_write NEW OLD
keeps_packages_after_failed_write() {
  local before
  before=$(ls -lA "$2")
  if (ulimit -f 1024; trap '' XFSZ; deliver_packages "$1" "$2") 2>/dev/null; then return 1; fi
  [[ $(ls -lA "$2") == "$before" ]]
}

# Builds the packages twice, the first time with a lower version, and tries them on a system without compilers.
stage_package() {
  # shellcheck source=deploy/package.sh
  . deploy/package.sh
  local suite older root
  suite=$(os_release VERSION_CODENAME)
  older=$build_dir-roots/older
  DEB_BUILD_OPTIONS='noautodbgsym noportable' PACKAGE_VERSION=0.0.1 package_for "$suite" with_own_headers
  rm -rf "$older"
  cp -r "packages/$suite" "$older"
  DEB_BUILD_OPTIONS='' package_for "$suite" with_own_headers
  check 'a failed write keeps the earlier packages' keeps_packages_after_failed_write "packages/$suite" "$older"
  check 'lintian finds nothing in the packages' lintian --allow-root --fail-on error,warning "packages/$suite"/*.deb
  root=$(realpath -m "$build_dir-roots/tried")
  fresh_root "$suite" "$root"
  as_root cp "$older"/posthorn_*.deb "$root/tmp/"
  install_in_root "$root" amqp-tools '/tmp/*.deb'
  as_root rm "$root"/tmp/*.deb
  check 'they are installed, upgraded, removed and purged, and no message is lost' \
    isolated tests/install/packages.py "$root" "packages/$suite"
  try_portable_packages "$suite" "$root"
  try_dev_containers "$suite" "$root"
  try_package_managers "packages/$suite"
}
