#include "mailbox/routing/topic_arguments.hpp"

#include "base/base64.hpp"
#include "mailbox/routing/stream_arguments.hpp"
#include "mailbox/routing/topic_config.hpp"
#include "mailbox/routing/topics.hpp"

#include <cstring>
#include <set>
#include <utility>

namespace posthorn::kafka {

namespace {

std::optional<refusal> read_topic_count(const field_value& value, std::string_view what, std::int32_t most,
                                        topic_error why, std::int32_t& out) {
  const auto number = as_integer(value);
  if (!number || *number < 1 || *number > most) {
    return refusal{refusal::kind::precondition_failed,
                   "invalid " + std::string{what} + " " +
                       (number ? std::to_string(*number) : "of type " + std::string{type_name(value.type)}) +
                       ": expected an integer from 1 to " + std::to_string(most),
                   why};
  }
  out = static_cast<std::int32_t>(*number);
  return std::nullopt;
}

std::optional<refusal> read_topic_argument(std::string_view name, const field_value& value,
                                           topic_definition& topic) {
  if (name == partitions_argument)
    return read_topic_count(value, "number of partitions", partition_count_max, topic_error::partition_count,
                            topic.partition_count);
  if (name == replication_argument)
    return read_topic_count(value, "replication factor", INT16_MAX, topic_error::replication_factor,
                            topic.replication_factor);
  if (name == topic_id_argument) {
    const auto bytes = octets_of_base64(as_string(value).value_or(""), base64_form::url_safe);
    if (bytes && bytes->size() == topic.id.size())
      std::memcpy(topic.id.data(), bytes->data(), topic.id.size());
    return std::nullopt;
  }
  auto wrong = set_config(topic, name, to_string(value));
  if (!wrong) return std::nullopt;
  return refusal{refusal::kind::precondition_failed, std::move(*wrong), topic_error::setting};
}

}  // namespace

std::optional<refusal> read_topic(const field_table& arguments, topic_definition& topic) {
  std::optional<refusal> first;
  std::set<std::string_view> seen;
  for (const auto& [name, value] : arguments) {
    if (!seen.insert(name).second) continue;
    auto wrong = read_topic_argument(name, value, topic);
    if (!first) first = std::move(wrong);
  }
  return first;
}

std::shared_ptr<const topic_definition> stored_topic(std::string_view arguments) {
  auto out = std::make_shared<topic_definition>();
  if (const auto table = decode_arguments(arguments)) read_topic(*table, *out);
  return out;
}

std::string without_topic_id(std::string_view arguments) {
  auto table = decode_arguments(arguments);
  return table && table->erase(topic_id_argument) ? encode_arguments(*table) : std::string{arguments};
}

std::string partition_arguments(const topic_definition& topic, bool is_coordinator) {
  field_table out;
  out.set("x-queue-type", field_value::of_string("stream"));
  out.set(stream_role_argument, field_value::of_string(is_coordinator ? "coordinator" : "partition"));
  out.set("x-initial-cluster-size", field_value::of_long(topic.replication_factor));
  return encode_arguments(out);
}

std::string encode_arguments(const field_table& arguments) {
  std::string out;
  encode_table(arguments, out);
  return out.substr(sizeof(std::uint32_t));
}

}  // namespace posthorn::kafka
