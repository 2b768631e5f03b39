#include "gateway/core/client_permissions.hpp"

#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/expiration.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <span>

namespace posthorn::gateway {

namespace {

// The exchange that an argument names; nothing: there is no such argument.
std::optional<std::string> exchange_in(const std::string& arguments, std::string_view argument) {
  const auto table = decode_table(std::as_bytes(std::span{arguments}));
  const auto* found = table ? table->find(argument) : nullptr;
  const auto name = found != nullptr ? as_string(*found) : std::nullopt;
  return name ? std::optional{std::string{*name}} : std::nullopt;
}

}  // namespace

client_permissions::client_permissions(const access_registry& now, std::string_view user,
                                       std::string_view vhost, std::string_view client_id)
    : client_permissions{now, user, nullptr, vhost, client_id} {}

client_permissions::client_permissions(const access_registry& now, std::string_view user,
                                       const identity* external, std::string_view vhost,
                                       std::string_view client_id)
    : version_{now.version()},
      who_{user_of(now.users(), user, external)},
      in_vhost_{permissions_of(now.users(), user, external, vhost), who_ && who_->may_administer(),
                who_ && who_->may_monitor()} {
  if (client_id.empty()) {
    if (!who_ || !who_->may_manage()) in_vhost_.exclude_session_queues();
    return;
  }
  if (auto own = in_vhost_.permissions().for_client(client_id))
    in_vhost_ = vhost_access{std::move(own), who_ && who_->may_administer(), who_ && who_->may_monitor()};
}

std::optional<std::string> client_permissions::fault_in(std::span<const std::byte> properties) const {
  if (const auto expiration = expiration_of(properties)) {
    if (auto wrong = invalid_expiration(*expiration)) return wrong;  // [amqp 29]
  }
  const auto named = user_id_of(properties);  // an empty one counts, too [amqp 28]
  if (!named || (who_ && *named == who_->name) || may_impersonate()) return std::nullopt;
  if (auto wrong = invalid_copies(properties)) return wrong;
  return "user_id property set to '" + std::string{*named} + "' but authenticated user was '" +
         (who_ ? who_->name : std::string{}) + "'";
}

client_permissions::answer client_permissions::bind(const topology& now, resource_kind kind,
                                                    const std::string& destination, const std::string& source,
                                                    std::string_view key,
                                                    const std::string& arguments) const {
  if (auto no = in_vhost_.bind_destination(kind, destination)) return no;
  if (source.empty()) return std::nullopt;  // refused by the topology
  if (auto no = in_vhost_.bind_source(source)) return no;
  const auto* exchange = now.find_exchange(source);
  // A missing source may be a topic whose declaration is still on its way.
  if (exchange == nullptr || exchange->topic) {
    const auto dead_letters = exchange_in(arguments, "x-dead-letter-exchange");
    return dead_letters ? in_vhost_.publish(*dead_letters) : std::nullopt;
  }
  if (exchange->definition.type != exchange_type::topic) return std::nullopt;
  return in_vhost_.bind_topic(source, key);
}

client_permissions::answer client_permissions::declare(const topology& now,
                                                       const declare_queue& command) const {
  if (auto no = in_vhost_.declare_queue(command.name)) return no;
  if (command.arguments.empty() || now.find_queue(command.name) != nullptr) return std::nullopt;
  const auto exchange = exchange_in(command.arguments, "x-dead-letter-exchange");
  return exchange ? in_vhost_.dead_letter(command.name, *exchange) : std::nullopt;
}

client_permissions::answer client_permissions::declare(const topology& now,
                                                       const declare_exchange& command) const {
  if (command.name.empty()) return std::nullopt;  // refused by the topology
  if (command.passive) return in_vhost_.find_exchange(command.name);
  if (auto no = in_vhost_.declare_exchange(command.name)) return no;
  if (command.arguments.empty() || now.find_exchange(command.name) != nullptr) return std::nullopt;
  const auto alternate = exchange_in(command.arguments, "alternate-exchange");
  return alternate ? in_vhost_.alternate(command.name, *alternate) : std::nullopt;
}

client_permissions::answer client_permissions::publish_topics(const exchange_state& exchange,
                                                              std::string_view routing_key,
                                                              std::span<const std::byte> properties) const {
  const auto& name = exchange.definition.name;
  if (exchange.definition.type != exchange_type::topic || !in_vhost_.permissions().has_topics(name)) {
    return std::nullopt;
  }
  if (auto no = in_vhost_.publish_topic(name, routing_key)) return no;
  for (const auto& key : copy_keys(properties)) {
    if (auto no = in_vhost_.publish_topic(name, key)) return no;
  }
  return std::nullopt;
}

}  // namespace posthorn::gateway
