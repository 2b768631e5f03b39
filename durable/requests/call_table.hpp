// The open calls of one entrance, such as HTTP or an SDK's connection. The table takes what happens to each call, and
// says when to repeat it, when to send a receipt, and how it ends. Its owner sends the messages and sets the timers.
//
// A change of leader can lose a request or its reply. So the owner *repeats* the call: it sends the request again, or
// polls for the reply that is recorded under the request's key.
//
// Invariants  1. Each call ends once. Later events for it have no effect.
//             2. A call is not repeated while its publish is unconfirmed.
//             3. A receipt is sent only after the reply and the confirm. Until the confirm, a proxy may send the request
//                again, so the actor has to keep its key.
// Limits      the owner limits the number of calls. The table's memory is proportional to that number.
// Threads     a plain value. Times are in milliseconds, of any one clock.
#pragma once

#include "base/backoff.hpp"
#include "base/result.hpp"
#include "durable/requests/reply_receipts.hpp"
#include "durable/requests/wait_terms.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

enum class call_event : std::uint8_t {
  repeat,   // The owner answers with `on_sent`, `on_repeated` or `postpone`. Otherwise this was the last one.
  explain,  // `explain_at` has come.
  // These end the call.
  completed,
  rejected,
  timed_out,
};

// Returns the id that a correlation id consists of, or 0, which no call has.
[[nodiscard]] inline std::uint64_t call_id_in(std::string_view digits) noexcept {
  std::uint64_t id = 0;
  const auto* const end = digits.data() + digits.size();
  return std::from_chars(digits.data(), end, id).ptr == end ? id : 0;
}

// `Call` is what the owner keeps for each call. If it has `actor` and `key`, it may need a receipt.
template <class Call>
class call_table {
public:
  using call_id = std::uint64_t;
  static constexpr std::int64_t never = wait_terms::never;

  struct entry {
    Call call;
    wait_terms terms;
    std::int64_t repeat_at = never, delay = 0;
    std::int64_t due = never;   // This time is in the heap.
    std::uint64_t publish = 0;  // its number, until it is settled
    bool is_confirmed = false, is_late = false;
    envelope_ptr reply{};
    std::optional<node_number> repeated_to{};  // the leader that got the last repeat
  };
  using entries = std::unordered_map<call_id, entry>;

  // It is empty if there is nothing to do. If the call has ended, the step owns it. Otherwise the table does.
  struct step {
    call_event what{};
    call_id id = 0;
    Call* call = nullptr;
    envelope_ptr reply{};
    typename entries::node_type ended{};

    explicit operator bool() const noexcept { return call != nullptr; }
  };

  [[nodiscard]] const entries& all() const noexcept { return calls_; }
  [[nodiscard]] std::size_t size() const noexcept { return calls_.size(); }
  // Returns null if the call has ended.
  [[nodiscard]] Call* find(call_id id) {
    const auto found = calls_.find(id);
    return found == calls_.end() ? nullptr : &found->second.call;
  }
  [[nodiscard]] reply_receipts& receipts() noexcept { return receipts_; }

  // --- events ---

  Call& start(call_id id, Call call, const wait_terms& terms, std::int64_t now) {
    expects(id != 0, "no call has the id 0");
    const auto [added, is_new] = calls_.emplace(id, entry{std::move(call), terms});
    expects(is_new, "each open call has its own id");
    if (!terms.is_confirm_reported) plan_repeat(added->second, now);
    schedule(*added);
    return added->second.call;
  }

  void set_deadline(call_id id, std::int64_t deadline) {
    change(id, [deadline](entry& one) { one.terms.deadline = deadline; });
  }

  // The request was published with this number.
  void on_sent(call_id id, std::uint64_t number) {
    change(id, [&](entry& one) {
      one.publish = number;
      one.repeat_at = never;
      unconfirmed_.emplace(number, publish{id});
    });
  }

  [[nodiscard]] step on_settled(std::uint64_t number, bool is_rejected, std::int64_t now) {
    const auto sent = unconfirmed_.find(number);
    if (sent == unconfirmed_.end()) return {};
    auto [id, owed] = std::move(sent->second);
    unconfirmed_.erase(sent);
    if (!is_rejected && !owed.keys.empty()) receipts_.add(std::move(owed.actor), std::move(owed.keys), now);
    const auto found = calls_.find(id);
    if (found == calls_.end()) return {};
    auto& one = found->second;
    if (is_rejected && !one.terms.repeats_if_rejected) return end(found, call_event::rejected);
    one.publish = 0;
    one.is_confirmed = !is_rejected;
    if (has_reached_goal(one)) return complete(found, now);
    if (one.terms.goal == call_goal::status) return {call_event::repeat, id, &one.call};
    plan_repeat(one, now, is_rejected ? 0 : one.terms.delay_after_confirm_min);
    schedule(*found);
    return {};
  }

  // The first reply counts.
  [[nodiscard]] step on_reply(call_id id, envelope_ptr reply, std::int64_t now) {
    const auto found = calls_.find(id);
    if (found == calls_.end() || found->second.reply) return {};
    found->second.reply = std::move(reply);
    return has_reached_goal(found->second) ? complete(found, now) : step{};
  }

  // A poll was answered without the reply. So no poll waits in the mailbox, and the delay need not grow further.
  void on_pending(call_id id, std::int64_t now) {
    change(id, [now](entry& one) {
      constexpr std::int64_t pending_delay_max = 30'000;
      one.delay = std::min(one.delay, pending_delay_max);
      if (one.terms.delay_min != 0 && one.publish == 0) one.repeat_at = now + one.delay;
    });
  }

  // Returns false if this leader got the last repeat.
  [[nodiscard]] bool is_new_leader(call_id id, std::optional<node_number> leader) const {
    return calls_.at(id).repeated_to != leader;
  }
  void on_repeated(call_id id, std::int64_t now, std::optional<node_number> leader = std::nullopt) {
    change(id, [&](entry& one) {
      one.repeated_to = leader;
      plan_repeat(one, now);
    });
  }
  // The owner could not send the call, and tries again at this time. The delay does not grow.
  void postpone(call_id id, std::int64_t until) {
    change(id, [until](entry& one) { one.repeat_at = until; });
  }

  // Some replies are known to be lost. Each call is repeated at once, whatever its delay.
  void on_replies_lost(std::int64_t now) {
    for (auto& named : calls_) {
      auto& one = named.second;
      one.delay = one.terms.delay_min;
      one.repeated_to.reset();
      if (one.publish == 0) one.repeat_at = now;
      schedule(named);
    }
  }

  // Ends a call for a reason of the owner's.
  step reject(call_id id) {
    const auto found = calls_.find(id);
    return found == calls_.end() ? step{} : end(found, call_event::rejected);
  }
  template <class Predicate>
  void drop_if(const Predicate& is_unwanted) {
    std::erase_if(calls_, [&](const auto& named) { return is_unwanted(named.second.call); });
  }

  // Drops all calls. Their timers and the receipts remain.
  void clear() { entries{}.swap(calls_); }

  // --- time ---

  // Returns the next step that is due. The owner calls this until the step is empty.
  [[nodiscard]] step next(std::int64_t now) {
    while (next_due() <= now) {
      const auto found = calls_.find(heap_.front().second);
      auto& one = found->second;
      pop();
      one.due = never;
      step out{};
      if (one.terms.deadline <= now) {
        one.terms.deadline = one.terms.explain_at = one.repeat_at = never;
        one.is_late = true;
        if (has_reached_goal(one)) return complete(found, now);
      } else if (one.terms.explain_at <= now) {
        one.terms.explain_at = never;
        out = {call_event::explain, found->first, &one.call};
      } else if (one.repeat_at <= now) {
        one.repeat_at = never;
        out = {call_event::repeat, found->first, &one.call};
      }
      schedule(*found);
      if (out) return out;
    }
    return {};
  }

  // Returns the delay of a timer that the owner has to set, or nullopt if an earlier timer is set. Timers end at
  // multiples of `tick`, so that many calls share one.
  [[nodiscard]] std::optional<std::int64_t> take_timer(std::int64_t now, std::int64_t tick) {
    const auto due = std::min(next_due(), receipts_.next_due().value_or(never));
    if (due == never) return std::nullopt;
    const auto at = (due + tick - 1) / tick * tick;
    if (!timers_.empty() && timers_.back() <= at) return std::nullopt;
    timers_.push_back(at);
    return std::max<std::int64_t>(at - now, 1);
  }
  // The owner calls this once for each timer that ends, and then `take_timer`.
  void on_timer() {
    expects(!timers_.empty(), "each timer was set");
    timers_.pop_back();
  }

private:
  struct publish {
    call_id id = 0;
    reply_receipts::receipt owed{};  // if the reply has come first
  };

  [[nodiscard]] static bool has_reached_goal(const entry& one) noexcept {
    const bool has_waited = one.reply || one.is_late || one.terms.goal == call_goal::confirm;
    return has_waited && (one.is_confirmed || one.terms.goal == call_goal::reply);
  }

  step complete(typename entries::iterator found, std::int64_t now) {
    auto& one = found->second;
    if constexpr (requires { one.call.key; }) {
      if (one.terms.needs_receipt && one.reply) {
        if (one.is_confirmed) {
          receipts_.add(std::move(one.call.actor), std::move(one.call.key), now);
        } else if (const auto sent = unconfirmed_.find(one.publish); sent != unconfirmed_.end()) {
          sent->second.owed = {std::move(one.call.actor), std::move(one.call.key)};
        }
      }
    }
    return end(found, one.is_late && !one.reply ? call_event::timed_out : call_event::completed);
  }

  step end(typename entries::iterator found, call_event how) {
    step out{how, found->first, nullptr, std::move(found->second.reply), calls_.extract(found)};
    out.call = &out.ended.mapped().call;
    return out;
  }

  template <class Change>
  void change(call_id id, const Change& apply) {
    const auto found = calls_.find(id);
    if (found == calls_.end()) return;
    apply(found->second);
    schedule(*found);
  }

  void plan_repeat(entry& one, std::int64_t now, std::int64_t at_least = 0) const {
    if (one.terms.delay_min == 0) return;
    one.delay = std::max(at_least, next_backoff(one.delay, one.terms.delay_min, one.terms.delay_max));
    one.repeat_at = now + one.delay + std::ssize(calls_) / one.terms.calls_per_millisecond;
  }

  // A time that is too early stays in the heap, and `next` replaces it. So most changes do not touch the heap.
  void schedule(typename entries::value_type& named) {
    constexpr std::size_t slack = 64;
    auto& one = named.second;
    const auto due = std::min({one.terms.deadline, one.terms.explain_at, one.repeat_at});
    if (due >= one.due) return;
    one.due = due;
    if (heap_.size() > 2 * calls_.size() + slack) {
      std::erase_if(heap_, [this](const auto& timed) { return is_outdated(timed); });
      std::sort(heap_.begin(), heap_.end());
      heap_.erase(std::unique(heap_.begin(), heap_.end()), heap_.end());
    }
    heap_.emplace_back(due, named.first);
    std::push_heap(heap_.begin(), heap_.end(), std::greater{});
  }

  [[nodiscard]] bool is_outdated(const std::pair<std::int64_t, call_id>& timed) const {
    const auto found = calls_.find(timed.second);
    return found == calls_.end() || found->second.due != timed.first;
  }

  [[nodiscard]] std::int64_t next_due() {
    while (!heap_.empty() && is_outdated(heap_.front())) pop();
    return heap_.empty() ? never : heap_.front().first;
  }

  void pop() {
    std::pop_heap(heap_.begin(), heap_.end(), std::greater{});
    heap_.pop_back();
  }

  entries calls_;
  boost::unordered_flat_map<std::uint64_t, publish> unconfirmed_;  // by number
  // The earliest time is in front, so a sorted vector is a heap too. It also contains outdated times.
  std::vector<std::pair<std::int64_t, call_id>> heap_;
  std::vector<std::int64_t> timers_;  // that are set; the earliest is the last
  reply_receipts receipts_;
};

}  // namespace posthorn
