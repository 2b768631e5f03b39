// The parts of a start that read no messages: definitions, numbers, and what exchanges have seen.
#include "persist/store/recovery.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/stream_segments.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

namespace {

// The steps in which a stream's messages are counted until its actor knows how large its segments are to be; nothing: the
// queue is no stream. They are small, because a policy may ask for small segments; and no larger than the queue itself asks
// for.
std::optional<stream_segments> segments_of(const queue_definition& queue) {
  constexpr std::uint64_t step = std::uint64_t{64} << 10;
  if (queue.arguments.empty()) return std::nullopt;
  const auto arguments = decode_table(as_key(queue.arguments));
  const auto rules = arguments ? rules_of(*arguments).stream : std::nullopt;
  if (!rules) return std::nullopt;
  return stream_segments{std::min(step, rules->segment_size_max)};
}

// Whether the queue has to know the deduplication keys of its messages.
bool needs_keys(const queue_definition& queue) {
  if (queue.arguments.empty()) return false;
  const auto arguments = decode_table(as_key(queue.arguments));
  return arguments && deduplicates(*arguments);
}

enum class keyed_by : bool { name, id };

// Calls `take` with the id, if that is the key, and the bytes of each record.
template <class Take>
result<void> for_each_definition(const read_transaction& txn, table_id table, std::string_view name,
                                 keyed_by key, const Take& take) {
  auto c = cursor::open(txn.handle(), table);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    if (key == keyed_by::id && (*item)->key.size() != 8)
      return corrupted("a key in table " + std::string{name} + " has an invalid size");
    const auto id = key == keyed_by::id ? id_key::read((*item)->key) : 0;
    const auto r = read_record((*item)->value, seed_of(id));
    if (!r) return corrupted_by("in table " + std::string{name} + ": ", r.error());
    if (auto taken = take(id, r->bytes); !taken) return taken;
  }
  if (!item) return item.error();
  return {};
}

result<void> add_exchange(std::span<const std::byte> bytes, recovered_store& out) {
  auto made = decode_exchange(bytes);
  if (!made) return made.error();
  auto& [vhost, exchange] = *made;
  if (exchange.id.value != 0) {
    out.count_in(exchange.id);
    out.mailboxes[exchange.id];
    out.stateful_exchanges[exchange.id];
  }
  out.vhosts[vhost].exchanges.push_back(std::move(exchange));
  return {};
}

result<void> add_queue(std::uint64_t id, std::span<const std::byte> bytes, recovered_store& out) {
  auto made = decode_queue(bytes);
  if (!made) return made.error();
  auto& [vhost, queue] = *made;
  queue.id = {id};
  out.count_in(queue.id);
  auto& mailbox = out.mailboxes[queue.id];
  if (needs_keys(queue)) mailbox.keys = std::make_shared<recovered_keys>();
  if (auto segments = segments_of(queue))
    mailbox.segments = std::make_shared<stream_segments>(std::move(*segments));
  out.vhosts[vhost].queues.push_back(std::move(queue));
  return {};
}

result<void> add_binding(std::uint64_t id, std::span<const std::byte> bytes, recovered_store& out) {
  auto made = decode_binding(bytes);
  if (!made) return made.error();
  auto& [vhost, binding] = *made;
  binding.id = {id};
  out.last_binding = std::max(out.last_binding, binding.id);
  out.vhosts[vhost].bindings.push_back(std::move(binding));
  return {};
}

}  // namespace

result<void> recover_definitions(const read_transaction& txn, const store_tables& tables,
                                 recovered_store& out) {
  auto read = for_each_definition(txn, tables.exchanges, "exchanges", keyed_by::name,
                                  [&](std::uint64_t, auto bytes) { return add_exchange(bytes, out); });
  if (!read) return read;
  read = for_each_definition(txn, tables.queues, "queues", keyed_by::id,
                             [&](std::uint64_t id, auto bytes) { return add_queue(id, bytes, out); });
  if (!read) return read;
  read = for_each_definition(txn, tables.bindings, "bindings", keyed_by::id,
                             [&](std::uint64_t id, auto bytes) { return add_binding(id, bytes, out); });
  if (!read) return read;
  auto access = tables.access.read(txn.handle());
  if (!access) return access.error();
  out.access = std::move(*access);
  return {};
}

result<void> recover_last_numbers(const read_transaction& txn, const store_tables& tables,
                                  const erasure_map& erasures, recovered_store& out) {
  for (const auto& [range, last] : erasures) {
    const auto mailbox = range.first;
    out.count_in(mailbox);
    // New messages must not get sequences that are still to be erased.
    if (const auto found = out.mailboxes.find(mailbox); found != out.mailboxes.end()) {
      found->second.used = std::max(found->second.used, last);
    }
  }
  // The replicas of other nodes' actors may stand behind those that this node has counted.
  for (mailbox_id end{UINT64_MAX}; end != mailbox_id{};) {
    const auto last_actor = tables.actors.last_mailbox(txn.handle(), end);
    if (!last_actor) return last_actor.error();
    out.count_in(*last_actor);
    end = {last_actor->value & ~mailbox_count_max};
  }
  const auto last_removed = read_last_removed_actor(txn.handle(), tables.meta);
  if (!last_removed) return last_removed.error();
  out.count_in(*last_removed);
  const auto last_event = tables.events.last_number(txn.handle());
  if (!last_event) return last_event.error();
  out.last_event = *last_event;
  return {};
}

result<void> recover_bin(const read_transaction& txn, const store_tables& tables, recovered_store& out) {
  auto entries = tables.bin.read(txn.handle());
  if (!entries) return entries.error();
  for (auto& entry : *entries) {
    const auto standing = replica_tables{txn.handle(), tables}.standing(entry.mailbox);
    if (!standing) return standing.error();
    if (standing->group == group_id{}) out.bin.push_back(std::move(entry));
  }
  for (const auto& entry : out.bin) {
    out.count_in(entry.mailbox);
    const auto found = out.mailboxes.find(entry.mailbox);
    if (found == out.mailboxes.end()) continue;
    found->second.binned.add(entry.sequences);
    found->second.used = std::max(found->second.used, entry.sequences.last());
  }
  return {};
}

result<void> recover_seen(const read_transaction& txn, const store_tables& tables, recovered_store& out,
                          recovery_remains& remains) {
  auto seen = tables.seen.read(txn.handle());
  if (!seen) return seen.error();
  for (auto& [exchange, messages] : *seen) {
    const auto found = out.stateful_exchanges.find(exchange);
    if (found == out.stateful_exchanges.end()) {
      remains.deleted_exchanges.push_back(exchange);
    } else {
      found->second.seen = std::move(messages);
    }
  }
  return {};
}

}  // namespace posthorn
