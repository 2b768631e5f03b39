// Creates, changes and deletes Kafka topics together with their partitions, and checks their feeds.
#include "mailbox/routing/topology.hpp"

#include "mailbox/routing/stream_arguments.hpp"
#include "mailbox/routing/topic_arguments.hpp"
#include "mailbox/routing/topic_config.hpp"
#include "mailbox/routing/topics.hpp"

#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t feed_argument_size_max = 255;

refusal topic_refusal(std::string text, topic_error why = topic_error::none) {
  return {refusal::kind::precondition_failed, std::move(text), why};
}

// Sets the command's arguments in `to`, and removes the settings that it gives as void.
std::optional<refusal> merge_topic_arguments(const declare_exchange& c, field_table& to) {
  const auto given = decode_arguments(c.arguments);
  if (!given) return topic_refusal(given.error().text);
  for (const auto& [name, value] : *given) {
    if (value.type == 'V' && kafka::find_config_rule(name) != nullptr) {
      to.erase(name);
      continue;
    }
    kafka::topic_definition trial;
    if (auto wrong = kafka::read_topic(field_table{{name, value}}, trial)) return wrong;
    to.set(name, value);
  }
  to.set(kafka::topic_id_argument, field_value::of_string(c.topic_id));
  return std::nullopt;
}

std::string topic_argument_text(const kafka::topic_definition& topic, const std::string& name) {
  if (name == kafka::partitions_argument) return std::to_string(topic.partition_count);
  if (name == kafka::replication_argument) return std::to_string(topic.replication_factor);
  if (const auto found = topic.config.find(name); found != topic.config.end()) return found->second;
  const auto* rule = kafka::find_config_rule(name);
  return rule != nullptr ? std::string{rule->default_value} : std::string{};
}

// Only the given arguments are compared, because a topic may be changed after its declaration.
std::optional<refusal> check_same_settings(const exchange_state& present, const field_table& given) {
  auto wanted = *present.topic;
  if (auto wrong = kafka::read_topic(given, wanted)) return wrong;
  for (const auto& [name, value] : given) {
    const auto received = topic_argument_text(wanted, name),
               current = topic_argument_text(*present.topic, name);
    if (received == current) continue;
    return topic_refusal("inequivalent arg " + quoted_name(name) + " for topic " +
                         quoted_name(present.definition.name) + ": received " + quoted_name(received) +
                         " but current is " + quoted_name(current));
  }
  return std::nullopt;
}

std::optional<refusal> check_feed_arguments(const field_table& arguments, const std::string& topic) {
  const auto described = "a feed of topic " + quoted_name(topic);
  const auto invalid_argument = [&described](std::string_view name, std::string_view why) {
    return topic_refusal("invalid arg " + quoted_name(name) + " for " + described + ": " + std::string{why});
  };
  for (const std::string_view name : {"x-type", "x-dead-letter-exchange"}) {
    const auto* value = arguments.find(name);
    if (value != nullptr && (value->type != 'S' || as_string(*value)->size() > feed_argument_size_max))
      return invalid_argument(name, "expected a string of up to 255 bytes");
  }
  if (const auto* exchange = arguments.find("x-dead-letter-exchange");
      exchange != nullptr && as_string(*exchange) == topic)
    return invalid_argument("x-dead-letter-exchange", "a topic cannot take its own dead letters");
  for (const std::string_view name : {"x-selector", "x-stream-filter"}) {
    if (arguments.contains(name)) return invalid_argument(name, "a feed forwards every record");
  }
  return check_stream_reader(arguments, /*prefetch=*/1, /*acknowledges=*/true, described);
}

}  // namespace

const exchange_state* topology::find_topic_by_id(std::string_view id) const noexcept {
  const auto* name = topic_names_.find(id);
  return name != nullptr ? find_exchange(*name) : nullptr;
}

std::optional<refusal> topology::declare_topic(const declare_exchange& c, changes& out) {
  if (c.action == topic_action::alter || c.action == topic_action::reset) return alter_topic(c, out);
  if (auto wrong = c.action == topic_action::declare ? check_declaration(c) : std::nullopt) return wrong;
  if (auto wrong = c.action != topic_action::internal ? kafka::check_topic_name(c.name) : std::nullopt)
    return wrong;
  const auto* present = find_exchange(c.name);
  if (present != nullptr && !present->topic)
    return topic_refusal("the name " + quoted_name(c.name) + " is taken by an exchange", topic_error::name);
  if (present != nullptr && c.action == topic_action::create)
    return topic_refusal("topic " + quoted_name(c.name) + " already exists", topic_error::exists);
  if (!c.durable || c.auto_delete || c.internal)
    return topic_refusal("topic " + quoted_name(c.name) +
                         " must be durable, and neither auto-delete nor internal");
  field_table arguments;
  if (auto wrong = merge_topic_arguments(c, arguments)) return wrong;
  return present != nullptr ? check_same_settings(*present, arguments) : put_topic(c, arguments, 0, out);
}

std::optional<refusal> topology::alter_topic(const declare_exchange& c, changes& out) {
  const auto* present = find_topic_by_id(c.topic_id);
  if (present == nullptr || present->definition.name != c.name || present->is_hidden())
    return refusal{refusal::kind::not_found,
                   "no topic " + quoted_name(c.name) + " in vhost " + quoted_name(vhost_)};
  auto arguments = decode_arguments(present->definition.arguments);
  if (!arguments) return topic_refusal(arguments.error().text);
  if (c.action == topic_action::reset) {
    for (const auto& [name, value] : present->topic->config) arguments->erase(name);
  }
  if (auto wrong = merge_topic_arguments(c, *arguments)) return wrong;
  const auto count = present->topic->partition_count;
  if (decode_arguments(c.arguments)->contains(kafka::partitions_argument) &&
      kafka::requested_partitions(c) <= count) {
    return topic_refusal("topic " + quoted_name(c.name) + " already has " + std::to_string(count) +
                             " partitions, and can only grow",
                         topic_error::partition_count);
  }
  return put_topic(c, *arguments, count, out);
}

std::optional<refusal> topology::put_topic(const declare_exchange& c, const field_table& arguments,
                                           std::int32_t first, changes& out) {
  const bool is_internal = c.action == topic_action::internal;
  exchange_definition made{c.name,      exchange_type::partitioned,        true, false,
                           is_internal, kafka::encode_arguments(arguments)};
  const auto topic = kafka::stored_topic(made.arguments);
  for (auto index = first; index < topic->partition_count; ++index) {
    if (const auto name = kafka::partition_name(c.name, index); find_queue(name) != nullptr)
      return topic_refusal("the name of partition " + quoted_name(name) + " is taken by a queue",
                           topic_error::name);
  }
  if (first == 0) {
    add_exchange(made);
  } else if (!update_topic(made)) {
    return std::nullopt;
  }
  out.emplace_back(exchange_added{std::move(made), first != 0});
  queue_definition partition;
  partition.durable = true;
  partition.arguments = kafka::partition_arguments(*topic, is_internal);
  partition.role = is_internal ? stream_role::coordinator : stream_role::partition;
  auto id = c.partition_ids.begin();
  for (auto index = first; index < topic->partition_count; ++index) {
    partition.id = id != c.partition_ids.end() ? *id++ : mailbox_id{};  // A trial run has no ids.
    partition.name = kafka::partition_name(c.name, index);
    follow(queue_added{std::make_shared<const queue_definition>(partition)}, out);
  }
  return std::nullopt;
}

bool topology::update_topic(const exchange_definition& topic) {
  const auto* present = find_exchange(topic.name);
  if (present == nullptr || present->definition.arguments == topic.arguments ||
      !kafka::is_same_topic(*present, topic))
    return false;
  auto& changed = exchanges_.edit(topic.name);
  changed.definition.arguments = topic.arguments;
  changed.topic = kafka::stored_topic(topic.arguments);
  return true;
}

void topology::remove_topic(const std::string& name, changes& out) {
  const auto count = find_exchange(name)->topic->partition_count;
  remove_exchanges({name}, out);
  for (std::int32_t index = 0; index < count; ++index) {
    const auto* found = find_queue(kafka::partition_name(name, index));
    if (found == nullptr || (*found)->role == stream_role::plain) continue;
    const queue_ptr partition = *found;
    erase_queue(partition->name);
    out.emplace_back(queue_removed{partition});
    remove_exchanges(remove_bindings_to(destination_kind::queue, partition->name, out), out);
  }
}

bool topology::is_kind_feed(std::string_view source, std::string_view destination) const noexcept {
  return destination.ends_with('/') && kafka::find_topic(*this, source) != nullptr &&
         find_queue(destination) == nullptr;
}

std::optional<refusal> topology::check_feed(const bind& c, const field_table& arguments) const {
  if (c.kind == destination_kind::exchange)
    return topic_refusal("topic " + quoted_name(c.source) +
                         " can feed queues and durable actors, but no exchange");
  const auto* queue = find_queue(c.destination);
  if (queue == nullptr && !c.actor) {
    return refusal{refusal::kind::not_found, "no queue or kind of durable actors " +
                                                 quoted_name(c.destination) + " in vhost " +
                                                 quoted_name(vhost_)};
  }
  if (queue != nullptr && (*queue)->role == stream_role::partition &&
      kafka::topic_of_partition(c.destination) == c.source)
    return topic_refusal("topic " + quoted_name(c.source) + " cannot feed its own partition " +
                         quoted_name(c.destination));
  return check_feed_arguments(arguments, c.source);
}

}  // namespace posthorn
