// The stored state of a migration: one parameter in each of its virtual hosts on the target. Everything else
// is derived from the two brokers on each run, so a run can be interrupted anywhere.
//
// Threads   pure functions.
#pragma once

#include "cli/migrate/source_address.hpp"

namespace posthorn::migration {

struct record {
  source_address source{};  // The password is not stored.
  std::string cluster_name{};
  // The source's own shovels and upstreams. Each starts on the target when the source no longer has it.
  json::array deferred_links{};
};
using records = std::map<std::string, record>;  // by virtual host

[[nodiscard]] records records_in(const json::array& parameters);
[[nodiscard]] json::object parameter_of(const std::string& vhost, const record& state);

// Returns why a link of the source never starts on the target, or an empty string.
[[nodiscard]] std::string why_not_deferred(const json::value& link);

struct link_handover {
  json::array waiting{};  // They still run on the source.
  json::array due{};      // They run on neither broker.
};
[[nodiscard]] link_handover handover_of(const std::string& vhost, const record& earlier,
                                        const snapshot& source, const snapshot& target);

}  // namespace posthorn::migration
