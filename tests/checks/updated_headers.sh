#!/usr/bin/env bash
# Builds a tiny project with the function `build` of bootstrap.sh, and updates a header in it as a package manager does.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-headers.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch"/{tests,project,system}
cp bootstrap.sh "$scratch"
cd "$scratch"

cat >tests/stages.sh <<'FAKES'
choose_stages() { :; }
prepare() { :; }
only_installs() { false; }
run_stages() { build project; }
FAKES
cat >project/build.ninja <<NINJA
rule precompile
  command = clang++ -isystem '$scratch/system' -Xclang -fno-pch-timestamp -MD -MF \$out.d -x c++-header \$in -o \$out
  depfile = \$out.d
  deps = gcc
rule compile
  command = clang++ -include-pch all.pch \$in -o \$out
build all.pch: precompile all.hpp
build program: compile main.cpp | all.pch
NINJA
echo '#include <library.h>' >project/all.hpp

install_library() {
  echo "#define VERSION $1" >system/library.h
  touch -d 2020-01-01 system/library.h
}

# builds_with EXPRESSION: builds a program whose exit code is EXPRESSION.
builds_with() {
  echo "int main() { return $1; }" >project/main.cpp
  rm -f project/program
  ./bootstrap.sh test >log 2>&1
}

fail() { cat log; echo "$1"; exit 1; }

install_library 1
builds_with 'VERSION != 1' || fail 'The first build failed.'
if builds_with 'undeclared'; then fail 'A compile error did not fail the build.'; fi
if grep -q 'building again' log; then fail 'An ordinary compile error started a second build.'; fi
install_library 22
builds_with 'VERSION != 22' || fail 'The build failed after the update.'
project/program || fail 'The program was built with the old header.'
install_library 333
if builds_with 'undeclared'; then fail 'A compile error after an update did not fail the build.'; fi
