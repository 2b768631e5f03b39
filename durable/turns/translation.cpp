#include "durable/turns/translation.hpp"

#include "access/service_manifest.hpp"
#include "base/letter_case.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"

#include <cstdlib>

namespace posthorn {

namespace {

bool is_same_message_name(std::string a, std::string b) {
  std::erase(a, '_');
  std::erase(b, '_');
  return http::is_same(a, b);
}

// Returns an empty text unless exactly one handler fits.
std::string handler_name_for(const actor_kind& receiver, const std::string& name, message_role role) {
  if (role == message_role::reply || name.starts_with("posthorn.")) return name;
  if (role == message_role::by_name && receiver.forms.contains(name)) return name;
  if (receiver.is_workflow && (role == message_role::input || http::is_same(name, kind_manifest::start_type)))
    return receiver.workflow_input;
  if (receiver.is_activity() && receiver.forms.size() == 1 && (receiver.reads_only_json() || name == "call"))
    return receiver.forms.begin()->first;
  if (receiver.find_handler(name) != nullptr) return name;
  std::string out;
  for (const auto& [handled, form] : receiver.forms) {
    if (!is_same_message_name(handled, name)) continue;
    if (!out.empty()) return {};
    out = handled;
  }
  return out;
}

}  // namespace

std::optional<translated_message> translate(const actor_kind& sender, const actor_kind* receiver,
                                            const typed_message& message, message_role role) {
  if (receiver == nullptr || sender.reads_only_json() == receiver->reads_only_json()) return std::nullopt;
  if (message.format == body_format::json) {
    auto type = handler_name_for(*receiver, message.type, role);
    if (type.empty() || type == message.type) return std::nullopt;
    return translated_message{std::move(type),
                              {reinterpret_cast<const char*>(message.body.data()), message.body.size()}};
  }
  const auto schema = find_type(sender, std::strtoull(message.type.c_str(), nullptr, 16));
  auto type = schema ? handler_name_for(*receiver, struct_name(*schema), role) : std::string{};
  if (type.empty()) return std::nullopt;
  try {
    return translated_message{std::move(type), json_body_of(*schema, message.body)};
  } catch (const std::exception& e) {
    throw turn_error{"the kind '" + receiver->name + "' needs the message '" + struct_name(*schema) +
                     "' as JSON: " + e.what()};
  }
}

}  // namespace posthorn
