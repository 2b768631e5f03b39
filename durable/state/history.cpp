#include "durable/state/history.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/kind_table.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <charconv>
#include <cstdio>

namespace posthorn {

namespace {

constexpr std::size_t type_size = 8;

}  // namespace

std::vector<std::byte> encode_event(std::string_view type, std::span<const std::byte> body) {
  expects(type.size() == 2 + 2 * type_size && type.starts_with("0x"), "an event has the type of its schema");
  std::uint64_t id = 0;
  const auto [end, failed] = std::from_chars(type.data() + 2, type.data() + type.size(), id, 16);
  expects(failed == std::errc{} && end == type.data() + type.size(), "an event has the type of its schema");
  std::vector<std::byte> out(type_size + body.size());
  for (std::size_t i = 0; i < type_size; ++i) {
    out[i] = static_cast<std::byte>(id >> (8 * (type_size - 1 - i)) & 0xff);
  }
  std::copy(body.begin(), body.end(), out.begin() + type_size);
  return out;
}

result<history_event> decode_event(const actor_event& stored) {
  if (stored.bytes.size() < type_size) {
    return corrupted("event " + std::to_string(stored.number) + " of actor " + stored.path + " has no type");
  }
  std::uint64_t id = 0;
  for (std::size_t i = 0; i < type_size; ++i) id = id << 8 | std::to_integer<std::uint64_t>(stored.bytes[i]);
  char text[19];
  std::snprintf(text, sizeof text, "0x%016llx", static_cast<unsigned long long>(id));
  return history_event{stored.number, text, {stored.bytes.begin() + type_size, stored.bytes.end()}};
}

result<std::vector<history_event>> history_of(const node_context& node, std::string_view name,
                                              std::uint64_t from, std::size_t count_max) {
  const auto slash = name.find('/');
  if (slash == std::string_view::npos || slash == 0 || slash + 1 == name.size()) {
    return refused("'" + std::string{name} + "' is not an actor name: the format is \"kind/id\"");
  }
  const auto stored = node.store.read_history(actor_directory::path_of(name), from, count_max);
  if (!stored) return stored.error();
  std::vector<history_event> out;
  out.reserve(stored->size());
  for (const auto& e : *stored) {
    auto event = decode_event(e);
    if (!event) return event.error();
    out.push_back(std::move(*event));
  }
  return out;
}

// The steps double until they lead beyond the newest event, and then begin anew.
result<std::uint64_t> last_event_of(const node_context& node, std::string_view name, std::uint64_t known) {
  constexpr int reads_max = 1000;  // a busy actor may record events as fast as they are looked for
  std::uint64_t step = 1;
  for (int reads = 0; reads < reads_max; ++reads) {
    const auto found = history_of(node, name, known + step, 1);
    if (!found) return found.error();
    if (found->empty() && step == 1) break;
    if (!found->empty()) known = found->front().number;
    step = found->empty() ? 1 : step * 2;
  }
  return known;
}

actor_state with_all_events(const node_context& node, actor_state stored) {
  if (stored.path.empty() || stored.life != actor_life::living) return stored;
  const auto kind = kinds_of(node).find_kind(kind_in_name(actor_directory::name_of(stored.path)));
  if (!kind || !kind->journal.on()) return stored;
  auto current = with_later_events(node, *kind, stored, SIZE_MAX);
  return current.last_event == stored.last_event ? stored : current;
}

actor_state with_later_events(const node_context& node, const actor_kind& kind, actor_state stored,
                              std::size_t applied_max) {
  constexpr std::size_t at_once = 100;
  const bool is_current =
      stored.schema_version == kind.schema_version &&
      (stored.type == 0 || stored.type == kind.state_type || kind.former_state_types.contains(stored.type));
  if (!kind.journal.on() || kind.served || (!stored.state.empty() && !is_current)) return stored;
  try {
    capnp::MallocMessageBuilder state;
    kind.journal.load_state(state, stored.state);
    auto last = stored.last_event;
    while (last - stored.last_event < applied_max) {
      const auto page = history_of(node, actor_directory::name_of(stored.path), last + 1, at_once);
      if (!page || page->empty() || page->front().number != last + 1) break;
      for (const auto& one : *page) kind.journal.appliers.at(one.type)(state, one.body);
      last = page->back().number;
    }
    const auto words = capnp::messageToFlatArray(state);
    const auto* const first = reinterpret_cast<const std::byte*>(words.begin());
    stored.state.assign(first, first + words.asBytes().size());
    stored.last_event = last;
  } catch (...) {
    return stored;  // the actor tells of this itself when it wakes
  }
  return stored;
}

}  // namespace posthorn
