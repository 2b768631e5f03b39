// The turn of the actor that has a virtual host's retained messages, in a map that is ordered by topic.
#include "broker/broker.hpp"
#include "broker/limits/quota_account.hpp"
#include "broker/queues/vhost.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/retained_keys.hpp"
#include "gateway/mqtt/state_turn.hpp"
#include "gateway/mqtt/topic.hpp"

namespace posthorn::mqtt {
namespace {

constexpr std::string_view topics_map = "topics";
// A message may have megabytes, so few are read at a time.
constexpr std::size_t retained_read_count = 8;

caf::telemetry::int_counter& rejected_retained_counter(node_context& node) {
  return *node.system.metrics().counter_singleton(
      "posthorn", "mqtt-retained-rejected", "Retained messages beyond mqtt.max_retained or the byte quota.",
      "1", true);
}

caf::telemetry::int_counter& superseded_wills_counter(node_context& node) {
  return *node.system.metrics().counter_singleton(
      "posthorn", "mqtt-wills-superseded",
      "Wills of a failed node's clients that were not published, because the device was back.", "1", true);
}

bool has_expired(const state_turn& turn, const message_view& view) {
  return view.expires_at != 0 && view.expires_at <= turn.raw.now();
}

// Returns one page of the matching messages.
state_response find_retained(const state_turn& turn, std::string_view filter, std::string cursor) {
  constexpr std::size_t read_size_max = std::size_t{256} << 10;
  state_response out{.next_serial = decode_record<table_state>(turn.raw.state_bytes()).last_serial + 1};
  std::size_t read_size = 0;
  const auto add = [&](std::span<const std::byte> value) {
    auto stored = turn.read<operation>(value);
    if (!stored) return;
    stored->message.uid = stored->number;
    const auto view = view_of(*stored->message.envelope).value();
    if (matches(filter, view.topic()) && !has_expired(turn, view))
      out.messages.push_back(std::move(stored->message));
  };
  if (!has_wildcards(filter)) {
    const auto key = retained_key_of(filter);
    if (const auto value = key.empty() ? std::nullopt : turn.raw.map_get(topics_map, key)) add(*value);
    return out;
  }
  if (cursor.empty()) cursor = first_cursor(filter);
  do {
    const auto page = turn.raw.map_page(topics_map, cursor, retained_read_count);
    if (page.empty()) return out;
    for (const auto& [key, value] : page) {
      read_size += value.size();
      if (key <= cursor) continue;
      auto next = next_cursor(filter, key);
      if (!next) return out;
      cursor = std::move(*next);
      if (cursor == key) add(value);
      if (read_size >= read_size_max) break;
    }
  } while (read_size < read_size_max);
  out.cursor = std::move(cursor);
  return out;
}

std::uint64_t charged_size_of(const std::optional<operation>& stored) {
  if (!stored) return 0;
  const auto view = view_of(*stored->message.envelope).value();
  return quota_message_cost + view.topic().size() + view.native_properties.size() +
         view.message->body().size();
}

void change_size(table_state& state, std::string_view key, std::uint64_t before, std::uint64_t after) {
  if (key <= state.measured_until) state.size = state.size - std::min(state.size, before) + after;
}

// Older versions store no size. Each turn then measures a part of their messages.
void measure_some(const state_turn& turn, table_state& state) {
  constexpr std::string_view after_all_keys = "\xFF";
  constexpr std::size_t read_size_max = std::size_t{4} << 20;
  for (std::size_t read_size = 0; state.measured_until != after_all_keys && read_size < read_size_max;) {
    const auto page = turn.raw.map_page(topics_map, state.measured_until, retained_read_count);
    state.measured_until = page.empty() ? std::string{after_all_keys} : page.back().key;
    for (const auto& one : page) {
      read_size += one.value.size();
      state.size += charged_size_of(turn.read<operation>(one.value));
    }
  }
}

bool exceeds_quota(const state_turn& turn, std::string_view vhost, const table_state& state,
                   std::uint64_t before, std::uint64_t after) {
  // A device can still change its state from "on" to "off" when the quota is used up.
  constexpr std::uint64_t small_size = 1024;
  if (before != 0 && after <= std::max(before, small_size)) return false;
  const auto port = turn.owner.find_vhost(std::string{vhost});
  const std::int64_t size_max = port ? port->account->size_max.load() : -1;
  return size_max >= 0 &&
         port->account->used() + state.size + after - before > static_cast<std::uint64_t>(size_max);
}

// Each new topic checks a few others, so expired messages are erased faster than new ones arrive.
void erase_some_expired(const state_turn& turn, table_state& state) {
  const auto page = turn.raw.map_page(topics_map, state.cursor, retained_read_count);
  state.cursor = page.size() < retained_read_count ? "" : page.back().key;
  for (const auto& [key, value] : page) {
    const auto stored = turn.read<operation>(value);
    if (stored && !has_expired(turn, view_of(*stored->message.envelope).value())) continue;
    turn.raw.map_erase(topics_map, key);
    --state.count;
    change_size(state, key, charged_size_of(stored), 0);
  }
}

// A late will must not replace what a later connection of its client has published.
bool is_superseded(const operation& will, std::string_view publisher,
                   const std::optional<operation>& stored) {
  return stored && stored->number > will.number &&
         view_of(*stored->message.envelope).value().publisher == publisher;
}

std::optional<operation> stored_for_topic_of(const state_turn& turn, const operation& step) {
  const auto value =
      turn.raw.map_get(topics_map, retained_key_of(view_of(*step.message.envelope).value().topic()));
  return value ? turn.read<operation>(*value) : std::nullopt;
}

// A device that is back under another client id is recognized by its will [mqtt 23].
bool is_device_back(const state_turn& turn, const operation& will) {
  const auto stored = will.text.empty() ? std::nullopt : stored_for_topic_of(turn, will);
  return stored && stored->what == operation::verb::retain && stored->number > will.number &&
         stored->text == will.text;
}

// Returns the result for a step of a repeated request, which must change nothing.
bool was_stored(const state_turn& turn, const table_state& state, const operation& step,
                bool had_rejections) {
  const auto& message = *step.message.envelope;
  if (message.body().empty()) return true;
  const auto stored = stored_for_topic_of(turn, step);
  if (had_rejections) return stored && std::ranges::equal(stored->message.envelope->body(), message.body());
  return stored || state.count < turn.config.max_retained;  // Older versions record no rejections.
}

// Returns false if a limit is reached.
bool store_retained(const state_turn& turn, std::string_view vhost, table_state& state, operation step) {
  const auto view = view_of(*step.message.envelope).value();
  const auto key = retained_key_of(view.topic());
  const auto before = turn.raw.map_get(topics_map, key);
  const auto stored = before ? turn.read<operation>(*before) : std::nullopt;
  if (step.what == operation::verb::retain_will && is_superseded(step, view.publisher, stored)) return true;
  const auto size_before = charged_size_of(stored), size = charged_size_of(step);
  if (view.message->body().empty()) {
    if (before) turn.raw.map_erase(topics_map, key);
    state.count -= before ? 1U : 0U;
    change_size(state, key, size_before, 0);
    return true;
  }
  if (!before && state.has_expiring) erase_some_expired(turn, state);
  if ((!before && state.count >= turn.config.max_retained) ||
      exceeds_quota(turn, vhost, state, size_before, size)) {
    rejected_retained_counter(turn.owner.context()).inc();
    return false;
  }
  state.count += before ? 0U : 1U;
  change_size(state, key, size_before, size);
  state.has_expiring = state.has_expiring || view.expires_at != 0;
  step.message.serial = ++state.last_serial;
  turn.put(topics_map, key, step, vhost);
  return true;
}

}  // namespace

void register_retained_metrics(node_context& node) {
  rejected_retained_counter(node);
  superseded_wills_counter(node);
}

void run_retained_turn(const state_turn& turn, const state_request& request) {
  using verb = operation::verb;
  constexpr std::size_t recent_max = 1024;
  const auto& first = request.operations.at(0);
  if (first.what == verb::find)
    return turn.respond(find_retained(turn, first.subscription.filter, first.text));
  auto state = decode_record<table_state>(turn.raw.state_bytes());
  measure_some(turn, state);
  if (first.what == verb::retain_will && is_device_back(turn, first)) {
    superseded_wills_counter(turn.owner.context()).inc();
    turn.respond(turn.raw.caller(), std::as_bytes(std::span{request.operations.at(1).text}));
  } else if (first.what == verb::retain_will) {
    if (!turn.may_route()) throw turn_error{"a will waits until this node has the cluster's metadata"};
    const auto vhost = turn.owner.access()->find_vhost(request.vhost);
    if (vhost && !vhost->closing) store_retained(turn, request.vhost, state, first);
    turn.publish_will(request.vhost, first.message.envelope,
                      std::as_bytes(std::span{request.operations.at(1).text}));
  } else {
    const bool is_repeated = std::count(state.recent.begin(), state.recent.end(), request.number) != 0;
    const bool had_rejections = is_repeated && std::ranges::count(state.recent, ~request.number) != 0;
    state.recent.push_back(request.number);
    state_response response;
    for (std::uint32_t index = 0; index < request.operations.size(); ++index) {
      const auto& step = request.operations[index];
      if (is_repeated ? !was_stored(turn, state, step, had_rejections)
                      : !store_retained(turn, request.vhost, state, step))
        response.rejected.push_back(index);
    }
    if (!response.rejected.empty()) state.recent.push_back(~request.number);
    while (state.recent.size() > recent_max) state.recent.erase(state.recent.begin());
    turn.respond(response);
  }
  turn.raw.set_state_bytes(encode_record(state));
}

}  // namespace posthorn::mqtt
