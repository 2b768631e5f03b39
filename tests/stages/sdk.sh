# shellcheck shell=bash
# Builds, checks and tests the npm package in sdk/typescript. Read by tests/stages.sh.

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

# test_sdk SCRIPT: runs a script of the package that prints TAP. A test that hangs must not use up the time of CI.
test_sdk() {
  count_node_tests "${install_root:?}/sdk-$1.log" in_sdk env "POSTHORND=${installed:?}/bin/posthornd" timeout 300 npm run --silent "$1"
}

stage_sdk() {
  install_tree
  test_python_sdk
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
  check 'the SDK has our version, and portable dependencies under permissive licences' python3 tests/checks/npm_package.py
  check 'the check of the package can fail' python3 tests/checks/npm_package.py --self-test
  test_sdk test
  npm_tools sdk/typescript/tests/ecosystem/libraries
  test_sdk test:ecosystem
}
