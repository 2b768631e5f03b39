#include "mailbox/routing/topics.hpp"

#include "base/base64.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topic_arguments.hpp"

#include <cstring>
#include <utility>

namespace posthorn::kafka {

namespace {

constexpr std::size_t topic_name_size_max = 249, argument_name_size_max = 255;

queue_ptr stream_in_role(const topology& where, std::string_view topic, std::int32_t index,
                         stream_role role) {
  const auto* found = index >= 0 ? where.find_queue(partition_name(topic, index)) : nullptr;
  return found != nullptr && (*found)->role == role ? *found : nullptr;
}

// A name that is cut short is unknown, like the whole one.
void add_settings(const config_changes& config, field_table& to) {
  for (const auto& [name, value] : config)
    to.add(name.substr(0, argument_name_size_max),
           value ? field_value::of_string(*value) : field_value::nothing());
}

declare_exchange topic_command(std::string name, topic_action action, const field_table& arguments,
                               std::string id = {}) {
  declare_exchange out;
  out.name = std::move(name);
  out.type = to_string(exchange_type::partitioned);
  out.durable = true;
  out.arguments = encode_arguments(arguments);
  out.action = action;
  out.topic_id = std::move(id);
  return out;
}

field_table with_partitions(std::int32_t count) {
  field_table out;
  out.set(partitions_argument, field_value::of_long(count));
  return out;
}

}  // namespace

const exchange_state* find_topic(const topology& where, std::string_view name) noexcept {
  const auto* found = where.find_exchange(name);
  return found != nullptr && found->topic && !found->is_hidden() ? found : nullptr;
}

const exchange_state* find_topic(const topology& where, const topic_id& id) {
  const auto* found = where.find_topic_by_id(topic_id_text(id));
  return found != nullptr && !found->is_hidden() ? found : nullptr;
}

queue_ptr find_partition(const topology& where, std::string_view topic, std::int32_t index) {
  return stream_in_role(where, topic, index, stream_role::partition);
}

queue_ptr find_coordinator(const topology& where, std::int32_t index) {
  return stream_in_role(where, groups_topic, index, stream_role::coordinator);
}

std::optional<refusal> check_topic_name(std::string_view name) {
  constexpr std::string_view valid = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
  const bool is_reserved = name == "." || name == ".." || name.starts_with("amq.");
  if (!is_reserved && !name.empty() && name.size() <= topic_name_size_max &&
      name.find_first_not_of(valid) == std::string_view::npos)
    return std::nullopt;
  return refusal{refusal::kind::precondition_failed,
                 "invalid topic name " + quoted_name(one_line(cut_between_characters(name, 80))) +
                     (is_reserved ? ": '.', '..' and 'amq.*' are reserved"
                                  : ": use 1 to 249 of the characters a-z A-Z 0-9 . _ -"),
                 topic_error::name};
}

std::string topic_id_text(const topic_id& id) {
  return base64_of({reinterpret_cast<const char*>(id.data()), id.size()}, base64_form::url_safe);
}

// MurmurHash2 with Kafka's seed. It reads words in little-endian order, as all supported CPUs do.
std::int32_t partition_for_key(std::string_view key, std::int32_t partition_count) noexcept {
  constexpr std::uint32_t seed = 0x9747b28c, factor = 0x5bd1e995;
  auto hash = seed ^ static_cast<std::uint32_t>(key.size());
  for (std::uint32_t word = 0; key.size() >= sizeof word; key.remove_prefix(sizeof word)) {
    std::memcpy(&word, key.data(), sizeof word);
    word *= factor;
    hash = (hash * factor) ^ ((word ^ (word >> 24U)) * factor);
  }
  if (!key.empty()) {
    std::uint32_t rest = 0;
    std::memcpy(&rest, key.data(), key.size());
    hash = (hash ^ rest) * factor;
  }
  hash = (hash ^ (hash >> 13U)) * factor;
  return static_cast<std::int32_t>((hash ^ (hash >> 15U)) & 0x7fffffffU) % partition_count;
}

declare_exchange create_topic(std::string name, std::int32_t partition_count, std::int32_t replication_factor,
                              const config_changes& config) {
  auto arguments = with_partitions(partition_count == -1 ? 1 : partition_count);
  if (replication_factor != -1) arguments.set(replication_argument, field_value::of_long(replication_factor));
  add_settings(config, arguments);
  return topic_command(std::move(name), topic_action::create, arguments);
}

declare_exchange create_groups_topic() {
  return topic_command(std::string{groups_topic}, topic_action::internal, with_partitions(coordinator_count));
}

declare_exchange grow_topic(const exchange_state& topic, std::int32_t partition_count) {
  return topic_command(topic.definition.name, topic_action::alter, with_partitions(partition_count),
                       topic_id_text(topic.topic->id));
}

declare_exchange configure_topic(const exchange_state& topic, const config_changes& changes,
                                 bool resets_others) {
  field_table arguments;
  add_settings(changes, arguments);
  return topic_command(topic.definition.name, resets_others ? topic_action::reset : topic_action::alter,
                       arguments, topic_id_text(topic.topic->id));
}

delete_exchange delete_topic(const exchange_state& topic) {
  return {topic.definition.name, false, topic_id_text(topic.topic->id)};
}

bool is_same_topic(const exchange_state& present, const exchange_definition& other) {
  return present.topic && other.type == exchange_type::partitioned &&
         stored_topic(other.arguments)->id == present.topic->id;
}

refusal belongs_to_topic(const queue_definition& partition, std::string_view vhost) {
  return {refusal::kind::precondition_failed,
          "queue " + quoted_name(partition.name) + " in vhost " + quoted_name(vhost) +
              " is a partition: declare or delete its topic " +
              quoted_name(topic_of_partition(partition.name)) + " instead"};
}

bool declares_topic(const declare_exchange& command) noexcept {
  return !command.passive && command.type == to_string(exchange_type::partitioned);
}

std::int32_t requested_partitions(const declare_exchange& command) {
  return stored_topic(command.arguments)->partition_count;
}

}  // namespace posthorn::kafka
