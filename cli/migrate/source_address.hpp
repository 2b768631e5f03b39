// Where the source's management API and AMQP listener are, and how to log in.
//
// Threads   pure functions.
// Errors    never contain a URL as it was given, because it may have a password.
#pragma once

#include "base/result.hpp"
#include "cli/migrate/snapshot.hpp"

namespace posthorn::migration {

// A member is empty if it is not known yet.
struct source_address {
  std::string url{};   // of the management API, with a port and without credentials
  std::string amqp{};  // amqp[s]://HOST[:PORT][?OPTIONS]
  std::string user{}, password{};
  std::string ca{}, certificate{}, key{};  // absolute paths
};

// Validates the user's options, and moves the credentials of `url` to members that are still empty.
[[nodiscard]] result<source_address> checked_address(source_address given);
// Fills the empty members from an earlier run, unless `given` names another URL.
[[nodiscard]] source_address with_defaults(source_address given, const source_address& earlier);
// Returns the host of `url` with the AMQP port that /api/overview lists. With https, only TLS qualifies.
[[nodiscard]] result<std::string> amqp_address_in(const json::value& overview, const std::string& url);
// The result contains the password.
[[nodiscard]] std::string link_uri_of(const source_address& source, const std::string& vhost);

}  // namespace posthorn::migration
