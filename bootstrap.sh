#!/usr/bin/env bash
# From a bare Debian 12 or 13 to a running node, or to tested code. See usage() below and docs/internals/building.md.
#
# It installs only what is missing, asks for root only when it has to install something, and leaves the system's apt
# settings as they are: what comes from another suite is fetched with list files of its own. It starts no service.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

readonly caf_archive=actor-framework_0.18.7.orig.tar.gz
readonly caf_sha256=d5c3abe8fd67a729aab1baeece10367637d903ba335f4c79378bcadfbcd34552
readonly raft_archive=raft_0.22.1.orig.tar.gz
readonly raft_sha256=7e45b6f24f3671c9bfd5b146814493f87cb2e560712bd469c1f5969a4b94291a
readonly pika_archive=python-pika_1.3.2.orig.tar.gz
readonly pika_sha256=5eb71b9a0047c77d99378e525a2041fc50aae4a177b060f9825b3e2fdcc96fc4

usage() {
  cat <<'TEXT'
usage: ./bootstrap.sh run [OPTION...]   install what is missing, build, and run one node in the foreground;
                                        the options are posthornd's (./bootstrap.sh run --help), its data is in ./data
       ./bootstrap.sh demo              the same, but run three nodes with a booking service, a worker and traffic, in a temporary folder
       ./bootstrap.sh dev NAME [CASE]   build one file of unit tests without optimization, in build-dev/, and run it. NAME is its
                                        path or name, such as `stash` for stash_test.cpp. Further arguments are Catch2's
       ./bootstrap.sh test              build, then run the checks, the unit tests and a smoke test on one node and on three
       ./bootstrap.sh test all          every test; this takes hours. After an interruption, the same command continues
       ./bootstrap.sh test STAGE...     only these stages: checks unit smoke tidy separate released sdk dashboard e2e cluster
                                        suites java upgrades models install package source fuzz asan_system asan tsan.
                                        `system` stands for dashboard, e2e, cluster and suites.
                                        --short runs their short forms, as CI does; --install-only installs what they need
       ./bootstrap.sh test week         an upgrade and an hour of faults under a shop with 200,000 actors; `all` has its short form
       ./bootstrap.sh package [SUITE]   Debian packages, RPMs, a portable archive, npm packages, wheels and Compose files, in
                                        packages/. SUITE is bookworm or trixie (this system's), for a build in a chroot; or
                                        `here`, for a build on this system. See docs/start/installing.md
       ./bootstrap.sh docs              the manual as a site with search, in build-docs/; this compiles nothing
       ./bootstrap.sh --help            this text

Environment: BUILD_DIR (build)   FUZZ_SECONDS (20, for each fuzzer)   JOBS (by CPU cores and memory)
             TEST_SEED (1; random for `test all`)   WEEK_MINUTES (60)
TEXT
}

say() { printf '\033[1m==>\033[0m %s\n' "$*" >&2; }
fail() { printf 'bootstrap.sh: %s\n' "$*" >&2; exit 1; }

# --- what is needed ----------------------------------------------------------------------------------------------

# A package may name the least version that will do: name>=version. Debian 12 has some of them only as backports.
list_packages() {
  local purpose=$1
  packages=(g++ clang lld meson ninja-build pkg-config cmake ca-certificates libcapnp-dev capnproto liblmdb-dev libxxhash-dev
    libssl-dev libsodium-dev libre2-dev libcli11-dev libtomlplusplus-dev libspdlog-dev esbuild
    zlib1g-dev libsnappy-dev liblz4-dev libzstd-dev libcjose-dev libjansson-dev libldap-dev libcctz-dev libjemalloc-dev tzdata)
  # A minimal chroot cannot resolve localhost. This package creates the file.
  [[ -e /etc/hosts ]] || packages+=(netbase)
  backports=()
  case $codename in
    bookworm) packages+=(libboost1.81-dev libboost-url1.81-dev) ;;
    *) packages+=(libboost-dev libboost-url-dev) ;;
  esac
  [[ $purpose != roots ]] || packages=(debootstrap python3)
  [[ $purpose != package ]] || packages+=(debhelper libclang-rt-dev llvm lowdown rpm)
  if [[ $purpose == package ]] && wants_portable; then packages+=(patchelf python3-build python3-setuptools python3-wheel); fi
  [[ $purpose != demo ]] || packages+=(python3 python3-websockets)
  # Where the caches of another system are brought along.
  [[ -z ${CCACHE_DIR:-} ]] || packages+=(ccache)
  [[ $purpose != docs ]] || packages=(mkdocs mkdocs-material)
  [[ $purpose != test ]] || list_test_packages
}

# Adds what the chosen stages need, and no more.
list_test_packages() {
  # Every stage configures the build with the same tools, so that it does not matter which one comes first.
  packages+=(ccache git lowdown python3)
  case $codename in
    bookworm) backports+=("catch2>=3") ;;
    *) packages+=("catch2>=3") ;;
  esac
  if wants checks; then packages+=(clang-format shellcheck pylint mypy doxygen mkdocs mkdocs-material); fi
  if wants tidy; then packages+=(clang-tidy); fi
  if wants fuzz asan_system asan tsan; then packages+=(libclang-rt-dev); fi
  if wants package; then packages+=(curl debootstrap iproute2 lintian procps python3-yaml rpm); fi
  # pylint, too, reads pika.
  if wants checks smoke install package dashboard suites java || wants_clients; then packages+=(amqp-tools python3-pika); fi
  if wants checks || wants_clients; then packages+=(python3-paho-mqtt python3-stomp python3-websocket python3-kafka python3-confluent-kafka); fi
  if wants checks dashboard || wants_clients; then packages+=(python3-qpid-proton python3-zmq); fi
  if wants dashboard || wants_clients; then packages+=(kcat python3-crc32c python3-lz4 python3-snappy python3-zstandard slapd ldap-utils); fi
  if wants dashboard; then packages+=(python3-websockets); fi
  if wants install; then packages+=(curl); fi
  if wants sdk package || wants_clients; then packages+=(python3-build python3-pytest python3-setuptools python3-venv python3-websockets python3-wheel); fi
  if wants sdk; then packages+=(python3-hypothesis); fi
  if wants suites || wants_clients; then packages+=(python3-celery python3-kombu python3-gevent python3-tornado); fi
  # A system that has Java, Go, Chromium or Node.js from elsewhere keeps them: those packages and Debian's exclude each other.
  if wants_clients; then
    packages+=(btrfs-progs fish iproute2 librdkafka-dev mosquitto-clients nftables prometheus python3-prometheus-client zsh)
    packages+=(amqp-specs libjeromq-java libsasl2-modules librabbitmq-client-java golang-github-rabbitmq-amqp091-go-dev ruby-bunny php-amqplib php-cli)
    packages+=(curl jq dnsmasq-base etcd-client etcd-server haproxy keepalived libnginx-mod-stream nginx python3-kubernetes python3-yaml)
    command -v go >/dev/null || packages+=(golang-go)
  fi
  if wants java || wants_clients; then command -v javac >/dev/null || packages+=(default-jdk-headless); fi
  if wants java; then command -v mvn >/dev/null || packages+=(maven); fi
  if wants dashboard; then command -v chromium >/dev/null || packages+=(chromium); fi
  if wants sdk dashboard suites install package || wants_clients; then
    command -v node >/dev/null || packages+=(nodejs)
    command -v npm >/dev/null || packages+=(npm)
  fi
}

# Prints those of its arguments that are not installed.
missing_packages() {
  (($# > 0)) || return 0
  local -A installed=()
  local name version state entry least
  while read -r name version state; do
    if [[ $state == installed ]]; then installed[$name]=$version; fi
  done < <(dpkg-query -W -f='${Package} ${Version} ${db:Status-Status}\n' "${@%%>=*}" 2>/dev/null || true)
  for entry in "$@"; do
    name=${entry%%>=*}
    least=${entry#"$name"}
    least=${least#>=}
    if [[ -z ${installed[$name]:-} ]]; then
      echo "$entry"
    elif [[ -n $least ]] && ! dpkg --compare-versions "${installed[$name]}" ge "$least"; then
      echo "$entry"
    fi
  done
}

readonly boost_is_new_enough='#include <boost/version.hpp>
static_assert(BOOST_VERSION >= 108100 && __has_include(<boost/url.hpp>));'

# On a system that is not Debian 12 or 13, nothing is installed, but what is there may be enough.
check_foreign_system() {
  local -a missing=()
  local tool library
  for tool in cc c++ meson ninja pkg-config cmake capnp capnpc-c++; do
    command -v "$tool" >/dev/null || missing+=("$tool")
  done
  if command -v pkg-config >/dev/null; then
    for library in capnp capnp-json lmdb libxxhash openssl libsodium re2 CLI11 tomlplusplus spdlog zlib snappy liblz4 libzstd cjose ldap; do
      pkg-config --exists "$library" || missing+=("$library (library)")
    done
  fi
  if command -v c++ >/dev/null && ! c++ -x c++ -fsyntax-only - <<<"$boost_is_new_enough" 2>/dev/null; then
    missing+=("Boost 1.81 with Boost.URL (library)")
  fi
  if command -v c++ >/dev/null && ! c++ -x c++ -E - <<<'#include <cctz/time_zone.h>' &>/dev/null; then
    missing+=("cctz (library)")
  fi
  if [[ $purpose == demo ]] && ! python3 -c 'import sys, websockets; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
    missing+=("Python 3.11 with websockets")
  fi
  if [[ $purpose == test ]]; then
    local -a tools=(git python3) modules=()
    if wants checks; then tools+=(clang-format shellcheck pylint mypy doxygen mkdocs); fi
    if wants tidy fuzz; then tools+=(clang++); fi
    if wants tidy; then tools+=(clang-tidy); fi
    if wants smoke dashboard suites || wants_clients; then tools+=(amqp-publish) modules+=(pika); fi
    if wants sdk dashboard suites || wants_clients; then tools+=(node npm); fi
    if wants_clients; then tools+=(mosquitto_pub) modules+=(paho.mqtt stomp websocket kafka confluent_kafka proton zmq); fi
    if wants dashboard || wants_clients; then tools+=(kcat) modules+=(crc32c lz4 snappy zstandard); fi
    if wants java; then tools+=(javac mvn) modules+=(pika); fi
    if wants suites; then modules+=(celery kombu gevent tornado); fi
    for tool in "${tools[@]}"; do
      command -v "$tool" >/dev/null || missing+=("$tool")
    done
    if command -v pkg-config >/dev/null && ! pkg-config --exists 'catch2-with-main >= 3'; then
      missing+=("Catch2 3 (library)")
    fi
    if command -v python3 >/dev/null; then
      for library in "${modules[@]}"; do
        python3 -c "import $library" 2>/dev/null || missing+=("$library (for python3)")
      done
    fi
  fi
  ((${#missing[@]} == 0)) && return 0
  local list
  list=$(printf ', %s' "${missing[@]}")
  fail "this is $system_name; packages are installed on Debian 12 and 13 only. Missing here: ${list:2}." \
    "Install them and call again; docs/internals/building.md says which versions are needed."
}

# --- installing --------------------------------------------------------------------------------------------------

as_root() {
  if ((EUID == 0)); then "$@"; else sudo "$@"; fi
}

# The address of the mirror that this system already uses.
mirror() {
  local address
  # shellcheck disable=SC2016  # apt-get fills these in
  address=$(apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' |
    awk -v suite="$codename" '$1 == suite { print $2; exit }')
  [[ -n $address ]] || fail "apt knows no mirror for Debian's suite $codename. Add one to /etc/apt and call again."
  echo "$address"
}

# Makes list files of our own out of the lines on its input ("deb SUITE"), reads them, and sets apt_own to the options
# that make apt use these instead of the system's, with the arguments as further options.
read_own_lists() {
  local kind suite keyring=/usr/share/keyrings/debian-archive-keyring.gpg signed='' address
  address=$(mirror)
  [[ -r $keyring ]] && signed="[signed-by=$keyring] "
  mkdir -p "$scratch/lists/partial" "$scratch/cache/archives/partial"
  while read -r kind suite; do
    echo "$kind $signed$address $suite main"
  done >"$scratch/sources.list"
  apt_own=(-q -o Dir::Etc::SourceList="$scratch/sources.list" -o Dir::Etc::SourceParts=/dev/null
    -o Dir::State::Lists="$scratch/lists" -o Dir::Cache="$scratch/cache" -o APT::Get::List-Cleanup=false "$@")
  apt-get "${apt_own[@]}" update
}

# Debian starts a server, and enables it for the next boot, when its package is installed. The tests start their own, so both are
# forbidden while apt runs. A policy that the system already has is put back afterwards.
readonly service_policy=/usr/sbin/policy-rc.d
readonly service_preset=/run/systemd/system-preset/00-posthorn-bootstrap.preset
readonly policy_mark='# Temporary: written by bootstrap.sh of Posthorn.'

forbid_services() {
  # A run that was killed could not clean up.
  allow_services
  if [[ -d /run/systemd/system ]]; then
    as_root mkdir -p "${service_preset%/*}"
    as_root tee "$service_preset" <<<'disable *' >/dev/null
  fi
  local status=0
  if [[ -x $service_policy ]]; then "$service_policy" posthorn-bootstrap start &>/dev/null </dev/null || status=$?; fi
  # 101 means forbidden, which is what most containers say already.
  ((status != 101)) || return 0
  # It forbids only as long as this script runs.
  printf '%s\n' '#!/bin/sh' "$policy_mark" "[ ! -d /proc/$$ ] && [ -d /proc/self ] || exit 101" \
    "[ ! -x $service_policy.before-posthorn ] || exec $service_policy.before-posthorn \"\$@\"" >"$scratch/policy"
  if [[ -e $service_policy || -L $service_policy ]]; then as_root mv "$service_policy" "$service_policy.before-posthorn"; fi
  as_root install -m 755 "$scratch/policy" "$service_policy"
}

allow_services() {
  if [[ -e $service_preset ]]; then as_root rm -f "$service_preset"; fi
  if grep -qsxF "$policy_mark" "$service_policy"; then as_root rm -f "$service_policy"; fi
  if [[ ! -e $service_policy && (-e $service_policy.before-posthorn || -L $service_policy.before-posthorn) ]]; then
    as_root mv "$service_policy.before-posthorn" "$service_policy"
  fi
}

install_packages() {
  local -a wanted wanted_backports
  mapfile -t wanted < <(missing_packages "${packages[@]}")
  mapfile -t wanted_backports < <(missing_packages "${backports[@]}")
  ((${#wanted[@]} + ${#wanted_backports[@]} > 0)) || return 0

  local -a all=("${wanted[@]}" "${wanted_backports[@]}")
  if ((EUID != 0)) && ! command -v sudo >/dev/null; then
    fail "these packages are missing: ${all[*]}. Call as root, or install sudo."
  fi
  say "Installing these packages and what they depend on, without starting any service: ${all[*]}"
  local -a install=(env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends --no-remove)
  as_root apt-get update -q </dev/null >&2
  trap 'allow_services; clean_up' EXIT
  forbid_services
  if ((${#wanted[@]} > 0)); then
    as_root "${install[@]}" "${wanted[@]%%>=*}" </dev/null >&2
  fi
  if ((${#wanted_backports[@]} > 0)); then
    read_own_lists <<<"deb $codename"$'\n'"deb $codename-backports" >&2
    as_root "${install[@]}" "${apt_own[@]}" "${wanted_backports[@]/%>=*//$codename-backports}" </dev/null >&2
  fi
  allow_services
  trap clean_up EXIT
  local -a still
  mapfile -t still < <(missing_packages "${packages[@]}" "${backports[@]}")
  ((${#still[@]} == 0)) || fail "apt did not install ${still[*]}."
}

# has_archive ARCHIVE SHA256: whether the archive was fetched before. One that is not what it should be goes.
has_archive() {
  local cache=subprojects/packagecache
  [[ -f $cache/$1 ]] || return 1
  sha256sum --status -c <<<"$2  $cache/$1" && return 0
  rm -f "$cache/$1"
  return 1
}

# fetch_source ARCHIVE SHA256 SUITE PACKAGE VERSION [OPTION...]: brings the archive of a source package from the mirror.
# Only this very archive is accepted; any other error is the caller's to judge.
fetch_source() {
  local archive=$1 sha256=$2 suite=$3 package=$4 version=$5
  shift 5
  mkdir -p subprojects/packagecache
  { read_own_lists "$@" <<<"deb-src $suite" &&
    (cd "$scratch" && apt-get "${apt_own[@]}" source --tar-only --download-only "$package=$version" ||
      apt-get "${apt_own[@]}" source --tar-only --download-only "$package"); } </dev/null >&2 || return 1
  mv "$scratch/$archive" subprojects/packagecache/ || return 1
  has_archive "$archive" "$sha256" ||
    fail "$archive from the mirror is not the archive it should be (sha256)."
}

# CAF's sources come from Debian's source package, which every mirror has. Where there is none, Meson fetches them from
# the address in subprojects/caf.wrap. Either way only this very archive is accepted.
fetch_caf() {
  [[ -d subprojects/actor-framework-0.18.7 ]] && return 0
  has_archive "$caf_archive" "$caf_sha256" && return 0
  pkg-config --exists 'caf_core >= 0.18.7' && return 0
  [[ $debian == yes ]] || return 0

  say "Fetching the sources of CAF"
  # Some mirrors copy `experimental` seldom, and apt then finds its index out of date. That may pass here, and here only:
  # the checksum above says which archive is accepted, however old the index is that leads to it.
  fetch_source "$caf_archive" "$caf_sha256" experimental actor-framework 0.18.7-1~exp1 \
    -o Acquire::Check-Valid-Until=false ||
    say "There is no source package with CAF 0.18.7 at this mirror; Meson will ask for it upstream"
}

# The same for the consensus library: one version for all, that of Debian 13.
fetch_raft() {
  has_archive "$raft_archive" "$raft_sha256" && return 0
  [[ $debian == yes ]] || return 0
  say "Fetching the sources of raft"
  fetch_source "$raft_archive" "$raft_sha256" trixie raft 0.22.1-1 ||
    say "There is no source package with raft 0.22.1 at this mirror; Meson will ask for it upstream"
}

# The registry that npm would ask: the user's, or the one that Debian's package of npm names. That package is only read, for
# installing it would take 400 others.
npm_registry() {
  if [[ -n ${npm_config_registry:-} ]]; then echo "$npm_config_registry"; return; fi
  [[ $debian == yes ]] || return 1
  { read_own_lists <<<"deb $codename" && (cd "$scratch" && apt-get "${apt_own[@]}" download npm); } </dev/null >&2 || return 1
  dpkg-deb --fsys-tarfile "$scratch"/npm_*.deb | tar -xO --wildcards '*/definitions.js' |
    sed -n "/('registry', {/ { n; s/^ *default: '\(https:.*\)',$/\1/p }" | grep .
}

# fetch_from_npm WHAT SCRIPT...: fetches the archives that the script lists. A lock file says which ones it accepts.
fetch_from_npm() {
  local what=$1 registry
  local -a missing
  shift
  read -r -a missing < <("$@" --missing)
  ((${#missing[@]} > 0)) || return 0
  say "Fetching the libraries of $what"
  mkdir -p subprojects/packagecache
  if command -v npm >/dev/null; then
    (cd subprojects/packagecache && npm pack --silent "${missing[@]}") </dev/null >/dev/null || true
  elif registry=$(npm_registry); then
    "$@" --fetch "$registry"
  fi
  read -r -a missing < <("$@" --missing)
  ((${#missing[@]} > 0)) || return 0
  say "The build leaves out $what: subprojects/packagecache lacks what \`npm pack\` makes of ${missing[*]}"
}

# The sources of pika, for its acceptance tests: one version for all, that of Debian 13.
fetch_pika() {
  has_archive "$pika_archive" "$pika_sha256" && return 0
  if [[ $debian == yes ]]; then
    say "Fetching the sources of pika"
    fetch_source "$pika_archive" "$pika_sha256" trixie python-pika 1.3.2-1 && return 0
  fi
  say "The stage 'suites' will fail without subprojects/packagecache/$pika_archive. Put it there by hand: it is" \
    "the source archive of Debian's package python-pika 1.3.2-1."
}

# install_from_conda PREFIX PACKAGE...
install_from_conda() {
  command -v micromamba >/dev/null || return 1
  rm -rf "$1"
  quietly micromamba create --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}" && return 0
  rm -rf "$1"
  return 1
}

# Debian 12 has RabbitMQ 3 only. tests/e2e/rabbitmq_peer.py looks for this one.
install_rabbitmq() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/rabbitmq
  [[ -z ${POSTHORN_RABBITMQ_SERVER:-} && ! -x $prefix/bin/rabbitmq-server ]] || return 0
  install_from_conda "$prefix" rabbitmq-server=4 && return 0
  say "The tests against RabbitMQ 4 will be skipped: micromamba is missing, or could not install it." \
    "To use another installation, set POSTHORN_RABBITMQ_SERVER to its sbin/rabbitmq-server."
}

# Debian 12's Kafka clients use neither topic ids nor most flexible versions. tests/e2e/kafka/kafka_stage.py looks for these.
install_kafka_clients() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/kafka-clients
  [[ -z ${POSTHORN_KAFKA_PYTHON:-} && ! -x $prefix/bin/python ]] || return 0
  install_from_conda "$prefix" python-confluent-kafka=2 kafka-python=2 python-snappy lz4 zstandard && return 0
  say "The tests with current Kafka clients will be skipped: micromamba is missing, or could not install them." \
    "To use another installation, set POSTHORN_KAFKA_PYTHON to its interpreter."
}

# Debian 12 lacks Pydantic 2 and ruff, and has the oldest Python and websockets that the SDK supports. tests/stages/python.sh uses these.
# The frameworks are those of docs/services/python-frameworks.md. A change of the list renews the environment.
install_current_python() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/python
  local -a wanted=(python=3.14 pydantic=2 websockets pytest hypothesis=6.170 mypy=1.20 ruff=0.16
    asgiref=3.11 django=6.0 fastapi=0.135 gevent=25.9 httpx=0.28 opentelemetry-exporter-otlp-proto-http=1.40 opentelemetry-sdk=1.40
    postgresql=18 psycopg=3.3 sentry-sdk=2.55 uvicorn=0.48)
  [[ ! -f $prefix/wanted.txt || $(<"$prefix/wanted.txt") != "${wanted[*]}" ]] || return 0
  install_from_conda "$prefix" "${wanted[@]}" && echo "${wanted[*]}" >"$prefix/wanted.txt" && return 0
  say "The lint of the Python SDK and its tests with current libraries will be skipped: micromamba is missing, or could not install them."
}

# tests/stages/sdk.sh also tests the TypeScript SDK with the newest Node.js that has long-term support.
install_current_node() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/node version=26
  [[ $("$prefix/bin/node" --version 2>/dev/null) != "v$version."* ]] || return 0
  install_from_conda "$prefix" "nodejs=$version" && return 0
  say "The tests with Node.js $version will be skipped: micromamba is missing, or could not install it."
}

# Debian 12's tshark knows too few versions of Kafka's requests. So Debian 13's is unpacked into a folder, with all its libraries.
install_tshark() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/tshark archive
  [[ -z ${POSTHORN_TSHARK:-} && ! -x $prefix/tshark ]] || return 0
  mkdir -p "$scratch/tshark/partial"
  if [[ $debian != yes ]] ||
    ! read_own_lists -o Dir::State::status=/dev/null -o Dir::Cache::archives="$scratch/tshark" -o Debug::NoLocking=true <<<"deb trixie" >&2 ||
    ! quietly apt-get "${apt_own[@]}" install --yes --download-only --no-install-recommends tshark; then
    say "The tests with tshark will be skipped, unless you set POSTHORN_TSHARK to the path of version 4.4 or later."
    return 0
  fi
  mkdir -p "$prefix"
  for archive in "$scratch"/tshark/*.deb; do dpkg-deb --extract "$archive" "$prefix"; done
  local -a loaders=("$prefix"/usr/lib/*/ld*.so.*)
  printf '#!/bin/bash\nexec %q --library-path %q %q "$@"\n' "${loaders[0]}" "${loaders[0]%/*}" "$prefix/usr/bin/tshark" >"$prefix/tshark"
  chmod +x "$prefix/tshark"
}

# Prints the interpreter that imports the modules from apt. The first python3 on the PATH may be another one, such as pyenv's.
system_python() { if [[ $debian == yes ]]; then echo /usr/bin/python3; else echo python3; fi; }

os_release() {
  # shellcheck disable=SC1091
  (. /etc/os-release 2>/dev/null || true; printf '%s' "${!1:-unknown}")
}

clean_up() {
  rm -rf "$scratch" 2>/dev/null || as_root rm -rf "$scratch"
}

# Installs for `run`, `demo`, `docs` or `test` what is missing.
prepare() {
  purpose=$1
  system_name=$(os_release PRETTY_NAME)
  codename=$(os_release VERSION_CODENAME)
  debian=no
  case "$(os_release ID) $(os_release VERSION_ID)" in
    'debian 12' | 'debian 13') debian=yes ;;
  esac
  scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-bootstrap.XXXXXX")
  chmod 755 "$scratch"
  trap clean_up EXIT
  if [[ $debian == yes ]]; then
    list_packages "$purpose"
    install_packages
  elif [[ $purpose == package || $purpose == roots ]]; then
    fail "this is $system_name; packages are made on Debian 12 and 13 only. deploy/Containerfile makes them anywhere."
  elif [[ $purpose == docs ]]; then
    command -v mkdocs >/dev/null || fail "this is $system_name; install MkDocs 1.4 or later and its theme mkdocs-material, and call again."
  else
    check_foreign_system
  fi
  if [[ $purpose != docs ]]; then
    fetch_caf
    fetch_raft
    fetch_from_npm 'the dashboard' dashboard/bundle.py
  fi
  if [[ $purpose == package || $purpose == roots ]] && wants_portable; then fetch_from_npm 'the portable packages' sdk_compiler; fi
  if [[ $purpose == test ]] && wants suites; then fetch_pika; fi
  if [[ $purpose == test ]] && { wants sdk || wants_clients; }; then install_current_python; fi
  if [[ $purpose == test ]] && wants sdk; then install_current_node; fi
  if [[ $purpose == test ]] && wants_clients; then
    install_rabbitmq
    install_kafka_clients
    install_tshark
  fi
  clean_up
  trap - EXIT
}

# --- building ----------------------------------------------------------------------------------------------------

readonly build_dir=${BUILD_DIR:-build}
# A precompiled header carries the time of its parts.
export CCACHE_SLOPPINESS=${CCACHE_SLOPPINESS:-pch_defines,time_macros,include_file_mtime,include_file_ctime}
# It names them with full paths, too: another checkout needs one of its own.
unset CCACHE_NOHASHDIR

# One compiler for each processor, as long as there is about 1.5 GiB of memory for each.
job_count() {
  local processors memory
  processors=$(nproc)
  memory=$(awk '/^MemAvailable/ { print int($2 / 1572864) }' /proc/meminfo)
  echo $((memory < 1 ? 1 : memory < processors ? memory : processors))
}

# new_inputs DIR: prints what Meson finds only by configuring again: folders with new tests, and libraries of the dashboard.
new_inputs() {
  find tests/*/ -maxdepth 1 -type d ! -path 'tests/e2e/*' ! -name __pycache__ -newer "$1/build.ninja"
  [[ ! -d subprojects/packagecache ]] || find subprojects/packagecache/ -name '*.tgz' -newer "$1/build.ninja"
}

# configure DIR [MESON OPTION...]: does nothing when it was done before, unless there are new inputs.
#
# clang++ needs half the time of g++ for this code. CXX chooses another compiler.
configure() {
  local dir=$1
  shift
  if [[ ! -f $dir/build.ninja ]]; then
    local -a with=()
    if [[ -z ${CXX:-} ]] && command -v clang++ >/dev/null; then
      local cache=''
      if command -v ccache >/dev/null; then cache='ccache '; fi
      with=(env "CC=${cache}clang" "CXX=${cache}clang++")
      if command -v ld.lld >/dev/null; then with+=(CC_LD=lld CXX_LD=lld); fi
    fi
    quietly "${with[@]}" meson setup "$dir" "$@"
  elif [[ -n $(new_inputs "$dir") ]]; then
    quietly meson setup --reconfigure "$dir" "$@"
  fi
}

# Shows what a command printed only if it fails: nobody reads how well a build was configured.
quietly() {
  local output
  say "$*"
  if ! output=$("$@" 2>&1 </dev/null); then
    printf '%s\n' "$output" >&2
    return 1
  fi
}

# remove_stale_pch DIR: removes the precompiled headers whose system headers have changed. Fails if there are none.
#
# The files of an updated package have old modification times, so Ninja misses the change. clang then refuses the precompiled header.
remove_stale_pch() {
  local dir=$1 pch status=1
  local -a headers
  while read -r pch; do
    mapfile -t headers < <(ninja -C "$dir" -t deps "$pch" | sed -n 's|^ */|/|p')
    if ((${#headers[@]} > 0)) && [[ -n $(find "${headers[@]}" -cnewer "$dir/$pch" -print -quit 2>/dev/null) ]]; then
      rm "$dir/$pch" && status=0
    fi
  done < <(find "$dir/" -name '*.pch' -printf '%P\n')
  return "$status"
}

# build DIR [TARGET...]
build() {
  local status=0
  run_ninja "$@" || status=$?
  # Only after a failed compilation: an update alone should not cost a full build.
  if ((status != 1)) || ! remove_stale_pch "$1"; then return "$status"; fi
  say 'System headers have changed since the last build; building again'
  run_ninja "$@"
}

# run_ninja DIR [TARGET...]
run_ninja() {
  local dir=$1
  shift
  # With huge pages for its heap, the compiler needs 9 % less CPU time.
  GLIBC_TUNABLES=${GLIBC_TUNABLES:-glibc.malloc.hugetlb=1} NINJA_STATUS=${NINJA_STATUS:-'%p after %e s: '} \
    ninja -C "$dir" -j "${JOBS:-$(job_count)}" "$@"
}

# build_product [TARGET...]
build_product() {
  if [[ ! -f $build_dir/build.ninja ]]; then
    say "Building; this takes 5 to 20 minutes on two CPU cores, the first time only"
  fi
  configure "$build_dir" -Dtests=false -Dquick=true
  build "$build_dir" "$@" >&2
}

run_node() {
  build_product node/posthornd cli/posthorn
  local -a data=(--data-dir "$PWD/data")
  local argument
  for argument in "$@"; do
    case $argument in
      --data-dir | --data-dir=* | --config | --config=*) data=() ;;
    esac
  done
  [[ -z ${POSTHORN_NODE_DATA_DIR:-} && -z ${POSTHORN_CONFIG:-} ]] || data=()
  exec "$build_dir/node/posthornd" "${data[@]}" "$@"
}

case ${1:-} in
  run)
    shift
    prepare run
    run_node "$@"
    ;;
  demo)
    shift
    prepare demo
    build_product cli/posthorn examples/demo/demo_node examples/demo/demo_traffic
    exec "$(system_python)" examples/demo/run.py --build "$build_dir" "$@"
    ;;
  dev)
    (($# > 1)) || fail "name a file of unit tests, as in: ./bootstrap.sh dev stash"
    # shellcheck source=tests/stages.sh
    . tests/stages.sh
    test_file=$(find_test "$2")
    choose_stages unit
    prepare test
    run_test_file "$test_file" "${@:3}"
    ;;
  test)
    shift
    # shellcheck source=tests/stages.sh
    . tests/stages.sh
    choose_stages "$@"
    prepare test
    if ! only_installs; then run_stages; fi
    ;;
  package)
    shift
    # shellcheck source=deploy/package.sh
    . deploy/package.sh
    make_packages "$@"
    ;;
  docs)
    prepare docs
    quietly mkdocs build --config-file docs/site/mkdocs.yml
    say "To read and search the manual, run: python3 -m http.server --bind 127.0.0.1 --directory build-docs"
    ;;
  -h | --help | help)
    usage
    ;;
  *)
    usage >&2
    exit 2
    ;;
esac
