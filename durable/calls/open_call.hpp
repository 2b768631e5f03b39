// A call in the memory of its actor. This class passes the reports of a carrier to the `call`, and holds its leased permits.
//
// A decision that needs a turn stays `pending` until the owner has applied it, because that turn may fail or run again.
//
// Ownership   the carrier outlives it.
// Threads     the actor's.
#pragma once

#include "durable/calls/attempt.hpp"
#include "durable/controls/limits/permits.hpp"

#include <functional>
#include <vector>

namespace posthorn::calls {

// The limit whose permits a call needs, if that is defined.
struct limit_use {
  // `function` names the activity or the step, and `of_kind` the activity or the workflow.
  limit_use(const call_options& options, const std::string& function, std::string of_kind)
      : name{options.limit_or(function)}, kind{std::move(of_kind)}, is_named{!options.limit.empty()} {}

  [[nodiscard]] bool applies(const node_context& node) const;
  // Returns true if the call can also wait at that limit.
  [[nodiscard]] bool is_in_force(const node_context& node) const;

  std::string name, kind;
  bool is_named;
};

// A carrier in workers gets these with an attempt.
struct attempt_terms {
  const policy& rules;
  const record& so_far;
  const std::vector<std::uint64_t>& lost;  // the ids of the last attempts that were lost
  // Unless it is null, the attempt starts only while this returns true. Any thread may call it.
  std::function<bool()> may_start{};
};

class open_call {
public:
  open_call(node_context& node, carrier& by, const record& earlier) : state{earlier}, node_{node}, by_{by} {}
  ~open_call() { abandon(); }
  open_call(const open_call&) = delete;
  open_call& operator=(const open_call&) = delete;

  // Claims the permit for the next attempt, unless it has one, or has claimed this offer before.
  void claim(const permits::offer& offered, std::function<void()> on_change);
  // Returns false if it has none.
  bool release_unused_permit() { return std::exchange(permit_, nullptr) != nullptr; }
  // Takes the reports of the carrier, and stops an attempt that has lost its permit.
  void update();
  // Returns true if `decide` would ask the `call` whether to start an attempt.
  [[nodiscard]] bool is_due() const noexcept {
    return state.is_idle() && pending_.what <= decision::type::repeat;
  }
  // After `start`, the owner has to call `begin`. The reason of a start is that of the loss before it, if any.
  const decision& decide(const limit_use& limit);
  [[nodiscard]] attempt_terms begin(std::shared_ptr<attempt> next, limit_use limit);
  [[nodiscard]] const decision& pending() const noexcept { return pending_; }
  void on_applied() { pending_ = {}; }
  // Returns true if it has no permit, and nothing has happened that its owner has not stored, except a start.
  [[nodiscard]] bool is_all_stored() const noexcept;
  // The turn could not store the result.
  void on_unstorable(std::string reason);

  // Takes back an attempt that has not begun. Returns false if one is running.
  bool withdraw();
  // Never returns `stop`.
  decision cancel();
  // Gives up all attempts. Those that may be running keep their permits until they were asked to stop.
  void abandon();

  call state;

private:
  void stop_current();
  void take_end(const attempt_end& how);
  void return_permit(attempt& ended) const;

  node_context& node_;
  carrier& by_;
  decision pending_;
  std::shared_ptr<attempt> current_;
  std::vector<std::shared_ptr<attempt>> overdue_;
  std::vector<std::uint64_t> lost_;
  std::shared_ptr<permits::permit> permit_;  // for the next attempt
  std::uint64_t claimed_offer_ = 0;
};

}  // namespace posthorn::calls
