// Reads the input as a definitions file in RabbitMQ's format.
//
// Invariants:
//   1. The export of an imported file can be imported, and exporting that changes nothing.
//   2. Both imports declare the same queues, exchanges and bindings.
//   3. Each queue is either declared or reported.
#include "access/definitions/definitions.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "base/json_text.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

using namespace posthorn;
using namespace posthorn::fuzz;

namespace {

std::vector<std::pair<std::string, std::string>> declarations_in(const definitions& all) {
  const auto imported = topology_of(all);
  std::vector<std::pair<std::string, std::string>> out;
  for (const auto& [vhost, commands] : imported.commands) {
    for (const auto& command : commands) out.emplace_back(vhost, described(command));
  }
  require(out.size() + imported.report.left_out.size() >= all.queues.size(), "a queue is taken or reported");
  return out;
}

std::string export_of(const definitions& all) { return json_text(to_json(all, "4.0.0")); }

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  (void)is_accepted(definitions_of(input, "/"));
  const auto first = definitions_of(input);
  if (!is_accepted(first)) return 0;
  const auto exported = export_of(*first);
  const auto second = definitions_of(exported);
  require(second.has_value(), "an export can be imported");
  require(export_of(*second) == exported, "an export survives a round trip");
  require(declarations_in(*first) == declarations_in(*second), "an export declares the same");
  return 0;
}
