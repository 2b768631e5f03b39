#include "durable/turns/derived_data.hpp"

#include "access/service_manifest.hpp"
#include "base/exception_text.hpp"
#include "broker/node_context.hpp"
#include "durable/state/list_entry.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/remote_actor.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/run_index.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

namespace posthorn {

namespace {

std::string index_failure(const actor_kind& kind, const std::string& name, const std::string& what) {
  const auto which = is_list_name(name) ? "the list '" + name.substr(1) : "the index '" + name;
  return joined_reason(which + "' of the kind '" + kind.name + "' " + what,
                       "; nothing was changed: fix its function, which must accept every state");
}

std::optional<std::string> index_text(const actor_kind& kind, const std::string& name,
                                      std::span<const std::byte> state, const remote_actor* remote) {
  try {
    return remote != nullptr ? remote->index_value(name) : kind.indexes.at(name)(state);
  } catch (...) {
    throw turn_error{
        index_failure(kind, name, joined_reason("threw an exception (" + current_exception_text(), ")"))};
  }
}

actor_entries::value entry_bytes(std::string_view text) {
  const auto bytes = as_key(text);
  return {bytes.begin(), bytes.end()};
}

actor_entries::value index_value(const actor_kind& kind, const std::string& name, const std::string& text,
                                 const actor_entries& entries) {
  if (!is_list_name(name)) {
    if (text.size() <= actor_entry::key_size_max) return entries.index_value(name, text);
    throw invalid_value{index_failure(kind, name,
                                      "returned " + std::to_string(text.size()) +
                                          " bytes, and the limit is " +
                                          std::to_string(actor_entry::key_size_max))};
  }
  const auto entry = list_entry::read(text);
  if (!entry) throw invalid_value{index_failure(kind, name, entry.error().text)};
  return entry_bytes(std::string{as_text(entries.index_value(name, entry->value))} +
                     sort_key_of(entry->sort));
}

// The clock orders the revisions of an actor that was removed or restored.
void add_revision(raw_turn& turn, field_table& to) {
  const auto& in = turn.context();
  const std::string key{actor_entry::revision_tag};
  auto revision = static_cast<std::uint64_t>(turn.now()) * 1000;
  if (const auto last = in.entries->get(key); last && last->size() == sizeof revision)
    revision = std::max(revision, big_endian::load<std::uint64_t>(last->data()) + 1);
  std::string stored;
  big_endian::append(stored, revision);
  in.entries->set(key, entry_bytes(stored));
  to.add("x-revision", field_value::of_long(static_cast<std::int64_t>(revision)));
}

}  // namespace

void update_indexes(const actor_kind& kind, std::span<const std::byte> state, actor_entries& entries,
                    const remote_actor* remote) {
  for (const auto& [name, indexer] : kind.indexes) {
    const auto text = index_text(kind, name, state, remote);
    auto value = text ? std::optional{index_value(kind, name, *text, entries)} : std::nullopt;
    auto key = actor_entry::index_tag + name;
    const bool has_moved = entries.get(key) != value;
    if (has_moved) entries.set(std::move(key), std::move(value));
    if (!is_list_name(name)) continue;
    auto row = text ? std::optional{entry_bytes(*text)} : std::nullopt;
    key = actor_entry::row_tag + name;
    if (has_moved || entries.get(key) != row) entries.set(std::move(key), std::move(row));
  }
}

void erase_former_indexes(const actor_kind& kind, actor_entries& entries) {
  for (const char tag : {actor_entry::index_tag, actor_entry::row_tag}) {
    for (auto& one : entries.page({tag}, {}, SIZE_MAX)) {
      if (kind.is_workflow && one.key == run_index_key) continue;
      if (!kind.indexes.contains(one.key.substr(1))) entries.set(std::move(one.key), std::nullopt);
    }
  }
}

void publish_change(const actor_kind& kind, std::span<const std::byte> state, std::uint64_t version,
                    raw_turn& turn) {
  const auto& feed = kind.changes;
  if (feed.name.empty()) return;
  field_table headers{{"x-version", field_value::of_long(static_cast<std::int64_t>(version))}};
  add_revision(turn, headers);
  if (feed.has_tombstones && turn.forgets()) {
    headers.add("x-kafka-tombstone", field_value::of_bool(true));
    return turn.publish_change_raw({feed.type, {}, feed.format}, headers);
  }
  if (feed.format == body_format::json) {
    const auto text = kind.print_state(state);
    return turn.publish_change_raw({feed.type, std::as_bytes(std::span{text}), body_format::json}, headers);
  }
  if (!state.empty()) return turn.publish_change_raw({feed.type, state}, headers);
  capnp::MallocMessageBuilder defaults;
  kind.journal.load_state(defaults, {});
  const auto words = capnp::messageToFlatArray(defaults);
  turn.publish_change_raw({feed.type, std::as_bytes(std::span{words.begin(), words.size()})}, headers);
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
