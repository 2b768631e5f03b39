# shellcheck shell=bash
# The long form of the model of sagas in each language, as a part of the stage `models`. Read by tests/stages.sh.

# play_sagas LANGUAGE COUNT COMMAND...
play_sagas() { SAGA_SEED=${seed:?} SAGA_COUNT=$2 check "$2 histories of sagas in $1" "${@:3}"; }

typescript_sagas() {
  in_sdk node_modules/.bin/tsc -p tests &&
    in_sdk env "POSTHORND=${installed:?}/bin/posthornd" node --test-name-pattern='on a node' build/sagas.test.js
}

python_sagas() {
  in_python_sdk env "POSTHORND=${installed:?}/bin/posthornd" "PYTHONPATH=$PWD/sdk/python/src" \
    /usr/bin/python3 -m pytest -q -p no:cacheprovider tests/test_sagas.py -k on_a_node
}

test_many_sagas() {
  install_tree
  play_sagas C++ 3000 "${build_dir:?}/tests/simulator_test" '[saga-node]'
  play_sagas 'C++ workers' 500 "$build_dir/tests/simulator_test" '[saga-worker-node]'
  play_sagas Python 500 python_sagas
  if has_node_20; then
    build_sdk
    play_sagas TypeScript 500 typescript_sagas
  else
    skip 'the sagas in TypeScript need Node.js 20 or newer'
  fi
}
