// The part of a durable actor that records the replies to requests with a key, and erases those that have arrived.
//
// A reply is always recorded with its turn, because its commit may be late, or it may get lost. If the caller will say
// that it has arrived, the record is a line of the actor's state. Otherwise it is an entry, which a timer erases.
// The numbers of a sender are such a line, too, and become such an entry when more recent senders evict them.
#include "broker/node_context.hpp"
#include "durable/handler/actor_handler.hpp"

#include <algorithm>

namespace posthorn {
namespace {

// A larger state is not written again only for its lines.
constexpr std::size_t state_with_replies_max = std::size_t{8} << 10;
// A line becomes an entry if its receipt has not come this many milliseconds after its caller's deadline.
constexpr std::int64_t receipt_wait_max = 60'000;
constexpr std::int64_t reply_retention = std::chrono::milliseconds{requests::key_retention}.count();

// No client can send this key, and no digest has a dot at that place.
std::string key_of_sender(std::string_view name) {
  return std::string{requests::private_key_prefix}.append("once.").append(name);
}

}  // namespace

bool actor_handler::has_handled(const sender_number& message) const {
  if (senders_.has_sender(message.sender)) return senders_.has(message);
  const auto stored = replies_.find(key_of_sender(message.sender));
  if (!stored) return false;
  std::vector<std::string> lines{stored->body};
  return known_senders{lines}.has(message);
}

// The entry of a sender that returns stays until it expires or is replaced. Its line takes precedence.
void actor_handler::record_number(const request& asked, const sender_number& message) {
  const auto now = asked.when.now;
  if (!senders_.has_sender(message.sender)) {
    if (const auto stored = replies_.find(key_of_sender(message.sender))) senders_.restore(stored->body);
  }
  if (auto evicted = senders_.add(message, now)) {
    const auto key = key_of_sender(evicted->name);
    auto record = replies_.find(key).value_or(recorded_reply{});
    record.type = requests::done_type;
    record.body = std::move(evicted->line);
    replies_.put(key, std::move(record), asked.sent.writes, now, evicted->needed_until - now);
  }
  changed_ = to_be_written_ = true;
  if (state_.life == actor_life::forgotten) plan_removal(asked.sent, now);
}

void actor_handler::record_reply(const request& asked, std::string_view key, recorded_reply record) {
  if (recent_.erase(key)) changed_ = to_be_written_ = true;
  replies_.put(key, std::move(record), asked.sent.writes, asked.when.now, asked.options.key_ttl);
  if (state_.life == actor_life::forgotten) plan_removal(asked.sent, asked.when.now);
}

// Returns false if the reply needs an entry.
bool actor_handler::record_with_state(const request& asked, const recorded_reply& record) {
  const auto& given = asked.options;
  const auto now = asked.when.now;
  const bool is_in_session = given.first_open != 0 && given.key_ttl != 0;
  if ((!is_in_session && given.waits_until <= now) || !given.key.starts_with(requests::private_key_prefix))
    return false;
  if (is_in_session) recent_.erase_ended(given.key, given.first_open);
  if (!record.is_json || !exists()) return false;
  const auto ttl = is_in_session ? std::min(given.key_ttl, reply_retention) : reply_retention;
  recent_replies::reply line{given.key, record.request, now + ttl, record.type, record.body};
  if (!is_in_session || record.type.empty()) {
    if (prepares() || kind_->journal.on() || state_.state.size() > state_with_replies_max) return false;
    line.waits_until = is_in_session ? now + ttl : given.waits_until;
    move_to_entries(recent_.take_abandoned(now - receipt_wait_max), asked.sent, now);
  } else if (!wants_snapshot()) {
    return false;
  }
  if (record.type.empty()) {
    if (record.waiting.empty()) return false;
    line.type = recent_replies::deferred_type;
    line.body = record.waiting.front().text();
    line.expires_at = now + recorded_replies::pending_retention.count();
  }
  if (!recent_.add(std::move(line))) return false;
  changed_ = to_be_written_ = true;
  return true;
}

void actor_handler::record_deferred(const request& asked, std::string_view key, recorded_reply record) {
  const auto now = asked.when.now;
  if (const auto* const line = recent_.find(key);
      line != nullptr && now < line->waits_until && record.is_json) {
    recent_replies::reply next{line->key,   record.request, now + reply_retention,
                               record.type, record.body,    line->waits_until};
    recent_.erase(key);
    changed_ = to_be_written_ = true;
    if (recent_.add(std::move(next))) return;
  }
  // The TTL of the message that has caused the reply does not apply to it.
  auto cause = asked;
  cause.options.key_ttl = 0;
  record_reply(cause, key, std::move(record));
}

void actor_handler::record_deferred(const request& asked, const node_turn& turn) {
  for (const auto& [key, reply] : turn.deferred_replies()) {
    auto record = replies_.find(key).value_or(recorded_reply{});
    record.set_reply(*reply);
    record_deferred(asked, key, std::move(record));
  }
}

void actor_handler::move_to_entries(const std::vector<recent_replies::reply>& lines, outgoing& to,
                                    std::int64_t now) {
  for (const auto& line : lines) {
    if (line.expires_at > now)
      replies_.put(line.key, recorded_reply::of(line), to.writes, now, line.expires_at - now);
    changed_ = to_be_written_ = true;
  }
}

bool actor_handler::erase_received(std::string_view digests, outgoing& to) {
  bool has_erased = false;
  std::string key;
  for (; digests.size() >= requests::digest_size; digests.remove_prefix(requests::digest_size)) {
    key.assign(requests::private_key_prefix).append(digests.substr(0, requests::digest_size));
    if (recent_.erase(key)) {
      changed_ = to_be_written_ = true;
    } else if (!replies_.erase(key, to.writes)) {
      continue;
    }
    has_erased = true;
    figures_.on_reply_erased();
  }
  return has_erased;
}

bool actor_handler::save_receipts(outgoing& to, sequence used) {
  if (received_.empty()) return false;
  entries_.discard_turn();
  if (!erase_received(std::exchange(received_, {}), to)) return false;
  save(to, used);
  return true;
}

}  // namespace posthorn
