#!/bin/sh
# Prints the test sources in the given folders, one per line, sorted, as seen from tests/.
cd "$(dirname "$0")" && find "$@" -name '*_test.cpp' | LC_ALL=C sort
