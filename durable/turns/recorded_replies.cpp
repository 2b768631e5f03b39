#include "durable/turns/recorded_replies.hpp"

#include "base/type_trailer.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn {

namespace {

// A record is under 'r' and its key. An empty entry under 'e', its expiry and its key orders the records by time.
// That entry moves to 'x' when the record is emptied.
constexpr char record_tag = 'r', expiry_tag = 'e', emptied_expiry_tag = 'x';
constexpr std::size_t expiry_prefix_size = 1 + sizeof(std::uint64_t), expired_at_once_max = 1000;
// The timer is late by this much, so that one turn erases many records.
constexpr std::int64_t expiry_slack = 60'000;

std::string expiry_key(const recorded_reply& record, std::string_view key) {
  std::string out{record.is_emptied ? emptied_expiry_tag : expiry_tag};
  big_endian::append(out, static_cast<std::uint64_t>(record.expires_at));
  return out.append(key);
}

std::int64_t expiry_in(const actor_entry& entry) {
  expects(entry.key.size() > expiry_prefix_size, "an expiry entry has a time and a key");
  return static_cast<std::int64_t>(
      big_endian::load<std::uint64_t>(reinterpret_cast<const std::byte*>(entry.key.data() + 1)));
}

std::string_view chars_of(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::uint64_t hash_of_request(const envelope& request, std::string_view body) {
  const auto type = text_property(request.properties(), property::type).value_or("");
  return (lasting_hash(type) * 31 + lasting_hash(body)) | 1U;
}

// A record from before encryption was enabled stays under its clear key.
std::string stored_reply_key(const actor_entries& entries, std::string_view key) {
  auto hash = entries.hashed_key(key);
  if (!hash || entries.get(record_tag + std::string{key})) return std::string{key};
  return entries.writes_hashes() || entries.get(record_tag + *hash) ? std::move(*hash) : std::string{key};
}

}  // namespace

recorded_reply recorded_reply::of(const recent_replies::reply& line) {
  if (line.type != recent_replies::deferred_type) return {line.request, line.type, line.body};
  recorded_reply out{line.request};
  out.ttl = requests::generated_key_retention.count();
  if (auto caller = reply_address::parse(line.body)) out.waiting.push_back(std::move(*caller));
  return out;
}

std::uint64_t recorded_reply::hash_of(const envelope& request) {
  return hash_of_request(request, chars_of(request.body()));
}

// The first request may have come over HTTP or from an older SDK, and so without a type trailer.
bool recorded_reply::conflicts_with(const envelope& next) const {
  return request != 0 && request != hash_of(next) &&
         request != hash_of_request(next, without_type_trailer(chars_of(next.body())));
}

void recorded_reply::set_reply(const envelope& reply) {
  type = text_property(reply.properties(), property::type).value_or(requests::done_type);
  body = chars_of(reply.body());
  is_json = body_format_of(reply) == body_format::json;
  waiting.clear();
}

void recorded_reply::add_waiting(reply_address caller) {
  std::erase(waiting, caller);
  if (waiting.size() == waiting_max) waiting.erase(waiting.begin());
  waiting.push_back(std::move(caller));
}

std::optional<recorded_reply> recorded_replies::find(std::string_view key) const {
  if (const auto* const own = recent_ != nullptr ? recent_->find(key) : nullptr)
    return recorded_reply::of(*own);
  if (empty()) return std::nullopt;
  const auto stored = entries_.get(record_tag + stored_reply_key(entries_, key));
  if (!stored) return std::nullopt;
  const auto fields = decode_table(*stored);
  expects(fields.has_value(), "a recorded reply is a field table");
  recorded_reply out;
  for (const auto& [name, value] : *fields) {
    const auto text = as_string(value).value_or("");
    if (name == "request") out.request = static_cast<std::uint64_t>(as_integer(value).value_or(0));
    if (name == "expires") out.expires_at = as_integer(value).value_or(0);
    if (name == "ttl") out.ttl = as_integer(value).value_or(0);
    if (name == "type") out.type = text;
    if (name == "body") out.body = text;
    if (name == "json") out.is_json = as_bool(value).value_or(true);
    if (name == "emptied") out.is_emptied = true;
    if (const auto* const callers = as_array(value)) {
      for (const auto& one : *callers) {
        if (auto caller = reply_address::parse(as_string(one).value_or("")))
          out.waiting.push_back(std::move(*caller));
      }
    }
  }
  return out;
}

void recorded_replies::put(std::string_view key, recorded_reply record, atomic_writes& to, std::int64_t now,
                           std::int64_t retention) {
  const auto first = first_expiry();
  const auto stored_key = stored_reply_key(entries_, key);
  const bool was_recorded = record.expires_at != 0;
  if (was_recorded) entries_.set(expiry_key(record, stored_key), std::nullopt);
  record.is_emptied = false;
  record.expires_at =
      now + (record.type.empty() ? std::max<std::int64_t>(pending_retention.count(), retention) : retention);
  if (!record.type.empty()) record.ttl = 0;
  const auto expires_at = record.expires_at;
  store(stored_key, std::move(record));
  entries_.commit_turn(to);
  may_first_be_early_ = may_first_be_early_ || was_recorded;
  if (!first || expires_at < *first) knows_first_ = false;
  if (!first || expires_at < *first) set_timer(to, now);
}

void recorded_replies::store(const std::string& stored_key, recorded_reply record) {
  entries_.set(expiry_key(record, stored_key), actor_entries::value{});
  field_array waiting;
  for (const auto& one : record.waiting) waiting.push_back(field_value::of_string(one.text()));
  field_table fields{{"request", field_value::of_long(static_cast<std::int64_t>(record.request))},
                     {"expires", field_value::of_long(record.expires_at)},
                     {"type", field_value::of_string(std::move(record.type))},
                     {"body", field_value::of_string(std::move(record.body))},
                     {"json", field_value::of_bool(record.is_json)},
                     {"waiting", field_value::of_array(std::move(waiting))}};
  if (record.is_emptied) fields.add("emptied", field_value::of_bool(true));
  if (record.ttl != 0) fields.add("ttl", field_value::of_long(record.ttl));
  std::string encoded;
  encode_table(fields, encoded);
  const auto table = std::as_bytes(std::span{encoded}).subspan(4);  // without its length
  entries_.set(record_tag + stored_key, actor_entries::value{table.begin(), table.end()});
}

bool recorded_replies::erase(std::string_view key, atomic_writes& to) {
  const auto record = find(key);
  if (!record || record->expires_at == 0) return false;
  const auto stored_key = stored_reply_key(entries_, key);
  entries_.set(record_tag + stored_key, std::nullopt);
  entries_.set(expiry_key(*record, stored_key), std::nullopt);
  entries_.commit_turn(to);
  if (std::exchange(may_first_be_early_, false) || record->expires_at == first_expiry()) knows_first_ = false;
  if (!empty()) return true;
  auto& last = to.timers.emplace_back();
  last.timer.path = path_;
  last.timer.name = timer_name;
  last.cancel = true;
  return true;
}

void recorded_replies::erase_expired(atomic_writes& to, std::int64_t now) {
  for (const char tag : {expiry_tag, emptied_expiry_tag}) {
    for (auto& one : entries_.page({tag}, {}, expired_at_once_max)) {
      if (expiry_in(one) > now) break;
      entries_.set(record_tag + one.key.substr(expiry_prefix_size), std::nullopt);
      entries_.set(std::move(one.key), std::nullopt);
    }
  }
  knows_first_ = false;
  entries_.commit_turn(to);
  set_timer(to, now);
}

std::vector<recorded_reply> recorded_replies::redact(std::string& position, atomic_writes& to,
                                                     std::int64_t now) {
  const auto body = '"' + std::string{redacted_reason} + '"';
  const auto page = entries_.page({expiry_tag}, position, expired_at_once_max);
  position = page.size() < expired_at_once_max ? "" : page.back().key + '\0';
  std::vector<recorded_reply> out;
  for (const auto& one : page) {
    const auto key = one.key.substr(expiry_prefix_size);
    auto record = find(key);
    // Such a record has the numbers of a sender, or no content at all.
    if (!record || (record->request == 0 && (record->type == requests::done_type || record->body == body)))
      continue;
    // The hash of the request would let a reader of the disk test guesses of its body.
    put(key, {.type = std::string{error_reply_type}, .body = body, .expires_at = record->expires_at}, to, now,
        std::max<std::int64_t>(record->expires_at - now, 1));
    record->body = std::string{};
    out.push_back(std::move(*record));
  }
  return out;
}

bool recorded_replies::erase_contents(std::int64_t until, atomic_writes& to) {
  if (empty()) return false;
  const auto page = entries_.page({expiry_tag}, {}, expired_at_once_max);
  bool has_emptied = false;
  for (const auto& one : page) {
    if (expiry_in(one) > until) break;
    const auto stored_key = one.key.substr(expiry_prefix_size);
    auto record = find(stored_key);
    // A line of the state may have the same key, and has no expiry time here.
    if (!record || record->type.empty() || record->expires_at == 0) continue;
    // These have no content. The first type may have the numbers of a sender.
    if (record->type != requests::done_type && record->body != "null") {
      record->type = error_reply_type;
      record->body = '"' + std::string{forgotten_reason} + '"';
      record->is_json = true;
    }
    record->request = 0;  // The hash would let a reader of the disk test guesses of the request's body.
    record->is_emptied = has_emptied = true;
    entries_.set(one.key, std::nullopt);
    store(stored_key, std::move(*record));
  }
  entries_.commit_turn(to);
  return has_emptied && page.size() == expired_at_once_max && expiry_in(page.back()) <= until;
}

// Entries can only be read forwards, so the time is found bit by bit.
std::int64_t recorded_replies::last_expiry() const {
  constexpr std::int64_t highest_bit = std::int64_t{1} << 46;  // over 2,000 years
  recorded_reply probe;
  for (auto bit = highest_bit; bit != 0; bit /= 2) {
    probe.expires_at += bit;
    if (entries_.page({expiry_tag}, expiry_key(probe, ""), 1).empty()) probe.expires_at -= bit;
  }
  return probe.expires_at;
}

void recorded_replies::set_timer(atomic_writes& to, std::int64_t now) const {
  const auto first = first_expiry();
  if (!first) return;
  to.timers.push_back(
      {{path_, std::string{timer_name}, *first <= now ? now : *first + expiry_slack, 0,
        order_text{order_text::verb::expire_keys}.as_message(actor_directory::name_of(path_))}});
}

std::optional<std::int64_t> recorded_replies::first_expiry() const {
  if (std::exchange(knows_first_, true)) return first_;
  first_.reset();
  for (const char tag : {expiry_tag, emptied_expiry_tag}) {
    for (const auto& one : entries_.page({tag}, {}, 1))
      first_ = std::min(first_.value_or(INT64_MAX), expiry_in(one));
  }
  return first_;
}

bool is_known_conflict(node_context& node, const envelope& message) {
  const auto key = requests::options::of(message.properties()).key;
  if (key.empty() || !message.exchange().empty() || !node.durable->knows(message.routing_key())) return false;
  const auto path = actor_directory::path_of(message.routing_key());
  actor_entries entries{node, path};
  const auto record = recorded_replies{entries, path}.find(key);
  return record && record->expires_at > node.now() && record->conflicts_with(message);
}

}  // namespace posthorn
