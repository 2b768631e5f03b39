// Whether a command may be carried out, in the order and the words of RabbitMQ.
#include "mailbox/routing/topology.hpp"

#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/exchange_arguments.hpp"
#include "mailbox/routing/federation.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn {

namespace {

using kind = refusal::kind;

std::string bool_text(bool value) { return value ? "true" : "false"; }

// RabbitMQ writes a type as an atom of Erlang's, which has quotes of its own around a hyphen.
std::string type_as_told(std::string_view type) {
  return type.find('-') == std::string_view::npos ? std::string{type} : quoted_name(type);
}

constexpr std::string_view exclusive_text =
    ". It could be originally declared on another connection or the exclusive property value does not match "
    "that "
    "of the original declaration.";
constexpr std::string_view default_exchange_text = "operation not permitted on the default exchange";

}  // namespace

// --- exchanges --------------------------------------------------------------------------------------------------

std::optional<refusal> topology::check_declaration(const declare_exchange& c) const {
  // A passive declaration only asks for the name. Otherwise an unknown type comes before everything else.
  const auto type = c.passive ? std::nullopt : exchange_type_of(c.type);
  if (!c.passive && !type) {  // [amqp 12]
    // RabbitMQ tells words that its runtime knows from others. These are the ones that clients send.
    const bool is_word = c.type.empty() || c.type == "foo";
    return refusal{kind::precondition_failed,
                   (is_word ? "invalid exchange type " : "unknown exchange type ") + quoted_name(c.type)};
  }
  if (c.name.empty()) return refusal{kind::access_refused, std::string{default_exchange_text}};
  const auto described = "exchange " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_);
  const auto* found = find_exchange(c.name);
  if (c.passive) {
    if (found != nullptr && !found->is_hidden()) return std::nullopt;
    return refusal{kind::not_found, "no " + described};
  }
  const auto arguments = decode_arguments(c.arguments);
  if (!arguments) return refusal{kind::precondition_failed, arguments.error().text};
  if (found != nullptr && !found->is_hidden())
    return check_equivalent(found->definition, c, *arguments, described);
  if (c.name.starts_with("amq.")) {
    return refusal{kind::access_refused,
                   "exchange name " + quoted_name(c.name) + " contains reserved prefix 'amq.*'"};
  }
  if (auto wrong = invalid_exchange_arguments(*type, *arguments, described))
    return refusal{kind::precondition_failed, std::move(*wrong)};
  return std::nullopt;
}

std::optional<refusal> topology::check_equivalent(const exchange_definition& present,
                                                  const declare_exchange& c, const field_table& arguments,
                                                  const std::string& described) {
  const auto differs = [&](std::string_view what, std::string_view received, std::string_view current) {
    return refusal{kind::precondition_failed, "inequivalent arg " + quoted_name(what) + " for " + described +
                                                  ": received " + quoted_name(received) + " but current is " +
                                                  quoted_name(current)};
  };
  if (present.type != exchange_type_of(c.type))
    return differs("type", type_as_told(c.type), type_as_told(to_string(present.type)));
  if (present.durable != c.durable)
    return differs("durable", bool_text(c.durable), bool_text(present.durable));
  if (present.auto_delete != c.auto_delete)
    return differs("auto_delete", bool_text(c.auto_delete), bool_text(present.auto_delete));
  if (present.internal != c.internal)
    return differs("internal", bool_text(c.internal), bool_text(present.internal));
  const auto current = decode_arguments(present.arguments);
  for (const auto name : {max_hops_argument, std::string_view{"alternate-exchange"}}) {
    if (name == max_hops_argument && present.type != exchange_type::federation_upstream) continue;
    if (auto text = inequivalent_argument(current ? *current : field_table{}, arguments, name)) {
      return refusal{kind::precondition_failed,
                     "inequivalent arg " + quoted_name(name) + " for " + described + ": " + *text};
    }
  }
  return std::nullopt;
}

std::optional<refusal> topology::check_deletion(const delete_exchange& c) const {
  if (!c.topic_id.empty()) {
    const auto* topic = find_topic_by_id(c.topic_id);
    if (topic != nullptr && topic->definition.name == c.name) return std::nullopt;
    return refusal{kind::not_found, "no topic " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_)};
  }
  if (c.name.empty()) return refusal{kind::access_refused, std::string{default_exchange_text}};
  if (c.name.starts_with("amq.")) {
    return refusal{kind::access_refused, "deletion of system exchange " + quoted_name(c.name) + " in vhost " +
                                             quoted_name(vhost_) + " not allowed"};
  }
  const auto* found = find_exchange(c.name);
  if (found == nullptr) return std::nullopt;  // [amqp 13]
  if (c.if_unused && found->topic) {
    return refusal{kind::precondition_failed,
                   "exchange " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_) +
                       " in use: it is a Kafka topic, whose records would be deleted"};
  }
  if (c.if_unused && !found->bindings.empty()) {
    return refusal{kind::precondition_failed,
                   "exchange " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_) + " in use"};
  }
  return std::nullopt;
}

// --- queues -----------------------------------------------------------------------------------------------------

std::variant<queue_ptr, refusal> topology::access_queue(std::string_view name, connection_id by) const {
  const auto* found = queues_.find(name);
  if (found == nullptr || (*found)->is_hidden()) {
    return refusal{kind::not_found, "no queue " + quoted_name(name) + " in vhost " + quoted_name(vhost_)};
  }
  if ((*found)->owner && *(*found)->owner != by) {
    return refusal{kind::resource_locked, "cannot obtain exclusive access to locked queue " +
                                              quoted_name(name) + " in vhost " + quoted_name(vhost_) +
                                              std::string{exclusive_text}};
  }
  return *found;
}

std::optional<refusal> topology::check_declaration(const declare_queue& c) const {
  // Even if it is there: a name that the server has chosen is not declared again [amqp 9].
  if (!c.server_named && c.name.starts_with("amq.")) {
    return refusal{kind::access_refused,
                   "queue name " + quoted_name(c.name) + " contains reserved prefix 'amq.*'"};
  }
  const auto described = "queue " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_);
  const auto arguments = decode_arguments(c.arguments);
  if (!arguments) return refusal{kind::precondition_failed, arguments.error().text};
  if (queues_.find(c.name) != nullptr) {
    auto access = access_queue(c.name, c.by);
    if (auto* refused = std::get_if<refusal>(&access)) return std::move(*refused);
    const auto& present = *std::get<queue_ptr>(access);
    if (present.role != stream_role::plain) return kafka::belongs_to_topic(present, vhost_);
    return check_equivalent(present, c, *arguments, described);
  }
  if (c.actor.value != 0) {
    queue_definition actor;
    actor.durable = actor.of_actor = true;
    return check_equivalent(actor, c, *arguments, described);
  }
  return check_queue_arguments(c, *arguments, described);
}

std::optional<refusal> topology::check_equivalent(const queue_definition& present, const declare_queue& c,
                                                  const field_table& arguments,
                                                  const std::string& described) {
  const auto differs = [&](std::string_view what, bool received, bool current) {
    return refusal{kind::precondition_failed, "inequivalent arg " + quoted_name(what) + " for " + described +
                                                  ": received " + quoted_name(bool_text(received)) +
                                                  " but current is " + quoted_name(bool_text(current))};
  };
  if (present.owner.has_value() != c.exclusive) {
    return refusal{kind::resource_locked,
                   "cannot obtain exclusive access to locked " + described + std::string{exclusive_text}};
  }
  const bool durable = c.durable && !c.exclusive;  // [amqp 6]
  if (present.durable != durable) return differs("durable", durable, present.durable);
  if (present.auto_delete != c.auto_delete) return differs("auto_delete", c.auto_delete, present.auto_delete);
  const auto current = decode_arguments(present.arguments);
  return inequivalent_queue_arguments(current ? *current : field_table{}, arguments, described);
}

// --- bindings ---------------------------------------------------------------------------------------------------

std::optional<refusal> topology::check_ends(destination_kind to, const std::string& source,
                                            const std::string& destination) const {
  const auto missing = [&](std::string_view what, const std::string& name) {
    return refusal{kind::not_found,
                   "no " + std::string{what} + " " + quoted_name(name) + " in vhost " + quoted_name(vhost_)};
  };
  if (source.empty() || (to == destination_kind::exchange && destination.empty())) {
    return refusal{kind::access_refused, std::string{default_exchange_text}};  // [amqp 14]
  }
  const auto has_exchange = [this](const std::string& name) {
    const auto* found = find_exchange(name);
    return found != nullptr && !found->is_hidden();
  };
  if (!has_exchange(source)) return missing("exchange", source);
  if (to == destination_kind::queue) {
    if (destination == kept_queue) return kept_queue_is_reserved();
    if (queues_.find(destination) == nullptr && !is_kind_feed(source, destination))
      return missing("queue", destination);
  } else if (!has_exchange(destination)) {
    return missing("exchange", destination);
  }
  return std::nullopt;
}

// RabbitMQ binds only classic queues without a key to such an exchange.
std::optional<refusal> topology::check_local_random(const bind& c) const {
  if (!c.routing_key.empty()) {
    return refusal{kind::precondition_failed,
                   "Non empty binding " + quoted_name(c.routing_key) + " key not permitted"};
  }
  if (c.kind == destination_kind::exchange)
    return refusal{kind::precondition_failed, "Destination not found"};
  const auto arguments = decode_arguments((*queues_.find(c.destination))->arguments);
  const auto* type = arguments ? arguments->find("x-queue-type") : nullptr;
  const auto name = type == nullptr ? std::nullopt : as_string(*type);
  if (name && *name != "classic") {
    return refusal{kind::precondition_failed,
                   "Queue type rabbit_" + std::string{*name} + "_queue not valid for this exchange type"};
  }
  return std::nullopt;
}

}  // namespace posthorn
