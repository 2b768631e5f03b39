#include "durable/controls/limits/limit_queue.hpp"

#include "base/answer_field.hpp"
#include "base/backoff.hpp"
#include "base/result.hpp"

#include <algorithm>

namespace posthorn::permits {
namespace {

constexpr std::string_view keys_table = "keys", round_table = "round", queue_table = "queue",
                           calls_table = "calls", permits_table = "permits", due_table = "due";
// Each part of `advance` handles at most this many rows.
constexpr std::size_t rows_at_once = 128;

// The strings sort like the numbers.
std::string row_key(std::int64_t number) {
  auto digits = std::to_string(number);
  return digits.insert(0, 1, static_cast<char>('a' + digits.size()));
}

std::string row_key(std::int64_t first, std::int64_t second) { return row_key(first) + row_key(second); }

// A table has no empty key.
std::string stored_name(const std::string& key) { return key.empty() ? std::string(1, '\0') : key; }

boost::json::object row_of_call(const waiting_call& call) {
  return {{"id", call.id},
          {"key", call.key},
          {"address", call.address},
          {"lasting", call.is_lasting},
          {"missed", call.missed_offers}};
}

waiting_call call_in_row(const boost::json::value& row) {
  return {text_at(row, "id"), text_at(row, "key"), text_at(row, "address"), part(row, "lasting").as_bool(),
          integer_at(row, "missed")};
}

bool is_unclaimed(const boost::json::value& record) {
  return integer_at(record, "holder") == 0 && integer_at(record, "until") != 0;
}

}  // namespace

struct limit_queue::key_record {
  std::string name;
  usage use;
  std::int64_t number = 0;
  std::int64_t last_served =
      0;  // Its waiting calls have later positions, so a search passes few erased rows.
  std::int64_t in_round = 0, due = 0;  // 0: it has no such row
};

limit_queue::limit_queue(limit_state& state, limit_host& host, std::int64_t now)
    : state_{state}, host_{host}, now_{now}, rule_{state.rule.value_or(limit_rule{})} {
  state_.total.forget_starts(rule_.total, now_);
}

void limit_queue::set_rule(const std::optional<limit_rule>& rule) {
  state_.rule = rule;
  rule_ = rule.value_or(limit_rule{});
  state_.total.forget_starts(rule_.total, now_);
  state_.revisit_after.emplace();
  if (!rule) state_.last_removed = state_.last_number;
}

// --- keys ---

limit_queue::key_record limit_queue::load_key(const std::string& name) {
  const auto row = host_.get(keys_table, stored_name(name));
  key_record out{name,
                 usage_in(row),
                 row.is_null() ? ++state_.last_number : integer_at(row, "number"),
                 integer_at(row, "last_served"),
                 integer_at(row, "in_round"),
                 integer_at(row, "due")};
  out.use.forget_starts(rule_.per_key, now_);
  return out;
}

void limit_queue::store_key(key_record& key) {
  const auto& use = key.use;
  const bool is_ready = use.waiting != 0 && (!state_.rule || use.may_offer(rule_.per_key));
  if (is_ready && key.in_round == 0) {
    key.in_round = ++state_.last_number;
    host_.put(round_table, row_key(key.in_round), {{"key", key.name}});
  } else if (!is_ready && key.in_round != 0) {
    host_.erase(round_table, row_key(std::exchange(key.in_round, 0)));
  }

  std::int64_t due = 0;
  if (!is_ready && !use.starts.empty())
    due = (use.waiting != 0 ? use.starts.front() : use.starts.back()).last_at + rule_.per_key.period;
  if (due != key.due && key.due != 0) host_.erase(due_table, row_key(key.due, key.number));
  if (due != key.due && due != 0) set_due(due, key.number, {{"key", key.name}});
  key.due = due;

  if (!use.has_calls() && use.starts.empty()) return host_.erase(keys_table, stored_name(key.name));
  auto row = json_of(use);
  row["number"] = key.number;
  row["last_served"] = key.last_served;
  row["in_round"] = key.in_round;
  row["due"] = key.due;
  host_.put(keys_table, stored_name(key.name), row);
}

std::vector<std::pair<std::string, usage>> limit_queue::keys(const std::optional<std::string>& after,
                                                             std::size_t count_max) const {
  std::vector<std::pair<std::string, usage>> out;
  for (const auto& [name, row] : host_.page(keys_table, after ? stored_name(*after) : "", count_max))
    out.emplace_back(name == stored_name("") ? "" : name, usage_in(row));
  return out;
}

// --- calls ---

void limit_queue::wait(const waiting_call& call) {
  const auto known = host_.get(calls_table, call.id);
  if (known.is_null()) return enqueue(call, ++state_.last_number);
  const auto number = integer_at(known, "permit");
  if (number == 0) return;
  const auto record = host_.get(permits_table, row_key(number));
  end_permit(number, record);
  enqueue(call, is_unclaimed(record) ? integer_at(known, "position") : ++state_.last_number);
}

void limit_queue::enqueue(const waiting_call& call, std::int64_t position) {
  auto key = load_key(call.key);
  auto row = row_of_call(call);
  row["position"] = position;
  host_.put(queue_table, row_key(key.number, position), row);
  host_.put(calls_table, call.id, {{"key", call.key}, {"position", position}});
  key.last_served = std::min(key.last_served, position - 1);
  ++key.use.waiting;
  ++state_.total.waiting;
  store_key(key);
}

void limit_queue::leave(const std::string& call_id) {
  const auto known = host_.get(calls_table, call_id);
  if (known.is_null()) return;
  if (const auto number = integer_at(known, "permit"); number != 0)
    return end_permit(number, host_.get(permits_table, row_key(number)));
  auto key = load_key(text_at(known, "key"));
  host_.erase(queue_table, row_key(key.number, integer_at(known, "position")));
  host_.erase(calls_table, call_id);
  --key.use.waiting;
  --state_.total.waiting;
  store_key(key);
}

bool limit_queue::is_waiting(const std::string& call_id) const {
  const auto known = host_.get(calls_table, call_id);
  return !known.is_null() && integer_at(known, "permit") == 0;
}

// --- permits ---

std::vector<limit_host::row> limit_queue::permit_rows(const std::string& after, std::size_t count_max) const {
  return host_.page(permits_table, after, count_max);
}

bool limit_queue::hold(std::int64_t number, std::int64_t holder, std::int64_t lease_min) {
  expects(holder != 0, "a lease has a holder");
  const auto record = host_.get(permits_table, row_key(number));
  if (record.is_null()) return false;
  const bool is_claim = is_unclaimed(record);
  if (is_claim ? !claim(record) : integer_at(record, "holder") != holder) return false;
  const auto until = integer_at(record, "until");
  host_.erase(due_table, row_key(until, number));
  // The holder may miss the reply with a shortened lease.
  put_permit(number, {{"key", text_at(record, "key")}, {"holder", holder}},
             std::max(is_claim ? 0 : until, now_ + std::max(rule_.lease, lease_min)));
  return true;
}

bool limit_queue::claim(const boost::json::value& offered) {
  auto key = load_key(text_at(offered, "key"));
  if (rule_.is_paused || !state_.total.may_start(rule_.total) || !key.use.may_start(rule_.per_key))
    return false;
  host_.erase(calls_table, text_at(offered, "call"));
  --key.use.offered;
  --state_.total.offered;
  count_start(key);
  store_key(key);
  return true;
}

void limit_queue::count_start(key_record& key) {
  key.use.add_start(rule_.per_key, now_);
  state_.total.add_start(rule_.total, now_);
  ++state_.started;
}

void limit_queue::release(std::int64_t number, std::int64_t holder) {
  expects(holder != 0, "a lease has a holder");
  const auto record = host_.get(permits_table, row_key(number));
  if (is_unclaimed(record) || integer_at(record, "holder") == holder) end_permit(number, record);
}

void limit_queue::put_permit(std::int64_t number, boost::json::object record, std::int64_t until) {
  record["number"] = number;
  record["until"] = until;
  host_.put(permits_table, row_key(number), record);
  if (until != 0) set_due(until, number, {{"permit", number}});
}

void limit_queue::end_permit(std::int64_t number, const boost::json::value& record) {
  expects(record.is_object(), "a call or a deadline refers to a stored permit");
  host_.erase(permits_table, row_key(number));
  if (const auto until = integer_at(record, "until"); until != 0)
    host_.erase(due_table, row_key(until, number));
  if (const auto call = text_at(record, "call"); !call.empty()) host_.erase(calls_table, call);
  auto key = load_key(text_at(record, "key"));
  const auto count = is_unclaimed(record) ? &usage::offered : &usage::running;
  --(key.use.*count);
  --(state_.total.*count);
  store_key(key);
}

// --- time and offers ---

void limit_queue::set_due(std::int64_t time, std::int64_t number, const boost::json::object& what) {
  auto row = what;
  row["at"] = time;
  host_.put(due_table, row_key(time, number), row);
  state_.due_min = state_.due_min == 0 ? time : std::min(state_.due_min, time);
}

std::int64_t limit_queue::advance() {
  if (state_.due_min != 0 && state_.due_min <= now_) take_due();
  if (state_.revisit_after) revisit_keys();
  if (state_.dropped_up_to < state_.last_removed) drop_lasting_permits();
  std::size_t served = 0;
  while (served < rows_at_once && serve_next_key()) ++served;
  if (served == rows_at_once || state_.revisit_after || state_.dropped_up_to < state_.last_removed)
    return now_;

  const auto& total = state_.total;
  if (rule_.is_paused || total.waiting == 0 || total.starts.empty() || total.may_offer(rule_.total))
    return state_.due_min;
  const auto recovers_at = total.starts.front().last_at + rule_.total.period;
  return state_.due_min == 0 ? recovers_at : std::min(state_.due_min, recovers_at);
}

void limit_queue::take_due() {
  std::string after;
  for (std::size_t count = 0;; ++count) {
    const auto next = host_.page(due_table, after, 1);
    state_.due_min = next.empty() ? 0 : integer_at(next.front().second, "at");
    if (next.empty() || state_.due_min > now_ || count == rows_at_once) return;
    const auto& row = next.front().second;
    after = next.front().first;
    if (const auto number = integer_at(row, "permit"); number != 0) {
      const auto record = host_.get(permits_table, row_key(number));
      if (!is_unclaimed(record)) ++state_.expired;
      end_permit(number, record);
    } else if (const auto call_id = text_at(row, "id"); !call_id.empty()) {
      host_.erase(due_table, after);
      if (host_.get(calls_table, call_id).is_null()) wait(call_in_row(row));
    } else {
      auto key = load_key(text_at(row, "key"));
      store_key(key);
    }
  }
}

void limit_queue::revisit_keys() {
  const auto rows = host_.page(keys_table, *state_.revisit_after, rows_at_once);
  for (const auto& row : rows) {
    auto key = load_key(row.first);
    store_key(key);
  }
  state_.revisit_after = rows.size() < rows_at_once ? std::nullopt : std::optional{rows.back().first};
}

// Nothing else would end a lasting permit whose worker never replies, or whose call was lost.
void limit_queue::drop_lasting_permits() {
  const auto rows = host_.page(permits_table, row_key(state_.dropped_up_to), rows_at_once);
  for (const auto& [key, record] : rows) {
    const auto number = integer_at(record, "number");
    if (number <= state_.last_removed && integer_at(record, "until") == 0) end_permit(number, record);
  }
  state_.dropped_up_to = rows.size() < rows_at_once
                             ? state_.last_removed
                             : std::min(state_.last_removed, integer_at(rows.back().second, "number"));
}

bool limit_queue::serve_next_key() {
  const auto& total = state_.total;
  if (total.waiting == 0 || rule_.is_paused) return false;
  if (state_.rule && (total.offered >= offers_max || !total.may_offer(rule_.total))) return false;
  const auto next = host_.page(round_table, row_key(state_.last_served), 1);
  if (next.empty()) return false;
  auto key = load_key(text_at(next.front().second, "key"));
  host_.erase(round_table, next.front().first);
  state_.last_served = std::exchange(key.in_round, 0);
  if (!state_.rule || key.use.may_offer(rule_.per_key)) offer_first_call(key);
  store_key(key);
  return true;
}

void limit_queue::offer_first_call(key_record& key) {
  const auto first = host_.page(queue_table, row_key(key.number, key.last_served), 1);
  expects(!first.empty() && first.front().first.starts_with(row_key(key.number)),
          "a key in the round has a waiting call");
  auto call = call_in_row(first.front().second);
  key.last_served = integer_at(first.front().second, "position");
  host_.erase(queue_table, first.front().first);
  host_.erase(calls_table, call.id);
  --key.use.waiting;
  --state_.total.waiting;

  const auto number = ++state_.last_number;
  if (!host_.send_offer(call, state_.rule ? number : 0)) {
    using std::chrono::milliseconds;
    const auto doublings = static_cast<unsigned>(std::min<std::int64_t>(call.missed_offers++, 20));
    const auto delay = backoff_delay(milliseconds{1000}, doublings, milliseconds{600'000});
    return set_due(now_ + delay.count(), number, row_of_call(call));
  }
  if (!state_.rule) return;
  host_.put(calls_table, call.id, {{"position", key.last_served}, {"permit", number}});
  boost::json::object permit{{"key", call.key}, {"call", call.id}};
  if (call.is_lasting) permit["address"] = call.address;
  put_permit(number, std::move(permit), call.is_lasting ? 0 : now_ + offer_lifetime);
  if (call.is_lasting) return count_start(key);
  ++key.use.offered;
  ++state_.total.offered;
}

}  // namespace posthorn::permits
