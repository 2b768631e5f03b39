#!/usr/bin/env bash
# Checks an installed tree: that all is there, and that a program can be built against the library and runs.
#
# usage: check.sh PREFIX    (may be moved from where it was installed to)
set -euo pipefail
prefix=$1
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
status=0

for name in bin/posthornd bin/posthorn etc/posthorn/posthorn.toml lib/systemd/system/posthorn.service \
  share/posthorn/kubernetes/statefulset.yaml share/posthorn/kubernetes/deployment-etcd.yaml \
  include/posthorn/posthorn/{posthorn,light_client,supervision,testing,test_cluster,deploy_check}.hpp \
  include/posthorn/{mailbox/envelope,durable/lease}.capnp{,.h}; do
  if [[ ! -s $prefix/$name ]]; then
    echo "not installed: $name"
    status=1
  fi
done

# Each internal header that the API includes is installed, and every service compiles it. One careless include adds a hundred.
internal_max=115
internal_count=$(cd "$prefix/include/posthorn" && find . -type f ! -path './posthorn/*' ! -path './caf/*' | wc -l)
if ((internal_count > internal_max)); then
  echo "$internal_count internal headers and schemas are installed, more than $internal_max: remove includes from the API's headers"
  status=1
fi

if command -v systemd-analyze >/dev/null; then
  # The program in the unit is where it would be after the installation.
  sed "s|^ExecStart=.*/bin/posthornd|ExecStart=$prefix/bin/posthornd|" "$prefix/lib/systemd/system/posthorn.service" \
    >"$prefix/posthorn.service"
  systemd-analyze verify --man=no "$prefix/posthorn.service" || status=1
  # And with the manual's example beside it, of which a mistake is only a line of text.
  mkdir -p "$prefix/posthorn.service.d"
  # shellcheck disable=SC2016  # these are Markdown's, not the shell's
  sed -n '/^```ini$/,/^```$/{/^```/!p}' "$here/../../docs/operating/transport.md" >"$prefix/posthorn.service.d/tls.conf"
  grep -q '^LoadCredential=' "$prefix/posthorn.service.d/tls.conf" || { echo 'the manual has no example of LoadCredential='; status=1; }
  complaints=$(systemd-analyze verify --man=no "$prefix/posthorn.service" 2>&1) || status=1
  if [[ -n $complaints ]]; then
    printf '%s\n' "$complaints"
    status=1
  fi
fi

pc=$(find "$prefix" -name posthorn.pc -print -quit)
if [[ -z $pc ]]; then
  echo 'not installed: posthorn.pc'
  exit 1
fi
read -ra flags < <(PKG_CONFIG_PATH=$(dirname "$pc") pkg-config --define-variable=prefix="$prefix" --cflags --libs posthorn)
# api_headers.cpp includes posthorn.hpp, and all other headers that a program names except supervision.hpp.
"${CXX:-c++}" -std=c++20 -w -fsyntax-only -MD -MF "$prefix/api_headers.d" "$here/api_headers.cpp" "${flags[@]}" ||
  { echo 'a program that uses the API as the manual shows does not compile'; status=1; }
if grep -m 5 -E '/(caf|boost/asio|boost/json)[/.]|/lmdb\.h' "$prefix/api_headers.d"; then
  echo 'posthorn.hpp, light_client.hpp or a header for tests includes CAF, Asio, Boost.JSON or lmdb.h'
  status=1
fi
if grep -rlE '#include <(boost/asio|boost/json|lmdb\.h)' "$prefix/include/posthorn"; then
  echo 'these installed headers include Asio, Boost.JSON or lmdb.h'
  status=1
fi
library=$(dirname "$(find "$prefix" -name libposthorn.so -print -quit)")
"${CXX:-c++}" -std=c++20 -w -o "$prefix/embedded" "$here/embedded.cpp" "$here/taken_ids.cpp" "${flags[@]}" -pthread
LD_LIBRARY_PATH=$library "$prefix/embedded" >/dev/null || { echo 'the program against libposthorn fails'; status=1; }
LD_LIBRARY_PATH=$library "$prefix/embedded" clash | grep 'posthorn::first_free_type_id' >/dev/null ||
  { echo 'a type id that is taken twice is no clear error'; status=1; }
# The actor of the README opens no port. tests/e2e/interop/manual.py follows the pages that do.
mkdir -p "$prefix/readme"
sed "s|^prefix=.*|prefix=$prefix|" "$pc" >"$prefix/readme/posthorn.pc"
PKG_CONFIG_PATH=$prefix/readme LD_LIBRARY_PATH=$library python3 "$here/follow.py" "$here/../../README.md" "$prefix/readme" \
  'A durable actor' || status=1
PKG_CONFIG_PATH=$prefix/readme LD_LIBRARY_PATH=$library python3 "$here/follow.py" "$here/../../docs/reference/cpp-testing.md" "$prefix/readme" \
  'Testing a cluster' || status=1
rm -r "$prefix/readme"
"$here/released_examples.py" 4b591413 "$prefix" "${flags[@]}" || { echo 'the examples of 0.5.0 fail'; status=1; }
exit "$status"
