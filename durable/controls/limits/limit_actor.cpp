#include "durable/controls/limits/limit_actor.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/limit_queue.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/turns/wait_checks.hpp"

namespace posthorn::permits {
namespace {

class limit_maps final : public limit_host {
public:
  explicit limit_maps(raw_turn& turn) : turn_{turn} {}

  // A correlation id may have any bytes, which JSON cannot store.
  static std::string address_of(const reply_address& caller, const std::string& limit) {
    return percent_encode(caller.to) + ' ' + percent_encode(caller.correlation) + ' ' + limit;
  }

  static open_wait call_at(const std::string& address) {
    const auto space = address.find(' '), last_space = address.rfind(' ');
    return {percent_decode(address.substr(0, space)).value(),
            percent_decode(address.substr(space + 1, last_space - space - 1)).value()};
  }

  [[nodiscard]] boost::json::value get(std::string_view table, const std::string& key) const override {
    const auto found = turn_.map_get(table, key);
    if (!found) return nullptr;
    return control::object_in(*found);
  }
  [[nodiscard]] std::vector<row> page(std::string_view table, const std::string& after,
                                      std::size_t count_max) const override {
    std::vector<row> out;
    for (const auto& one : turn_.map_page(table, after, count_max))
      out.emplace_back(one.key, control::object_in(one.value));
    return out;
  }
  void put(std::string_view table, const std::string& key, const boost::json::object& value) override {
    turn_.map_put(table, key, control::json_message("", json_text(value)));
  }
  void erase(std::string_view table, const std::string& key) override { turn_.map_erase(table, key); }

  // One call whose kind is missing must not fail the turn, because that would stop all others.
  bool send_offer(const waiting_call& call, std::int64_t number) override {
    const auto [actor, correlation, since] = call_at(call.address);
    const auto port = turn_.context().node.durable->find(actor);
    if (!port) return false;
    const auto message = control::envelope_of(
        {actor,
         std::string{offer_type},
         {{"limit", call.address.substr(call.address.rfind(' ') + 1)}, {"number", number}}},
        {}, correlation);
    try {
      turn_.send_to({&port, 1}, message);
      return true;
    } catch (const turn_error&) {
      return false;
    }
  }

private:
  raw_turn& turn_;
};

// Stored times must mean the same to the next leader.
std::int64_t time_of_limits(const node_context& node) {
  return node.others == nullptr ? node.now() : node.clock.cluster_time();
}

class limit_turn {
public:
  explicit limit_turn(raw_turn& turn) : turn_{turn}, stored_(control::object_in(turn.state_bytes())) {}

  void on_definition(const builtin_definition* next) {
    queue_.set_rule(next == nullptr ? std::nullopt : std::optional{rule_in(next->value)});
    finish();
  }

  void on_wait(const boost::json::value& body) {
    // JSON has made a key longer if that is not UTF-8.
    const std::string key{cut_between_characters(text_at(body, "key"), actor_entry::key_size_max)};
    queue_.wait({call_id(), key, limit_maps::address_of(turn_.caller(), text_at(body, "limit")),
                 part(body, "lasting") == true});
    finish();
  }

  void on_leave(const boost::json::value&) {
    queue_.leave(call_id());
    finish();
  }

  void on_renew(const boost::json::value& body) {
    for (const auto& one : items_at(body, "release"))
      queue_.release(integer_at(one, "number"), integer_at(one, "holder"));
    constexpr std::int64_t extended_lease_max = 100'000;
    const auto lease = std::max(state_.rule.value_or(limit_rule{}).lease,
                                std::min(integer_at(body, "lease_min"), extended_lease_max));
    boost::json::object reply{{"lease", lease}};
    auto& held = reply["held"].emplace_array();
    constexpr std::int64_t stop_time_max = 86'400'000;
    for (const auto& one : items_at(body, "hold")) {
      const auto stop_time = std::clamp<std::int64_t>(integer_at(one, "stop_time"), 0, stop_time_max);
      held.emplace_back(queue_.hold(integer_at(one, "number"), integer_at(one, "holder"), lease + stop_time));
    }
    control::reply_with_json(turn_, reply);
    finish();
  }

  void on_reminder(const boost::json::value&) {
    reminder_at_ = 0;
    finish();
  }

  void on_status(const boost::json::value& body) {
    auto reply = counts_of(state_.total);
    reply["started"] = state_.started;
    reply["expired"] = state_.expired;
    if (const auto count = static_cast<std::size_t>(number_at(body, "count")); count != 0) {
      auto page = queue_.keys(
          part(body, "after").is_string() ? std::optional{text_at(body, "after")} : std::nullopt, count + 1);
      reply["next"] = nullptr;
      if (page.size() > count) {
        page.pop_back();
        reply["next"] = page.back().first;
      }
      auto& keys = reply["keys"].emplace_array();
      for (const auto& [key, use] : page) keys.emplace_back(counts_of(use)).get_object()["key"] = key;
    }
    control::reply_with_json(turn_, reply);
  }

  [[nodiscard]] bool is_waiting(const open_wait& call) const { return queue_.is_waiting(id_of(call)); }

  // A lasting permit does not expire, so a lost `leave` would block its place for ever.
  std::string probe_holders(const std::string& after) {
    const auto rows = queue_.permit_rows(after, wait_checker::page_size);
    for (const auto& row : rows) {
      if (const auto address = text_at(row.second, "address"); !address.empty())
        wait_checks::probe(turn_, limit_maps::call_at(address));
    }
    return rows.size() < wait_checker::page_size ? "" : rows.back().first;
  }

  void on_holder_lost(const open_wait& call) {
    queue_.leave(id_of(call));
    finish();
  }

private:
  static boost::json::object counts_of(const usage& use) {
    return {{"running", use.running}, {"waiting", use.waiting + use.offered}};
  }

  static std::string id_of(const open_wait& call) {
    constexpr std::size_t id_size = 32;
    return requests::scoped_digest(call.peer, call.correlation).substr(0, id_size);
  }

  [[nodiscard]] std::string call_id() const {
    const auto caller = turn_.caller();
    return id_of({caller.to, caller.correlation});
  }

  void finish() {
    // A call can arrive before the definition. If the actor sent it back, it would return at once.
    constexpr std::int64_t definition_delay = 1000;
    const bool awaits_rule = !state_.rule && is_limited(turn_.context().node, turn_.id());
    const auto due = awaits_rule ? now_ + definition_delay : queue_.advance();
    if (due == 0 && !state_.rule && !turn_.exists()) return turn_.forget();
    if (due != 0 && (reminder_at_ == 0 || due < reminder_at_)) {
      reminder_at_ = due;
      turn_.remind_step("due", std::chrono::milliseconds{due - now_}, {});
    }
    auto next = json_of(state_);
    next["reminder_at"] = reminder_at_;
    control::set_json_state(turn_, next);
  }

  raw_turn& turn_;
  const boost::json::value stored_;
  const std::int64_t now_ = time_of_limits(turn_.context().node);
  std::int64_t reminder_at_ = integer_at(stored_, "reminder_at");
  limit_state state_ = state_in(stored_);
  limit_maps maps_{turn_};
  limit_queue queue_{state_, maps_, now_};
};

class limit_waits final : public wait_checker {
public:
  std::string start(raw_turn& turn, bool is_torn, const std::string& after) const override {
    return is_torn ? limit_turn{turn}.probe_holders(after) : "";
  }
  [[nodiscard]] request_state find(raw_turn& turn, const open_wait& wait) const override {
    return limit_turn{turn}.is_waiting(wait) ? request_state::present : request_state::absent;
  }
  void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const override {
    if (state != request_state::present) limit_turn{turn}.on_holder_lost(wait);
  }
};

}  // namespace

void add_limit_handlers(actor_kind& kind) {
  kind.waits = std::make_shared<limit_waits>();
  const auto add = [&kind](std::string_view type, void (limit_turn::*take)(const boost::json::value&)) {
    kind.handlers[std::string{type}] = [take](raw_turn& turn, std::span<const std::byte> body, body_format) {
      (limit_turn{turn}.*take)(control::object_in(body));
    };
  };
  add(wait_type, &limit_turn::on_wait);
  add(leave_type, &limit_turn::on_leave);
  add(renew_type, &limit_turn::on_renew);
  add(requests::due_type, &limit_turn::on_reminder);
  add(status_type, &limit_turn::on_status);
  kind.queries.emplace(status_type);
  // Renewals overtake a burst of new calls. A `leave` must not overtake its `wait`.
  kind.rules.priority_max = requests::urgent_priority;
  kind.is_strictly_ordered = true;
}

void apply_limit_definition(raw_turn& turn, const builtin_definition* next) {
  limit_turn{turn}.on_definition(next);
}

}  // namespace posthorn::permits
