#include "durable/workers/protocol/turn_recorder.hpp"

#include "durable/workers/protocol/binary_text.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

turn_recorder::turn_recorder(input given, turn_reads& reads)
    : raw_turn{given.turn}, given_{std::move(given)}, reads_{reads} {}

item turn_recorder::finish() {
  if (rejected()) return result_with_reason("rejected", *rejected());
  if (spoilt())
    throw turn_error{
        "an event of the turn was only partly applied: do not catch the exception from turn.record"};
  for (const auto& one : events()) add(with_message({{"do", "event"}}, {one.type, one.body}));
  if (unstashes()) add({{"do", "unstash"}});
  auto& head = result_.head;
  head.reserve(8);
  head.emplace("t", "result");
  head.emplace("verdict", "done");
  if (const auto version = given_.turn.kind.schema_version; version != 0) head.emplace("version", version);
  if (!effects_.empty()) head["effects"] = std::move(effects_);
  // The handler may have undone an event by a direct change, so an equal state counts after events.
  if (const auto& state = new_state();
      state && (!events().empty() || !std::ranges::equal(*state, state_bytes()))) {
    head["state"] = result_.add_body(*state);
    if (!handed_out()) head["byEvents"] = true;
  }
  return std::move(result_);
}

boost::json::object turn_recorder::with_message(boost::json::object effect, const typed_message& m) {
  check_message({}, {}, m);
  effect.reserve(effect.size() + 3);
  effect["type"] = text(m.type);
  effect["body"] = result_.add_body(m.body);
  if (m.format == body_format::capnp) effect["capnp"] = true;
  return effect;
}

boost::json::value turn_recorder::text(std::string_view bytes) { return text_value(result_, bytes); }

std::int64_t turn_recorder::now() const noexcept { return given_.now; }

std::string turn_recorder::idempotency_key() const {
  if (own_key_.empty()) own_key_ = reads_.key();
  return own_key_;
}

void turn_recorder::send_or_reply(std::string_view to, const capnp::StructSchema&, const typed_message& m,
                                  std::string_view correlation) {
  boost::json::object effect(6);
  effect.emplace("do", "sendOrReply");
  effect.emplace("to", text(to));
  if (!correlation.empty()) effect.emplace("correlation", text(correlation));
  add(with_message(std::move(effect), m));
}

void turn_recorder::post_raw(std::string_view to, const typed_message& m, const extras& with,
                             bool must_exist) {
  if (!with.schedule.empty() || with.is_change || with.headers != nullptr || !with.message_id.empty() ||
      with.expiration.count() != 0 || with.is_urgent)
    throw turn_error{"a worker can set only the correlation id and the reply address of a message"};
  check_send_delay(with.delay);
  auto effect = with_message({{"do", "send"},
                              {"to", text(to)},
                              {"correlation", text(with.correlation)},
                              {"replyTo", with.with_reply_to},
                              {"optional", !must_exist}},
                             m);
  if (with.delay.count() != 0) effect["delay"] = with.delay.count();
  add(std::move(effect));
}

void turn_recorder::start_raw(std::string_view activity, const typed_message& m, std::string_view correlation,
                              const call_options& options) {
  if (const auto why = options.problem(); !why.empty()) throw invalid_value{why};
  add(with_message({{"do", "start"},
                    {"to", text(activity)},
                    {"correlation", text(correlation)},
                    {"attempts", options.attempts},
                    {"retryMin", options.retry_min},
                    {"retryMax", options.retry_max},
                    {"timeout", options.timeout},
                    {"heartbeatTimeout", options.heartbeat_timeout},
                    {"limit", text(options.limit)},
                    {"limitKey", text(options.limit_key)}},
                   m));
}

void turn_recorder::publish_raw(std::string_view exchange, std::string_view key, const typed_message& m) {
  add(with_message({{"do", "publish"}, {"exchange", text(exchange)}, {"routingKey", text(key)}}, m));
}

bool turn_recorder::wants_reply() const { return !given_.caller.to.empty(); }

const reply_address& turn_recorder::later_caller() { return given_.caller; }

const reply_address& turn_recorder::defer(bool is_by_send) {
  defers_ = true;
  add({{"do", "defer"}, {"bySend", is_by_send}});
  return given_.caller;
}

void turn_recorder::reply_raw(const reply_address& caller, const typed_message& m, reply_way way) {
  if (way == reply_way::now && caller == this->caller()) return add(with_message({{"do", "replyNow"}}, m));
  if (caller.to.empty()) return;
  add(with_message({{"do", "reply"}, {"caller", caller.text()}, {"bySend", way == reply_way::sent}}, m));
}

void turn_recorder::set_reminder(std::string_view name, const reminder_time& when, const typed_message& m) {
  after_forget_.on_write();
  auto effect = with_message({{"do", "remind"}, {"name", text(name)}}, m);
  if (!when.schedule.empty()) {
    effect["cron"] = when.schedule;
  } else {
    effect[when.date ? "at" : "after"] = when.date.value_or(when.after.count());
    effect["every"] = when.period.count();
  }
  add(std::move(effect));
}

void turn_recorder::erase_reminder(std::string_view name) {
  add({{"do", "cancelReminder"}, {"name", text(name)}});
}

void turn_recorder::set_timer(std::string_view name, std::chrono::milliseconds delay, bool repeats,
                              const typed_message& m) {
  after_forget_.on_write();
  add(with_message({{"do", "timer"}, {"name", text(name)}, {repeats ? "every" : "after", delay.count()}}, m));
}

void turn_recorder::erase_timer(std::string_view name) { add({{"do", "cancelTimer"}, {"name", text(name)}}); }

std::string turn_recorder::ask_prefix() const { return given_.ask_prefix; }

void turn_recorder::send_question(const std::string& id, std::string_view to, const typed_message& question,
                                  std::chrono::milliseconds within, const typed_message* late) {
  auto effect =
      with_message({{"do", "ask"}, {"id", id}, {"to", text(to)}, {"within", within.count()}}, question);
  if (late != nullptr) effect["late"] = with_message({}, *late);
  add(std::move(effect));
}

void turn_recorder::append_output(std::string_view output, std::string_view json) {
  add({{"do", "write"},
       {"output", text(output)},
       {"body", result_.add_body(std::as_bytes(std::span{json}))}});
}

void turn_recorder::on_stash() { add({{"do", "stash"}}); }
void turn_recorder::on_forget() {
  add({{"do", "forget"}});
  after_forget_.on_forget(*this);
}

std::optional<std::vector<std::byte>> turn_recorder::map_get(std::string_view map,
                                                             std::string_view key) const {
  map_key(map, key);
  if (const auto written = maps_.find(map); written != maps_.end()) {
    const auto& own = written->second;
    if (const auto found = own.values.find(key); found != own.values.end()) return found->second;
    if (own.is_cleared) return std::nullopt;
  }
  return reads_.get(map, key);
}

std::vector<raw_turn::map_entry> turn_recorder::map_page(std::string_view map, std::string_view after,
                                                         std::size_t count_max) const {
  after.empty() ? map_prefix(map) : map_key(map, after);
  const auto written = maps_.find(map);
  if (written == maps_.end()) return reads_.page(map, after, count_max);
  const auto& own = written->second.values;
  auto next_own = own.upper_bound(after);
  std::vector<map_entry> out;
  const auto add_own_up_to = [&](const std::string* last) {
    for (; next_own != own.end() && out.size() < count_max && (last == nullptr || next_own->first <= *last);
         ++next_own) {
      if (next_own->second) out.push_back({next_own->first, *next_own->second});
    }
  };
  std::string position{after};
  for (bool has_more = !written->second.is_cleared; has_more && out.size() < count_max;) {
    auto stored = reads_.page(map, position, count_max);
    has_more = stored.size() == count_max;
    if (has_more) position = stored.back().key;
    for (auto& one : stored) {
      add_own_up_to(&one.key);
      if (out.size() < count_max && !own.contains(one.key)) out.push_back(std::move(one));
    }
  }
  add_own_up_to(nullptr);
  return out;
}

void turn_recorder::map_put(std::string_view map, std::string_view key, const typed_message& value) {
  check_map_value(map, value.body);
  map_key(map, key);
  after_forget_.on_write();
  add({{"do", "put"}, {"map", text(map)}, {"key", text(key)}, {"body", result_.add_body(value.body)}});
  maps_[std::string{map}].values[std::string{key}].emplace(value.body.begin(), value.body.end());
}

void turn_recorder::map_erase(std::string_view map, std::string_view key) {
  map_key(map, key);
  add({{"do", "erase"}, {"map", text(map)}, {"key", text(key)}});
  maps_[std::string{map}].values[std::string{key}].reset();
}

void turn_recorder::map_clear(std::string_view map) {
  map_prefix(map);
  add({{"do", "clear"}, {"map", text(map)}});
  maps_[std::string{map}] = {.is_cleared = true};
}

}  // namespace posthorn::workers
