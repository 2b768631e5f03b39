# shellcheck shell=bash
# Builds, checks and tests the npm package in sdk/typescript. Read by tests/stages.sh.

readonly current_node=${XDG_CACHE_HOME:-$HOME/.cache}/posthorn/node/bin

has_node_20() { (($(node -p 'parseInt(process.versions.node)') >= 20)); }

in_sdk() { (cd sdk/typescript && "$@"); }

# End-to-end tests also use the result. They skip themselves if there is none.
build_sdk() {
  has_node_20 || return 0
  npm_tools sdk/typescript
  rm -rf sdk/typescript/dist
  in_sdk quietly npm run build
}

lint_scripts() { sdk/typescript/node_modules/.bin/biome lint --error-on-warnings --config-path tests/checks/biome.jsonc "$@"; }

other_scripts_are_clean() {
  local -a files
  mapfile -t files < <(python3 tests/checks/history.py '*.js' '*.cjs' '*.mjs' '*.ts' | grep -vE '^(dashboard|sdk/typescript)/')
  ((${#files[@]} > 0)) && lint_scripts "${files[@]}"
}

finds_planted_fault() {
  echo 'debugger;' >"${install_root:?}/fault.mjs"
  local output
  ! output=$(lint_scripts "$install_root/fault.mjs" 2>&1) && [[ $output == *noDebugger* ]]
}

# The files are outside of the checkout, so that an interrupted stage leaves none behind.
finds_planted_cycle() {
  local folder=${install_root:?}/cycle biome=$PWD/sdk/typescript/node_modules/.bin/biome output
  mkdir "$folder"
  cp sdk/typescript/biome.json sdk/typescript/.gitignore "$folder"
  echo "import './b.js';" >"$folder/a.ts"
  echo "import './c.js';" >"$folder/b.ts"
  echo "import type {} from './a.js';" >"$folder/c.ts"
  ! output=$(cd "$folder" && "$biome" lint . 2>&1) && [[ $output == *noImportCycles* ]]
}

# It lints a project with the settings of `posthorn new`, and needs the built SDK for its types.
template_finds_forgotten_await() {
  local folder=${install_root:?}/template biome=$PWD/sdk/typescript/node_modules/.bin/biome file output
  mkdir -p "$folder/node_modules/posthorn"
  cp -r sdk/typescript/{dist,package.json} "$folder/node_modules/posthorn"
  for file in cli/templates/ts/*.{ts,json,grit}.in; do cp "$file" "$folder/$(basename "$file" .in)"; done
  cp cli/templates/ts/gitignore.in "$folder/.gitignore"
  (cd "$folder" && "$biome" lint --error-on-warnings) || return 1
  echo "import { workflow } from 'posthorn'; workflow('a', async w => { w.sleep('1h'); if (w.step('b', () => 1)) return; });" >"$folder/fault.ts"
  ! output=$(cd "$folder" && "$biome" lint 2>&1) && [[ $output == *noFloatingPromises* && $output == *noMisusedPromises* ]] || return 1
  echo "import { workflow } from 'posthorn'; workflow('a', w => Promise.race([w.sleep(1), w.sleep(2)]));" >"$folder/fault.ts"
  (cd "$folder" && "$biome" lint --error-on-warnings) || return 1
  sed -i 's/w.sleep(2)/&.then(() => 2)/' "$folder/fault.ts"
  ! output=$(cd "$folder" && "$biome" lint 2>&1) && [[ $output == *'loses its race'* ]]
}

# test_sdk SCRIPT: runs a script of the package that prints TAP. A test that hangs must not use up the time of CI.
test_sdk() {
  count_node_tests "${install_root:?}/sdk-$1-$(node --version).log" in_sdk env "POSTHORND=${installed:?}/bin/posthornd" timeout 600 npm run --silent "$1"
}

test_typescript_sdk() {
  if ! has_node_20; then
    skip 'the TypeScript SDK needs Node.js 20 or newer'
    return
  fi
  build_sdk
  check 'the types of the SDK are right' in_sdk npm run --silent types
  check 'biome finds nothing in the SDK and its tests' in_sdk npm run --silent lint
  check 'biome finds nothing in other JavaScript' other_scripts_are_clean
  check 'biome can fail' finds_planted_fault
  check 'biome finds an import cycle' finds_planted_cycle
  check 'the linter of a new project finds a forgotten await and an unsafe race' template_finds_forgotten_await
  check 'the SDK has our version, and portable dependencies under permissive licences' python3 tests/checks/npm_package.py
  check 'the check of the package can fail' python3 tests/checks/npm_package.py --self-test
  test_sdk test
  npm_tools sdk/typescript/tests/ecosystem/libraries
  test_sdk test:ecosystem
  if [[ ! -x $current_node/node ]]; then
    skip 'the tests of the TypeScript SDK with the newest Node.js need micromamba'
  elif is_short; then
    PATH=$current_node:$PATH test_sdk test:runtime
    omit deferred 1 'the other tests of the TypeScript SDK with the newest Node.js'
  else
    PATH=$current_node:$PATH test_sdk test
    PATH=$current_node:$PATH test_sdk test:ecosystem
  fi
}

# Each SDK's tests use one CPU core, so they run side by side.
stage_sdk() {
  local python_tests typescript_tests status=0
  install_tree
  test_python_sdk &>"$install_root/python.log" &
  python_tests=$!
  test_typescript_sdk &
  typescript_tests=$!
  wait "$typescript_tests" || status=1
  wait "$python_tests" || status=1
  cat "$install_root/python.log"
  return "$status"
}
