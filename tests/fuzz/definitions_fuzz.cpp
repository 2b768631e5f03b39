// Reads the input as a definitions file in RabbitMQ's format, and as the URI of a link.
//
// Invariants:
//   1. The export of an imported file can be imported, and exporting that changes nothing.
//   2. Both imports declare the same queues, exchanges and bindings.
//   3. Each queue is either declared or reported.
//   4. The shown form of a URI has the same address, and no login.
//   5. A link that is accepted is also accepted as it is stored, and its properties can be encoded.
#include "access/definitions/definitions.hpp"
#include "access/definitions/definitions_entry.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "access/identity.hpp"
#include "access/links/link_parameters.hpp"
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

void check_uri(std::string_view text) {
  const auto uri = parse_link_uri(text);
  if (!is_accepted(uri)) return;
  const auto shown = parse_link_uri(uri->shown());
  const link_uri address{.host = uri->host, .port = uri->port, .vhost = uri->vhost, .is_tls = uri->is_tls};
  require(shown && *shown == address, "a shown URI has only the address");
}

void check_identity(std::string_view text) {
  const auto who = decode_identity(text);
  if (!is_accepted(who)) return;
  const auto again = decode_identity(encode_identity(**who));
  require(again && (*again)->spec() == (*who)->spec(), "an identity survives a round trip");
  require(!(*who)->permissions_in("/")->may_open() || !(*who)->spec().grants.empty(), "access needs a grant");
}

void check_link(const boost::json::object& parameter) {
  const auto component = string_field(parameter, "component");
  const auto* value = parameter.if_contains("value");
  if (!is_link_component(component) || value == nullptr) return;
  const auto link = parse_link_parameter("/", component, "name", *value);
  if (!is_accepted(link)) return;
  const auto stored = json_value(json_text(*value));
  require(stored && parse_link_parameter("/", component, "name", *stored), "a stored link is accepted");
  if (const auto* shovel = std::get_if<shovel_definition>(&*link)) {
    std::string encoded;
    encode_properties(shovel->publish_properties, encoded);
    require(decode_properties(std::as_bytes(std::span{encoded})).has_value(), "its properties are valid");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  check_uri(input);
  check_identity(input);
  (void)is_accepted(definitions_of(input, "/"));
  const auto first = definitions_of(input);
  if (!is_accepted(first)) return 0;
  for (const auto& parameter : first->parameters) check_link(parameter.as_object());
  const auto exported = export_of(*first);
  const auto second = definitions_of(exported);
  require(second.has_value(), "an export can be imported");
  require(export_of(*second) == exported, "an export survives a round trip");
  require(declarations_in(*first) == declarations_in(*second), "an export declares the same");
  return 0;
}
