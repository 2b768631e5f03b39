// The queue of an activity stores three things beside its mailbox: cancellations, the progress of calls, and the calls that have a limit.
//
// A call that has to wait for a permit leaves the mailbox, so that it delays no other. The offer of its permit then
// stands for it there: it is retried, acknowledged and dead-lettered in the call's place.
//
// Threads   the actor's. Changes are part of the current turn.
#pragma once

#include "mailbox/queue/delivery.hpp"

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class actor_entries;

// Returns a short name for a call or its cancellation, made from the sender and the correlation id.
[[nodiscard]] std::string name_of_call(const envelope& message);
[[nodiscard]] std::string name_of_call(std::string_view caller, std::string_view correlation);

struct limited_call {
  std::string ticket{};  // the correlation id of its offers; it starts with `name_of_call`
  delivery request{};
  std::string idempotency_key{};
};

class stored_calls {
public:
  explicit stored_calls(actor_entries& entries) : entries_{entries} {}

  // Throws `permanent_failure` if the request is too large.
  void put(const limited_call& call);
  [[nodiscard]] std::optional<limited_call> find(std::string_view ticket) const;
  // Returns the first call that has this `name_of_call`.
  [[nodiscard]] std::optional<limited_call> find_named(const std::string& name) const;
  [[nodiscard]] std::optional<limited_call> first_after(std::string_view ticket) const;

  [[nodiscard]] std::string progress_of(const std::string& idempotency_key) const;
  void set_progress(const std::string& idempotency_key, std::string_view progress);

  // Erases a call that has ended, with its progress. The ticket may be empty. Returns false if nothing was stored.
  bool erase(const std::string& ticket, const std::string& idempotency_key);
  // Erases all cancellations, and the progress of calls that an operator has removed. Call it when the mailbox has no call.
  bool erase_unused();

  // A cancellation counts from its arrival until its turn.
  void on_cancel_seen(const envelope& order) { cancelled_.insert(name_of_call(order)); }
  void on_cancel_taken(const envelope& order) { cancelled_.erase(name_of_call(order)); }
  // Keeps the cancellation beyond its turn. `oldest` is the first message of the mailbox.
  void record_cancellation(const delivery& order, sequence oldest);
  [[nodiscard]] bool is_cancelled(const envelope& request) const;

private:
  [[nodiscard]] bool has_progress() const;
  [[nodiscard]] bool has_cancellations() const;

  actor_entries& entries_;
  mutable std::optional<bool> has_progress_, has_cancellations_;  // nullopt until the store was read
  std::set<std::string> cancelled_;
  std::size_t recorded_count_ = 0;
};

}  // namespace posthorn
