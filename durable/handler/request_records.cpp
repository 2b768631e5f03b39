#include "durable/handler/request_records.hpp"

#include "broker/node_context.hpp"
#include "durable/handler/actor_instance.hpp"

#include <algorithm>

namespace posthorn::handling {
namespace {

// A larger state is not written again only for its lines.
constexpr std::size_t state_with_replies_max = std::size_t{8} << 10;
// A line becomes an entry if its receipt has not come this many milliseconds after its caller's deadline.
constexpr std::int64_t receipt_wait_max = 60'000;
constexpr std::int64_t generated_retention = requests::generated_key_retention.count();

// No client can send this key, and no digest has a dot at that place.
std::string key_of_sender(std::string_view name) {
  return std::string{requests::private_key_prefix}.append("once.").append(name);
}

// Only the node can send a private key, so a client cannot erase the records of others.
std::string_view received_in(const requests::options& given, std::string_view key, const envelope& message) {
  if (!given.received || !key.starts_with(requests::private_key_prefix) || has_come_indirectly(message))
    return {};
  return *given.received;
}

}  // namespace

bool has_come_indirectly(const envelope& message) {
  if (!message.exchange().empty()) return true;
  const auto bytes = headers_of(message.properties());
  if (std::string_view{reinterpret_cast<const char*>(bytes.data()), bytes.size()}.find("x-death") ==
      std::string_view::npos)
    return false;
  const auto headers = decode_table(bytes);
  return headers && headers->find("x-death") != nullptr;
}

request_records::request_records(actor_instance& actor)
    : actor_{actor},
      senders_{actor.state.questions},
      recent_{actor.state.questions},
      replies_{actor.entries, actor.state.path, &recent_} {}

bool request_records::has_handled(const sender_number& message) const {
  if (senders_.has_sender(message.sender)) return senders_.has(message);
  const auto stored = replies_.find(key_of_sender(message.sender));
  if (!stored) return false;
  std::vector<std::string> lines{stored->body};
  return known_senders{lines}.has(message);
}

std::optional<std::string> request_records::other_key_of(const requests::options& given) const {
  if (!given.key.starts_with(requests::private_key_prefix)) {
    if (!given.has_shared_key || !requests::is_digest_key(given.key) || replies_.find(given.key))
      return std::nullopt;
    return std::string{requests::shared_key_prefix} + given.key;
  }
  // No earlier release has recorded a key with one of these.
  if (given.key_ttl != 0 || given.waits_until != 0) return std::nullopt;
  if (requests::is_digest_key(given.former_key) && !replies_.find(given.key)) {
    for (auto key : {std::string{requests::private_key_prefix} + given.former_key, given.former_key}) {
      if (replies_.find(key)) return key;
    }
  }
  auto digest = given.key.substr(requests::private_key_prefix.size());
  if (requests::is_digest_key(digest) && !replies_.find(given.key) && replies_.find(digest)) return digest;
  return std::nullopt;
}

// The entry of a sender that returns stays until it expires or is replaced.
void request_records::record_number(const request& asked, const sender_number& message) {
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
  actor_.stored.mark_changed();
  if (actor_.stored.is_forgotten()) plan_removal(asked.sent, now);
}

void request_records::record_turn(const request& asked, const std::optional<recorded_reply>& former,
                                  bool may_wait_in_line) {
  expects(!asked.record_key.empty(), "only a request with a key has a record");
  erase_received(asked);
  if (asked.is_dropped) return;
  recorded_reply record{recorded_reply::hash_of(*asked.message.message)};
  if (asked.reply) {
    record.set_reply(*asked.reply);
  } else if (!asked.reply_to.empty()) {
    record.add_waiting({std::string{asked.reply_to}, std::string{asked.correlation}});
  }
  if (former) record.expires_at = former->expires_at;
  if (former || !record_as_line(asked, record, may_wait_in_line))
    record_reply(asked, asked.record_key, std::move(record));
}

void request_records::record_reply(const request& asked, std::string_view key, recorded_reply record) {
  const auto ttl = asked.key_ttl == 0 && asked.waits_until != 0 ? generated_retention : asked.key_ttl;
  put_entry(asked, key, std::move(record), ttl);
}

// A kind that keeps its callers' keys only briefly must not shorten the keys with which clients repeat their calls.
void request_records::put_entry(const request& asked, std::string_view key, recorded_reply record,
                                std::int64_t ttl) {
  const std::int64_t of_kind = actor_.kind->key_retention.count();
  const auto retention = ttl == 0 ? of_kind : std::min(ttl, std::max(of_kind, generated_retention));
  record.ttl = ttl;
  if (recent_.erase(key)) actor_.stored.mark_changed();
  replies_.put(key, std::move(record), asked.sent.writes, asked.when.now, retention);
  if (actor_.stored.is_forgotten()) plan_removal(asked.sent, asked.when.now);
}

// Returns false if the reply needs an entry.
bool request_records::record_as_line(const request& asked, const recorded_reply& record,
                                     bool may_wait_in_line) {
  const auto now = asked.when.now;
  const bool is_in_session = asked.first_open != 0 && asked.key_ttl != 0;
  if ((!is_in_session && asked.waits_until <= now) ||
      !asked.record_key.starts_with(requests::private_key_prefix))
    return false;
  if (is_in_session) recent_.erase_ended(asked.record_key, asked.first_open);
  if (!record.is_json || !actor_.stored.exists()) return false;
  const auto ttl = is_in_session ? std::min(asked.key_ttl, generated_retention) : generated_retention;
  recent_replies::reply line{std::string{asked.record_key}, record.request, now + ttl, record.type,
                             record.body};
  if (!is_in_session || record.type.empty()) {
    if (!may_wait_in_line || actor_.kind->journal.on() || actor_.state.state.size() > state_with_replies_max)
      return false;
    line.waits_until = is_in_session ? now + ttl : asked.waits_until;
    move_to_entries(recent_.take_abandoned(now - receipt_wait_max), asked.sent, now);
  } else if (!actor_.stored.wants_snapshot()) {
    return false;
  }
  if (record.type.empty()) {
    if (record.waiting.empty()) return false;
    line.type = recent_replies::deferred_type;
    line.body = record.waiting.front().text();
    line.expires_at = now + recorded_replies::pending_retention.count();
  }
  if (!recent_.add(std::move(line))) return false;
  actor_.stored.mark_changed();
  return true;
}

void request_records::record_deferred(const request& asked, std::string_view key, recorded_reply record) {
  const auto now = asked.when.now;
  if (const auto* const line = recent_.find(key);
      line != nullptr && now < line->waits_until && record.is_json) {
    recent_replies::reply next{line->key,   record.request, now + generated_retention,
                               record.type, record.body,    line->waits_until};
    recent_.erase(key);
    actor_.stored.mark_changed();
    if (recent_.add(std::move(next))) return;
  }
  // The TTL of the message that has caused the reply does not apply to it, and the caller may fetch it much later.
  const auto ttl = record.ttl == 0 ? record.ttl : std::max(record.ttl, generated_retention);
  put_entry(asked, key, std::move(record), ttl);
}

void request_records::move_to_entries(const std::vector<recent_replies::reply>& lines, outgoing& to,
                                      std::int64_t now) {
  for (const auto& line : lines) {
    if (line.expires_at > now)
      replies_.put(line.key, recorded_reply::of(line), to.writes, now, line.expires_at - now);
    actor_.stored.mark_changed();
  }
}

void request_records::erase_received(const request& asked) {
  erase_digests(received_in(asked, asked.record_key, *asked.message.message), asked.sent);
}

void request_records::note_received(const requests::options& given, const envelope& poll) {
  received_ += received_in(given, given.key, poll);
}

bool request_records::erase_noted(outgoing& to) {
  if (received_.empty()) return false;
  actor_.entries.discard_turn();
  return erase_digests(std::exchange(received_, {}), to);
}

bool request_records::erase_digests(std::string_view digests, outgoing& to) {
  bool has_erased = false;
  std::string key;
  for (; digests.size() >= requests::digest_size; digests.remove_prefix(requests::digest_size)) {
    key.assign(requests::private_key_prefix).append(digests.substr(0, requests::digest_size));
    if (recent_.erase(key)) {
      actor_.stored.mark_changed();
    } else if (!replies_.erase(key, to.writes)) {
      continue;
    }
    has_erased = true;
    actor_.figures.on_reply_erased();
  }
  return has_erased;
}

void request_records::plan_removal(outgoing& to, std::int64_t now, std::int64_t retention) {
  if (actor_.port.is_replicated())
    retention = std::max(retention, forget_timer::replicated_retention.count());
  // The timer is set again for as long as a record is left.
  if (!replies_.empty()) retention = std::max(retention, generated_retention);
  actor_.end.on_forgotten(to.writes, now, std::max(now + retention, senders_.needed_until()));
}

void request_records::complete_batch(atomic_writes& to) {
  if (!std::exchange(are_lines_unsaved_, false)) return;
  expects(!to.states.empty() && to.states.back().now.path == actor_.state.path,
          "the batch has the state that was saved");
  senders_.append_to(to.states.back().now.questions);
  recent_.erase_expired(actor_.node.now());
  recent_.append_to(to.states.back().now.questions);
}

}  // namespace posthorn::handling
