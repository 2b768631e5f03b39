#!/usr/bin/env bash
# Checks that the manual builds as a site without a warning.
#
# usage: site.sh [--self-test]    the self-test builds a small manual with planted faults, which must be found
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scratch=$(mktemp -d "${TMPDIR:-/tmp}/posthorn-site.XXXXXX")
trap 'rm -rf "$scratch"' EXIT

# MkDocs does not count warnings with --quiet.
build_site() { PYTHONDONTWRITEBYTECODE=1 mkdocs build --config-file docs/site/mkdocs.yml --site-dir "$scratch/site" >"$scratch/log" 2>&1; }
fail() { cat "$scratch/log"; echo "$1"; exit 1; }

if [[ ${1:-} != --self-test ]]; then
  build_site || fail 'the site does not build'
  grep -q '>Python</label>' "$scratch/site/docs/services/actors.html" || fail 'the site has no tabs'
  grep -q 'docs/services/workflows.html#updates' "$scratch/site/search/search_index.json" || fail 'the search index lacks a section'
  exit
fi

cp -R --parents docs/site "$scratch"
cd "$scratch"
mkdir docs/start
touch docs/{README,start/unlisted}.md
printf '%s\n\n' '[a](none.md) [b](docs/README.md#none) ![c](https://example.org/c.png)' \
  '<!-- tabs -->' '**C++**' '<!-- end of tabs -->' '<!-- tabs -->' >README.md
if build_site; then fail 'a site with faults was built'; fi
for text in 'is not listed' 'does not exist' 'no such heading' 'from another host' 'has the tabs' 'without a beginning or an end'; do
  grep -qF "$text" log || fail "a planted fault was not found: $text"
done
