// Snapshots of brokers for the tests of `posthorn migrate`.
#pragma once

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/migrate/snapshot.hpp"

namespace migrate_test {

using namespace posthorn;
using namespace posthorn::migration;
namespace json = boost::json;

inline const vhost_names root{"/"};

// Entries that name no virtual host are in "/".
inline json::array entries(std::string_view text) {
  auto out = json_value(text).value().as_array();
  for (auto& each : out) each.as_object().emplace("vhost", "/");
  return out;
}

// The broker has these sections of a definitions file, and by default the virtual host "/".
inline snapshot broker_with(std::string_view sections, const std::string& user = "(data directory)") {
  snapshot out{.user = user, .definitions = json_value(sections).value().as_object()};
  out.definitions.emplace("vhosts", json_value(R"([{"name": "/"}])").value());
  for (const auto* name : {"permissions", "policies", "parameters", "exchanges", "queues", "bindings"}) {
    auto completed = entries(json_text(out.section(name)));
    out.definitions[name] = std::move(completed);
  }
  out.queues = out.section("queues");
  out.policies = out.section("policies");
  out.parameters = out.section("parameters");
  return out;
}

}  // namespace migrate_test
