#include "durable/workflows/run_senders.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "durable/kinds/workflow_kinds.hpp"
#include "durable/turns/node_turn.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::workflows {

namespace {

std::string name_in_header(std::span<const std::byte> properties, std::string_view header) {
  return std::string{text_in_table(headers_of(properties), header)};
}

bool names_an_actor(const raw_turn& turn, std::string_view name) {
  if (name.size() > envelope::name_size_max || name.find('/') == std::string_view::npos) return false;
  return !is_name_of_client(name) && (is_builtin_actor(name) || turn.is_actor(name));
}

}  // namespace

std::string sender_of_message(const raw_turn& turn) {
  const auto& message = turn.message();
  if (const auto user = user_of(message); !user.empty()) return sender_of_user(user);
  if (const auto user = user_id_of(message.properties())) return client_sender + std::string{*user};
  if (const auto user = name_in_header(message.properties(), sending_user_header); !user.empty())
    return client_sender + user.substr(0, envelope::name_size_max);
  if (const auto name = turn.reply_to().value_or(""); names_an_actor(turn, name))
    return actor_sender + std::string{name};
  if (const auto name = name_in_header(message.properties(), sending_actor_header);
      names_an_actor(turn, name))
    return actor_sender + name;
  if (!message.exchange().empty()) return exchange_sender + std::string{message.exchange()};
  return {client_sender};
}

}  // namespace posthorn::workflows
