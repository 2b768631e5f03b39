#include "durable/turns/key_epochs.hpp"

#include "actors/simulation.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/turns/stop_times.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/with_header.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "persist/replicas/replicas.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <span>
#include <sstream>

namespace posthorn {

namespace {

constexpr const char* epochs_key = "epochs";

// Outside systems store these digests, so the function must never change.
std::string key_digest(const std::string& name, std::span<const std::byte> body = {}) {
  std::array<unsigned char, 16> hash{};
  crypto_generichash_state state;
  crypto_generichash_init(&state, nullptr, 0, hash.size());
  crypto_generichash_update(&state, reinterpret_cast<const unsigned char*>(name.c_str()), name.size() + 1);
  if (!body.empty())
    crypto_generichash_update(&state, reinterpret_cast<const unsigned char*>(body.data()), body.size());
  crypto_generichash_final(&state, hash.data(), hash.size());
  std::array<char, 2 * hash.size() + 1> text{};
  return sodium_bin2hex(text.data(), text.size(), hash.data(), hash.size());
}

std::string turn_key_mark(std::string_view key, std::string_view path, std::span<const std::byte> body) {
  return std::string{key} + '.' + key_digest(std::string{path}.append(1, ' ').append(key), body);
}

// Only the node writes the history of a dead letter, and `message` must be one.
bool was_given_up_by(std::string_view actor, const envelope& message) {
  // A kept letter with one of these reasons names a receiver that has never had it.
  constexpr std::array undelivered{keep_reason::no_queue, keep_reason::refused, keep_reason::no_kind,
                                   keep_reason::undeliverable};
  const auto headers = decode_table(headers_of(message.properties()));
  const auto* const found = headers ? headers->find("x-death") : nullptr;
  const auto* const deaths = found != nullptr ? as_array(*found) : nullptr;
  if (deaths == nullptr) return false;
  for (const auto& one : *deaths) {
    const auto* const entry = as_table(one);
    const auto* const queue = entry != nullptr ? entry->find("queue") : nullptr;
    const auto* const reason = entry != nullptr ? entry->find("reason") : nullptr;
    if (queue == nullptr || reason == nullptr || as_string(*queue) != actor) continue;
    const auto is_the_reason = [reason](keep_reason why) { return as_string(*reason) == to_string(why); };
    if (std::ranges::none_of(undelivered, is_the_reason)) return true;
  }
  return false;
}

// Returns an empty text unless the message has brought its key back to this actor.
std::string_view returned_turn_key(std::string_view path, const envelope& message) {
  if (!message.dead_lettered()) return {};
  const auto mark = text_in_table(headers_of(message.properties()), requests::turn_key_header);
  if (mark.empty() || !was_given_up_by(actor_directory::name_of(path), message)) return {};
  const auto key = mark.substr(0, mark.rfind('.'));
  return mark == turn_key_mark(key, path, message.body()) ? key : std::string_view{};
}

key_epochs stored_epochs(const node_context& node, group_id group) {
  const auto stored = node.store.replicas().record(receipts_of(group), epochs_key);
  if (!stored) node.on_store_failure("cannot read from the store: " + stored.error().text);
  key_epochs out;
  std::istringstream lines{*stored};
  for (key_epochs::epoch one; lines >> one.after.value >> one.salt;) out.all.push_back(one);
  return out;
}

void add_epoch(node_context& node, journal& writes, key_epochs& epochs, sequence_range waiting) {
  auto& all = epochs.all;
  // A test may open its directory again with the same seed.
  auto salt = key_digest(random_key(node) + (all.empty() ? "" : all.back().salt));
  std::erase_if(all, [&](const auto& one) { return waiting.last <= one.after; });
  while (all.size() > 1 && all[1].after < waiting.first) all.erase(all.begin());
  all.push_back({waiting.last, std::move(salt)});
  std::string lines;
  for (const auto& one : all) lines += std::to_string(one.after.value) + ' ' + one.salt + '\n';
  auto with = std::make_shared<outgoing>();
  with->writes.records.push_back({receipts_of(writes.group()), epochs_key, std::move(lines)});
  epochs.stop_by = store_stop_time(node, writes.group(), *with);
  writes.write({nullptr, receipts_of(writes.group()), {}, std::move(with)});
}

}  // namespace

envelope_ptr with_turn_key(const envelope_ptr& message, std::string_view key, std::string_view path) {
  return with_header(without_foreign_turn_key(message, path), requests::turn_key_header,
                     field_value::of_string(turn_key_mark(key, path, message->body())));
}

envelope_ptr without_foreign_turn_key(const envelope_ptr& message, std::string_view path) {
  if (!returned_turn_key(path, *message).empty()) return message;
  auto headers = decode_table(headers_of(message->properties()));
  std::string properties;
  if (!headers || !headers->erase(requests::turn_key_header) ||
      !rewrite_properties(message->properties(), {.headers = &*headers}, properties))
    return message;
  auto copy = copy_envelope(*message, {.properties = std::as_bytes(std::span{properties})});
  copy->set_trace_mark(message->trace_mark());
  return copy;
}

std::string key_epochs::key_of(const std::string& path, mailbox_id mailbox, const delivery& message) const {
  if (const auto returned = returned_turn_key(path, *message.message); !returned.empty())
    return std::string{returned};
  // With the body, a dead letter that an operator has edited is another call.
  if (const auto id = requests::options::of(message.message->properties()).call_id; !id.empty())
    return key_digest(path.substr(0, path.rfind('/') + 1) + id, message.message->body());
  auto position = idempotency_key_of(path, mailbox, message.at);
  const auto own =
      std::find_if(all.rbegin(), all.rend(), [&](const epoch& one) { return one.after < message.at; });
  return own == all.rend() ? position : key_digest(own->salt + position);
}

std::shared_ptr<const key_epochs> begin_key_epoch(node_context& node, sequence_range waiting) {
  auto out = std::make_shared<key_epochs>(stored_epochs(node, {}));
  if (waiting.last != sequence{}) out->restarted_at = node.clock.date();
  add_epoch(node, *node.journal, *out, waiting);
  return out;
}

std::shared_ptr<const key_epochs> begin_key_epoch(node_context& node, journal& lead) {
  auto out = std::make_shared<key_epochs>(stored_epochs(node, lead.group()));
  // The group may have adopted its actors from this node, when that was standalone.
  if (out->all.empty()) *out = stored_epochs(node, {});
  // Finding the oldest message takes a read for each mailbox, so a few epochs may stay unused. During a large backlog, all do.
  constexpr std::size_t unpruned_max = 16, page_size = 4096;
  sequence_range waiting{out->all.size() < unpruned_max ? sequence{} : sequence_end, sequence{}};
  for (mailbox_id from{};;) {
    const auto page = node.store.replicas().mailboxes_of(lead.group(), from, page_size);
    if (!page) node.on_store_failure("cannot read the actors from the store: " + page.error().text);
    if (page->empty()) break;
    if (page->size() >= page_size) waiting.first = {};
    for (const auto& one : *page) {
      if (one.path.empty()) continue;
      out->taken_over_at = node.clock.date();
      waiting.last = std::max(waiting.last, one.used);
      if (waiting.first == sequence{}) continue;
      const auto first = node.store.replicas().load(one.id, {{{1}, waiting.first}, 1, 0, true});
      if (!first || !first->empty()) waiting.first = first ? first->front().at : sequence{};
    }
    from = {page->back().id.value + 1};
  }
  add_epoch(node, lead, *out, waiting);
  return out;
}

std::uint64_t random_id(node_context& node) {
  if (node.simulated != nullptr) return node.simulated->next_id();
  std::uint64_t out = 0;
  randombytes_buf(&out, sizeof out);
  return out;
}

// The system calls took 1 % of the CPU time of a run.
std::uint64_t random_id_in_turn(node_context& node) {
  if (node.simulated != nullptr) return node.simulated->next_id();
  thread_local std::array<std::uint64_t, 32> ids{};
  thread_local std::size_t left = 0;
  if (left == 0) {
    randombytes_buf(ids.data(), sizeof ids);
    left = ids.size();
  }
  return ids[--left];
}

std::string random_key(node_context& node) {
  const auto first = random_id(node);
  return key_digest(std::to_string(first) + '.' + std::to_string(random_id(node)));
}

}  // namespace posthorn
