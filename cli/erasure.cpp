#include "cli/erasure.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "cli/states/state_calls.hpp"
#include "cli/terminal/confirmation.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "mailbox/routing/topic_config.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

// Returns null if the request names something that does not exist.
result<boost::json::value> answer_if_any(const node_access& node, http_order request,
                                         std::chrono::milliseconds timeout = std::chrono::seconds{30}) {
  request.is_fine_without = true;
  const auto answer = http_order_ok(node, request, timeout);
  if (!answer) return answer.error();
  return answer->status == 404 ? boost::json::value{} : json_value(answer->body);
}

result<boost::json::value> object_if_any(const node_access& node, const std::string& kind,
                                         const named_object& which) {
  return answer_if_any(
      node, {"GET", "/api/" + kind + '/' + percent_encoded(which.vhost) + '/' + percent_encoded(which.name)});
}

result<boost::json::array> list_if_any(const node_access& node, const std::string& path) {
  auto answer = answer_if_any(node, {"GET", path});
  if (!answer) return answer.error();
  return answer->is_array() ? std::move(answer->get_array()) : boost::json::array{};
}

// Joins the parts that are not empty, and appends their owner. Returns an empty text if there are none.
std::string parts_of_loss(std::vector<std::string> parts, const std::string& owner) {
  std::erase(parts, "");
  std::string out;
  for (std::size_t i = 0; i < parts.size(); ++i)
    out += (i == 0 ? "" : i + 1 == parts.size() ? " and " : ", ") + parts[i];
  return out.empty() ? out : out + owner;
}

std::string counted_if_any(std::uint64_t count, const std::string& noun, const std::string& bound = {}) {
  return count == 0 ? "" : bound + counted(count, noun);
}

std::string uncounted_if_any(std::uint64_t count, const std::string& noun) {
  return counted_if_any(count, noun, "the uncounted content of ");
}

bool is_uncounted_queue(const boost::json::value& queue) {
  return text_at(queue, "state") == "down" || part(queue, "messages").is_null();
}

template <class Affected>
result<std::uint64_t> messages_in_trash(const node_access& node, Affected is_affected) {
  const auto entries = list_if_any(node, "/api/bin");
  if (!entries) return entries.error();
  std::uint64_t count = 0;
  for (const auto& entry : *entries) count += is_affected(entry) ? number_at(entry, "messages") : 0;
  return count;
}

struct delayed_tally {
  std::uint64_t count = 0;
  bool has_more = false;

  [[nodiscard]] result<void> add(const node_access& node, const named_object& exchange) {
    constexpr std::size_t listed_max = 500;
    const auto waiting =
        list_if_any(node, "/api/delayed/" + percent_encoded(exchange.vhost) + '/' +
                              percent_encoded(exchange.name) + "?limit=" + std::to_string(listed_max));
    if (!waiting)
      return with_context("cannot count the delayed messages (--yes does not): ", waiting.error());
    count += waiting->size();
    has_more = has_more || waiting->size() == listed_max;
    return {};
  }
  [[nodiscard]] std::string text() const {
    return counted_if_any(count, "delayed message", has_more ? "at least " : "");
  }
};

// Counts the records of the partitions that `is_affected`. Offsets are an upper bound, because compaction leaves gaps.
template <class Affected>
std::string records_of_topic(const boost::json::value& topic, bool is_whole, Affected is_affected) {
  const auto& partitions = items_at(topic, "partitions");
  std::uint64_t records = 0, uncounted = number_at(topic, "partition_count") - partitions.size();
  for (const auto& one : partitions) {
    if (part(one, "end_offset").is_null()) {
      ++uncounted;
    } else if (is_affected(one)) {
      records += number_at(one, "end_offset") - number_at(one, "start_offset");
    }
  }
  const bool is_exact = is_whole && records == number_at(topic, "records");
  return parts_of_loss(
      {counted_if_any(records, "record", is_exact ? "" : "up to "), uncounted_if_any(uncounted, "partition")},
      " of the topic " + in_quotes(text_at(topic, "name")));
}

bool is_lower_retention(std::int64_t after, std::int64_t before) {
  return after >= 0 && (before < 0 || after < before);
}

}  // namespace

void add_yes_flag(CLI::App& command, command_context& context) {
  command.add_flag("--yes", context.is_confirmed, "Do not ask before data is erased");
}

result<void> confirm_loss(const command_context& context, const std::function<loss()>& count) {
  if (context.is_confirmed) return {};
  const auto lost = count();
  if (!lost) return lost.error();
  return lost->empty() ? result<void>{} : confirm_on_terminal("Erase " + printable(*lost) + " for good?");
}

loss loss_of_queue(const node_access& node, const named_object& queue, queue_erasure how) {
  const auto found = object_if_any(node, "queues", queue);
  if (!found) return found.error();
  // The node refuses to purge a stream.
  if (found->is_null() || (how == queue_erasure::purge && text_at(*found, "type") == "stream"))
    return std::string{};
  const auto owner = " of the queue " + in_quotes(queue.name);
  if (is_uncounted_queue(*found))
    return "the uncounted messages" + owner + " (" + text_at(*found, "state") + ')';
  auto count = number_at(*found, "messages");
  if (how == queue_erasure::purge) count -= number_at(*found, "messages_unacknowledged");
  if (how == queue_erasure::deletion_if_empty) count -= number_at(*found, "messages_ready");
  if (how == queue_erasure::purge) return parts_of_loss({counted_if_any(count, "message")}, owner);
  // A queue takes its entries along. Those of a deleted queue with the same name stay.
  const auto trashed = messages_in_trash(node, [&](const boost::json::value& entry) {
    return text_at(entry, "vhost") == queue.vhost && text_at(entry, "queue") == queue.name &&
           text_at(entry, "action") != "deleted";
  });
  if (!trashed) return trashed.error();
  return parts_of_loss({counted_if_any(count, "message"), counted_if_any(*trashed, "trashed message")},
                       owner);
}

loss loss_of_exchange(const node_access& node, const named_object& exchange, bool if_unused) {
  const auto found = object_if_any(node, "exchanges", exchange);
  if (!found) return found.error();
  const auto type = text_at(*found, "type");
  if (type == "x-delayed-message") return loss_of_delayed(node, exchange);
  // A topic is always in use.
  return type == "x-partitioned" && !if_unused ? loss_of_topic(node, exchange) : std::string{};
}

loss loss_of_delayed(const node_access& node, const named_object& exchange) {
  delayed_tally delayed;
  if (const auto added = delayed.add(node, exchange); !added) return added.error();
  return parts_of_loss({delayed.text()}, " of the exchange " + in_quotes(exchange.name));
}

loss loss_of_topic(const node_access& node, const named_object& topic) {
  const auto found = object_if_any(node, "topics", topic);
  if (!found) return found.error();
  return records_of_topic(*found, true, [](const auto&) { return true; });
}

loss loss_of_topic_settings(const node_access& node, const named_object& topic,
                            const topic_setting_changes& settings) {
  const auto found = object_if_any(node, "topics", topic);
  if (!found) return found.error();
  kafka::topic_definition present;
  if (const auto* const config = part(*found, "config").if_object()) {
    for (const auto& one : *config)
      kafka::set_config(present, one.key(), text_at(part(*found, "config"), one.key()));
  }
  auto wanted = present;
  bool takes_default = false;  // Only the node knows its defaults, and they may be lower.
  for (const auto& [name, value] : settings) {
    if (value && kafka::set_config(wanted, name, *value)) return std::string{};  // The node refuses it.
    takes_default = takes_default || (!value && (name.starts_with("retention.") || name == "cleanup.policy"));
  }
  const auto &before = present.settings, &after = wanted.settings;
  const auto lowers = [&](std::int64_t kafka::topic_settings::*limit) {
    return after.deletes && is_lower_retention(after.*limit, before.deletes ? before.*limit : -1);
  };
  const bool affects_all =
      takes_default || lowers(&kafka::topic_settings::retention_ms) || (after.compacts && !before.compacts);
  if (!affects_all && !lowers(&kafka::topic_settings::retention_bytes)) return std::string{};
  return records_of_topic(*found, false, [&](const boost::json::value& partition) {
    return affects_all || std::cmp_greater(number_at(partition, "bytes"), after.retention_bytes);
  });
}

loss loss_of_consumer_group(const node_access& node, const named_object& group) {
  const auto found = object_if_any(node, "consumer-groups", group);
  if (!found) return found.error();
  const auto count = std::ranges::count_if(items_at(*found, "partitions"), [](const auto& partition) {
    return !part(partition, "committed_offset").is_null();
  });
  return parts_of_loss({counted_if_any(static_cast<std::uint64_t>(count), "committed offset")},
                       " of the consumer group " + in_quotes(group.name));
}

loss loss_of_vhost(const node_access& node, const std::string& vhost) {
  const auto queues = list_if_any(node, "/api/queues/" + percent_encoded(vhost) + "?columns=state,messages");
  const auto exchanges = list_if_any(node, "/api/exchanges/" + percent_encoded(vhost) + "?columns=name,type");
  const auto keeper = mqtt::actor_name(mqtt::actor_role::retained, vhost);
  const auto retained = list_if_any(node, "/api/actors/names?prefix=" + percent_encoded(keeper));
  for (const auto* const list : {&queues, &exchanges, &retained}) {
    if (!*list) return list->error();
  }
  const auto trashed = messages_in_trash(
      node, [&](const boost::json::value& entry) { return text_at(entry, "vhost") == vhost; });
  if (!trashed) return trashed.error();
  std::uint64_t messages = *trashed, uncounted = 0;
  for (const auto& queue : *queues) {
    messages += number_at(queue, "messages");
    if (is_uncounted_queue(queue)) ++uncounted;
  }
  delayed_tally delayed;
  for (const auto& exchange : *exchanges) {
    if (text_at(exchange, "type") != "x-delayed-message") continue;
    if (const auto added = delayed.add(node, {vhost, text_at(exchange, "name")}); !added)
      return added.error();
  }
  return parts_of_loss(
      {counted_if_any(messages, "message"), delayed.text(),
       retained->empty() ? "" : "all retained MQTT messages", uncounted_if_any(uncounted, "queue")},
      " of the virtual host " + in_quotes(vhost));
}

loss loss_of_trash(const node_access& node, const std::string& id) {
  const auto trashed = messages_in_trash(node, [&](const boost::json::value& entry) {
    return id.empty() || id == std::to_string(number_at(entry, "id"));
  });
  if (!trashed) return trashed.error();
  return parts_of_loss({counted_if_any(*trashed, "message")}, " in the trash");
}

loss loss_of_actors(const node_access& node, const std::string& prefix, bool with_traces) {
  const auto found = answer_if_any(node, {"GET", "/api/actors/forget?prefix=" + percent_encoded(prefix)});
  if (!found) return found.error();
  if (found->is_null()) return std::string{};
  // Actors that are already forgotten may have left traces.
  return parts_of_loss({counted_if_any(number_at(*found, "count"), "actor",
                                       part(*found, "complete") == true ? "" : "at least "),
                        with_traces ? "all traces" : ""},
                       " with the prefix " + in_quotes(prefix));
}

loss loss_of_policies(const node_access& node, http_order plan, std::chrono::milliseconds timeout) {
  const auto answer = answer_if_any(node, std::move(plan), timeout);
  if (!answer) return answer.error();
  return loss_in_plan(*answer);
}

std::string loss_in_plan(const boost::json::value& plan) {
  const auto& erased = part(plan, "erases");
  const auto queues = number_at(erased, "queues");
  const auto first = in_quotes(text_at(erased, "first_queue"));
  return parts_of_loss(
      {counted_if_any(number_at(erased, "messages"), "message", "up to "),
       number_at(erased, "uncounted_queues") == 0 ? "" : "uncounted messages"},
      queues == 1 ? " of the queue " + first : " of " + counted(queues, "queue") + " such as " + first);
}

}  // namespace posthorn
