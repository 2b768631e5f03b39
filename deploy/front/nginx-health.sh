#!/bin/sh
# Gives nginx the health checks that it lacks: each second, nodes that are not ready for clients are marked `down` in the list of
# servers, and nginx reads it again. Connections that a node has stay.
#
# usage: nginx-health.sh [/etc/nginx/posthorn-nodes.conf]
set -eu
list=${1:-/etc/nginx/posthorn-nodes.conf}
command -v curl >/dev/null || { echo 'nginx-health.sh needs curl' >&2; exit 1; }
[ -w "$list" ] || { echo "nginx-health.sh cannot write $list: name the list of servers, and run it as root" >&2; exit 1; }

is_ready() {
  curl --silent --fail --noproxy '*' --max-time 2 --output /dev/null "http://$1/api/health/checks/ready-to-serve-clients"
}

# Prints the list as it should be now.
checked() {
  tr -d '\r' <"$list" | sed -E '/^\s*server\s/ s/\s+down\b//' | while IFS= read -r line || [ -n "$line" ]; do
    address=$(printf '%s\n' "$line" | sed -nE 's/^\s*server\s+([^[:space:];]+).*/\1/p')
    if [ -z "$address" ] || is_ready "$address"; then
      printf '%s\n' "$line"
    else
      printf '%s down;%s\n' "${line%%;*}" "${line#*;}"
    fi
  done
}

is_loaded=yes
while :; do
  before=$(cat "$list")
  now=$(checked)
  # A list that somebody has edited meanwhile is not overwritten.
  if [ "$now" != "$before" ] && [ "$(cat "$list")" = "$before" ]; then
    printf '%s\n' "$now" >"$list.new"
    mv "$list.new" "$list"
    is_loaded=no
  fi
  if [ $is_loaded = no ] && nginx -s reload; then
    is_loaded=yes
    printf '%s\n' "$now" | grep -E '^\s*server\s'
  fi
  sleep 1
done
