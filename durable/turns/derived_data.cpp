#include "durable/turns/derived_data.hpp"

#include "base/exception_text.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/remote_turns.hpp"
#include "persist/tables/run_index.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

namespace posthorn {

namespace {

std::optional<actor_entries::value> index_value(const actor_kind& kind, const std::string& name,
                                                std::span<const std::byte> state,
                                                const actor_entries& entries, const remote_turns* remote) {
  const auto failure = [&](const std::string& what) {
    return turn_error{
        joined_reason("the index '" + name + "' of the kind '" + kind.name + "' " + what,
                      "; nothing was changed: fix its function, which must accept every state")};
  };
  std::optional<std::string> text;
  try {
    text = remote != nullptr ? remote->index_value(name) : kind.indexes.at(name)(state);
  } catch (...) {
    throw failure(joined_reason("threw an exception (" + current_exception_text(), ")"));
  }
  if (!text) return std::nullopt;
  if (text->size() > actor_entry::key_size_max) {
    throw failure("returned " + std::to_string(text->size()) + " bytes, and the limit is " +
                  std::to_string(actor_entry::key_size_max));
  }
  return entries.index_value(name, *text);
}

}  // namespace

void update_indexes(const actor_kind& kind, std::span<const std::byte> state, actor_entries& entries,
                    const remote_turns* remote) {
  for (const auto& [name, indexer] : kind.indexes) {
    auto value = index_value(kind, name, state, entries, remote);
    auto key = actor_entry::index_tag + name;
    if (entries.get(key) != value) entries.set(std::move(key), std::move(value));
  }
}

void erase_former_indexes(const actor_kind& kind, actor_entries& entries) {
  for (auto& one : entries.page({actor_entry::index_tag}, {}, SIZE_MAX)) {
    if (kind.is_workflow && one.key == run_index_key) continue;
    if (!kind.indexes.contains(one.key.substr(1))) entries.set(std::move(one.key), std::nullopt);
  }
}

void publish_change(const actor_kind& kind, std::span<const std::byte> state, raw_turn& turn) {
  const auto& feed = kind.changes;
  if (feed.name.empty()) return;
  if (feed.format == body_format::json) {
    const auto text = kind.print_state(state);
    return turn.publish_change_raw({feed.type, std::as_bytes(std::span{text}), body_format::json});
  }
  if (!state.empty()) return turn.publish_change_raw({feed.type, state});
  capnp::MallocMessageBuilder defaults;
  kind.journal.load_state(defaults, {});
  const auto words = capnp::messageToFlatArray(defaults);
  turn.publish_change_raw({feed.type, std::as_bytes(std::span{words.begin(), words.size()})});
}

bool changed_directly(const actor_kind& kind, raw_turn& turn) {
  const auto& next = turn.new_state();
  if (!next || !turn.handed_out()) return false;
  // The worker has made the comparison.
  if (kind.served) return true;
  if (turn.events().empty()) return !kind.journal.same_state(*next, turn.state_bytes());
  capnp::MallocMessageBuilder expected;
  kind.journal.load_state(expected, turn.state_bytes());
  for (const auto& e : turn.events()) kind.journal.appliers.at(e.type)(expected, e.body);
  return !kind.journal.same_state(*next, flat_bytes(expected));
}

}  // namespace posthorn
