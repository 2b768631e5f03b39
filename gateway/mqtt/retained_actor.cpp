// The turn of the actor that has a virtual host's retained messages, in a map that is ordered by topic.
#include "broker/broker.hpp"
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

bool has_expired(const state_turn& turn, const message_view& view) {
  return view.expires_at != 0 && view.expires_at <= turn.raw.now();
}

// Returns one page of the matching messages.
state_response find_retained(const state_turn& turn, std::string_view filter, std::string cursor) {
  constexpr std::size_t read_size_max = std::size_t{256} << 10;
  state_response out;
  std::size_t read_size = 0;
  const auto add = [&](std::span<const std::byte> value) {
    auto stored = turn.read<operation>(value);
    if (!stored) return;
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

// Each new topic checks a few others, so expired messages are erased faster than new ones arrive.
void erase_some_expired(const state_turn& turn, table_state& state) {
  const auto page = turn.raw.map_page(topics_map, state.cursor, retained_read_count);
  state.cursor = page.size() < retained_read_count ? "" : page.back().key;
  for (const auto& [key, value] : page) {
    const auto stored = turn.read<operation>(value);
    if (stored && !has_expired(turn, view_of(*stored->message.envelope).value())) continue;
    turn.raw.map_erase(topics_map, key);
    --state.count;
  }
}

// A late will must not replace what a later connection of its client has published.
bool is_superseded(const operation& will, std::string_view publisher,
                   const std::optional<operation>& stored) {
  return stored && stored->number > will.number &&
         view_of(*stored->message.envelope).value().publisher == publisher;
}

// Returns false if the limit is reached. A repeated request only gets its result again.
bool store_retained(const state_turn& turn, std::string_view vhost, table_state& state, const operation& step,
                    bool is_repeated) {
  const auto view = view_of(*step.message.envelope).value();
  const auto key = retained_key_of(view.topic());
  const auto before = turn.raw.map_get(topics_map, key);
  const bool erases = view.message->body().empty();
  if (is_repeated) return before || erases || state.count < turn.config.max_retained;
  if (before && step.what == operation::verb::retain_will &&
      is_superseded(step, view.publisher, turn.read<operation>(*before)))
    return true;
  if (erases) {
    if (before) turn.raw.map_erase(topics_map, key);
    state.count -= before ? 1U : 0U;
    return true;
  }
  if (!before) {
    if (state.has_expiring) erase_some_expired(turn, state);
    if (state.count >= turn.config.max_retained) return false;
    ++state.count;
  }
  state.has_expiring = state.has_expiring || view.expires_at != 0;
  turn.put(topics_map, key, step, vhost);
  return true;
}

}  // namespace

void run_retained_turn(const state_turn& turn, const state_request& request) {
  using verb = operation::verb;
  constexpr std::size_t recent_max = 1024;
  const auto& first = request.operations.at(0);
  if (first.what == verb::find)
    return turn.respond(find_retained(turn, first.subscription.filter, first.text));
  if (first.what == verb::clear) {
    turn.respond({});
    return turn.raw.forget();
  }
  auto state = decode_record<table_state>(turn.raw.state_bytes());
  if (first.what == verb::retain_will) {
    if (!turn.may_route()) throw turn_error{"a will waits until this node has the cluster's metadata"};
    const auto vhost = turn.owner.access()->find_vhost(request.vhost);
    if (vhost && !vhost->closing) store_retained(turn, request.vhost, state, first, /*is_repeated=*/false);
    turn.publish_will(request.vhost, first.message.envelope,
                      std::as_bytes(std::span{request.operations.at(1).text}));
  } else {
    const bool is_repeated = std::count(state.recent.begin(), state.recent.end(), request.number) != 0;
    if (state.recent.size() == recent_max) state.recent.erase(state.recent.begin());
    state.recent.push_back(request.number);
    state_response response;
    for (std::uint32_t index = 0; index < request.operations.size(); ++index) {
      if (!store_retained(turn, request.vhost, state, request.operations[index], is_repeated))
        response.rejected.push_back(index);
    }
    turn.respond(response);
  }
  turn.raw.set_state_bytes(encode_record(state));
}

}  // namespace posthorn::mqtt
