#include "durable/workers/node_side/actor_items.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/url.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/state/known_senders.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workers {

namespace {

bool is_for_node(std::string_view header) {
  return header == requests::key_header || header == requests::waits_until_header ||
         header == requests::received_header || header == requests::first_open_header ||
         header == requests::key_retention_header || header == requests::reply_always_header ||
         header == requests::optional_header || header == sender_number::sender_header ||
         header == sender_number::number_header || header == requests::begin_by_header ||
         header == requests::turn_key_header;
}

void add_headers(const envelope& message, boost::json::object& to) {
  const auto table = headers_of(message.properties());
  if (!has_field(table, [](std::string_view name) { return !is_for_node(name); })) return;
  const auto all = decode_table(table);
  if (!all) return;
  field_table own;
  for (const auto& [name, value] : *all) {
    if (!is_for_node(name)) own.add(name, value);
  }
  if (!own.empty()) to["headers"] = to_json(own);
}

boost::json::object message_fields(const turn_request& request, item& task) {
  const auto& message = *request.message.message;
  const auto properties = message.properties();
  boost::json::object out(4, task.head.storage());
  out["type"] = text_property(properties, property::type).value_or("");
  out["body"] = task.add_body(message.body());
  if (body_format_of(message) != body_format::json)
    out["contentType"] = text_property(properties, property::content_type).value_or("");
  if (request.message.attempts != 0) out["attempts"] = request.message.attempts;
  if (!request.caller.to.empty()) out["caller"] = request.caller.text();
  if (const auto user = user_of(message); !user.empty() && !has_hidden_failure(message))
    out.emplace("user", user);
  if (request.is_answer) out["answers"] = correlation_id_of(properties).value_or("");
  if (!request.traceparent.empty()) out["traceparent"] = request.traceparent;
  if (!message.exchange().empty()) {
    out["exchange"] = message.exchange();
    out["routingKey"] = message.routing_key();
  }
  add_headers(message, out);
  return out;
}

boost::json::object envelope_fields(const turn_request& request, item& task) {
  boost::json::object out(task.head.storage());
  task.add_body(request.message.message->bytes());
  if (request.message.attempts != 0) out["attempts"] = request.message.attempts;
  if (request.caller.correlation.starts_with(requests::key_prefix)) out["caller"] = request.caller.text();
  return out;
}

// The names and keys of a C++ actor's maps may have any bytes, so its reads have them percent-encoded.
std::string map_text(const remote_context& actor, std::string_view given) {
  if (actor.kind->reads_only_json()) return std::string{given};
  auto decoded = percent_decode(given);
  if (!decoded) throw invalid_item{"the name and the keys of a map must be percent-encoded"};
  return std::move(*decoded);
}

std::string_view checked_key(std::string_view key) {
  if (key.empty() || key.size() > actor_entry::key_size_max)
    throw invalid_item{"the key of a map must have 1 to " + std::to_string(actor_entry::key_size_max) +
                       " bytes"};
  return key;
}

// It reads a few entries at a time, because each may be large.
void read_page(const remote_context& actor, const std::string& prefix, const fields& read, item& value) {
  constexpr std::size_t count_max = 1000, size_max = std::size_t{1} << 20, at_once_max = 16;
  const auto count = std::min(static_cast<std::size_t>(read.number("count")), count_max);
  auto from = prefix;
  if (const auto after = map_text(actor, read.text_or("after")); !after.empty())
    from.append(checked_key(after)).push_back('\0');
  boost::json::array keys;
  bool has_more = true;
  for (std::size_t size = 0; has_more && keys.size() < count && size < size_max;) {
    const auto wanted = std::min(count - keys.size(), at_once_max);
    const auto page = actor.entries.page(prefix, from, wanted);
    for (auto one = page.begin(); one != page.end() && size < size_max; ++one) {
      const auto key = one->key.substr(prefix.size());
      keys.emplace_back(actor.kind->reads_only_json() ? key : percent_encode(key));
      value.add_body(one->value);
      size += one->value.size();
      from = one->key + '\0';
    }
    has_more = page.size() == wanted || size >= size_max;
  }
  value.head["keys"] = std::move(keys);
  value.head["more"] = has_more;
}

}  // namespace

std::string why_too_large(const envelope& message) {
  // Escapes can make the headers six times as long.
  constexpr std::size_t properties_size_max = std::size_t{1} << 20;
  if (message.properties().size() > properties_size_max)
    return "the headers of a message for a worker may have 1 MiB";
  if (message.body().size() <= body_size_max) return {};
  return "the message has " + std::to_string(message.body().size()) + " bytes, and a worker takes at most " +
         std::to_string(body_size_max);
}

item task_with_state(const task_channel& channel, task_spec& spec, std::string_view what) {
  auto task = channel.new_task(what);
  if (const auto& state = channel.state(); !state.state.empty()) {
    task.head["state"] = task.add_body(state.state);
    if (channel.kind().manifest.is_capnp) task.head["stateType"] = grant_text(state.type);
    spec.version_min = state.schema_version;
  }
  task.head["version"] = spec.version_min;
  // During a deploy, the previous release would return the values of its own indexes.
  if (what == "index")
    spec.version_min = std::max<std::uint64_t>(spec.version_min, channel.kind().manifest.version);
  return task;
}

grant_id submit_with_state(task_channel& channel, task_spec spec, std::string_view what,
                           std::span<const turn_request> requests) {
  const auto& state = channel.actor.state;
  const bool is_capnp = channel.kind().manifest.is_capnp;
  auto task = task_with_state(channel, spec, what);
  if (is_capnp && state.state.empty() && state.life == actor_life::living && state.turn != 0)
    task.head["exists"] = true;
  task.head["askPrefix"] = question_prefix(state.mailbox) + std::to_string(state.turn) + '-';
  boost::json::array messages(task.head.storage());
  messages.reserve(requests.size());
  task.bodies.reserve(task.bodies.size() + requests.size());
  for (const auto& one : requests)
    messages.emplace_back(is_capnp ? envelope_fields(one, task) : message_fields(one, task));
  task.head["messages"] = std::move(messages);
  spec.results_max = std::max<std::size_t>(requests.size(), 1);
  spec.cost = (spec.results_max - 1) * channel.state().state.size();
  return channel.submit(std::move(spec), std::move(task));
}

grant_id submit_check(task_channel& channel, task_spec spec, const actor_state& candidate) {
  auto task = channel.new_task("index");
  task.head["check"] = true;
  if (!candidate.state.empty()) task.head["state"] = task.add_body(candidate.state);
  if (channel.kind().manifest.is_capnp) task.head["stateType"] = grant_text(candidate.type);
  task.head["version"] = candidate.schema_version;
  task.head["askPrefix"] = "";
  task.head["messages"].emplace_array();
  spec.version_min = channel.kind().manifest.version;
  spec.results_max = 1;
  return channel.submit(std::move(spec), std::move(task));
}

void read_map(const remote_context& actor, const fields& read, item& value) {
  const auto what = read.text("what");
  if (what != "get" && what != "page") throw invalid_item{"this task can only read maps"};
  const auto map = map_text(actor, read.text("map"));
  if (map.size() > actor_entry::name_size_max || map.find('\0') != map.npos)
    throw invalid_item{"the name of the map is invalid"};
  const auto prefix = actor_entry::map_tag + map + '\0';
  if (what == "page") return read_page(actor, prefix, read, value);
  if (const auto found =
          actor.entries.get(prefix + std::string{checked_key(map_text(actor, read.text("key")))}))
    value.head["body"] = value.add_body(*found);
}

}  // namespace posthorn::workers
