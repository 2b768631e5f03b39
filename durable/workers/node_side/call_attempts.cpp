#include "durable/workers/node_side/call_attempts.hpp"

#include "base/time_span.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/node_side/actor_items.hpp"
#include "durable/workers/node_side/call_items.hpp"
#include "durable/workers/node_side/call_losses.hpp"

#include <algorithm>
#include <atomic>
#include <utility>

namespace posthorn::workers {

namespace {

// The router starts a task on any thread, while the actor may withdraw it. The first of the two wins.
class task_start {
public:
  [[nodiscard]] bool begin(std::int64_t now) noexcept { return decide(now); }
  [[nodiscard]] bool prevent() noexcept { return decide(prevented); }
  // Returns nullopt if the task has not started.
  [[nodiscard]] std::optional<std::int64_t> time() const noexcept {
    const auto at = at_.load();
    return at > prevented ? std::optional{at} : std::nullopt;
  }

private:
  static constexpr std::int64_t open = INT64_MIN, prevented = INT64_MIN + 1;

  bool decide(std::int64_t how) noexcept {
    auto expected = open;
    return at_.compare_exchange_strong(expected, how);
  }

  std::atomic<std::int64_t> at_{open};
};

class call_attempts final : public remote_calls {
public:
  explicit call_attempts(const remote_context& context) : channel_{context} {}
  ~call_attempts() override { abandon_permits(); }
  call_attempts(const call_attempts&) = delete;
  call_attempts& operator=(const call_attempts&) = delete;

  void start(running_call& call, std::uint64_t kinds_version) override {
    if (is_closed_) return;
    attempt next{call.shared_from_this(), channel_.actor.kind, name_of_call(*call.request.message),
                 call.permit};
    if (const auto why = why_too_large(*call.request.message); !why.empty())
      return end(next, std::make_exception_ptr(permanent_failure{why}));
    if (call.deadline != 0) {
      const auto left = std::max<std::int64_t>(call.deadline, 0) - node_.clock.date();
      if (left <= 0) return fail(next, "the deadline has passed");
      next.deadline = node_.now() + std::min<std::int64_t>(left, time_span::longest.count());
    }
    if (const auto kept = setbacks_.extract(call.idempotency_key)) next.so_far = kept.mapped();
    auto task = call_task_of(channel_, call);
    task.head["trial"] = next.so_far.losses.trial();
    call.grant = channel_.submit(spec_of(next, kinds_version), std::move(task));
    check_at_ = std::min({check_at_, next.deadline, overdue_at(next)});
    attempts_.emplace(call.grant, std::move(next));
  }

  void poll() override {
    for (const auto& event : channel_.take_events()) on_event(event);
    if (check_at_ <= node_.now() || is_listed_) check_times();
  }

  bool abandon(running_call& call) override {
    if (!attempts_.contains(call.grant)) return false;
    stop(call.grant, "the call was cancelled");
    return true;
  }

  bool withdraw(running_call& call) override {
    const auto grant = call.grant;
    const auto found = attempts_.find(grant);
    if (found == attempts_.end() || !found->second.started->prevent()) return false;
    decide_again(found->second);
    finish(grant);
    return true;
  }

  [[nodiscard]] bool is_running(const std::string& call) const override {
    const auto lost = unsure_until_.find(call);
    return (lost != unsure_until_.end() && lost->second > node_.now()) ||
           std::ranges::any_of(attempts_, [&call](const auto& one) { return one.second.name == call; });
  }

  [[nodiscard]] std::optional<std::int64_t> next_due() const override {
    return at_rest() || check_at_ == never ? std::nullopt : std::optional{check_at_};
  }

  [[nodiscard]] bool at_rest() const override {
    return attempts_.empty() && unsure_until_.empty() && setbacks_.empty();
  }

  void close() override {
    is_closed_ = true;
    abandon_permits();
    attempts_.clear();
    channel_.close();
    list_overdue(nullptr);
  }

private:
  static constexpr std::int64_t never = INT64_MAX;
  // The losses of a call are kept this long while it waits for a permit.
  static constexpr std::int64_t setback_retention = 3'600'000;
  // A worker may end a task without a result, as when it drains. This many such tasks fail the attempt.
  static constexpr unsigned empty_calls_max = 10;

  struct setbacks {
    call_losses losses{};
    unsigned empty_tasks = 0;
    std::int64_t kept_until = 0;
  };
  struct attempt {
    std::shared_ptr<running_call> call;  // null when the queue no longer waits for this attempt
    std::shared_ptr<const actor_kind> kind;
    std::string name;
    std::shared_ptr<permits::permit> permit;
    std::shared_ptr<task_start> started = std::make_shared<task_start>();
    std::int64_t deadline = never, heartbeat_at = 0;
    setbacks so_far{};
  };

  [[nodiscard]] task_spec spec_of(const attempt& next, std::uint64_t kinds_version) const {
    auto spec = channel_.new_spec(lane::steps);
    spec.isolated = next.so_far.losses.isolated();
    spec.timeout = std::chrono::milliseconds{timeout_of(*next.kind, *next.call)};
    spec.lead = channel_.actor.port.lead;
    // A limit that is set later also holds for the tasks that wait for a worker.
    const auto& limit = next.call->options.limit_or(next.kind->name);
    spec.may_start = [&node = node_, started = next.started, deadline = next.deadline, kinds_version, limit,
                      was_free = !next.permit && !permits::is_defined(node_, limit)] {
      return node.actors->kinds_version() == kinds_version && node.now() < deadline &&
             !(was_free && permits::is_defined(node, limit)) && started->begin(node.now());
    };
    return spec;
  }

  void on_event(const task_event& event) {
    const auto found = attempts_.find(event.grant);
    if (found == attempts_.end()) return;
    auto& one = found->second;
    if (is_item(event, "read")) {
      channel_.answer(event, [](item&) { throw invalid_item{"a call has nothing to read"}; });
    } else if (is_item(event, "progress")) {
      if (one.call) on_progress(one, fields{event.content});
    } else if (event.what == task_event::type::timed_out) {
      if (one.call) on_timeout(one, event.content.head.contains("silent"));
    } else {
      on_end(one, event);
      finish(event.grant);
    }
  }

  void on_progress(attempt& one, const fields& heartbeat) {
    try {
      one.call->on_heartbeat(call_progress_in(*one.kind, heartbeat));
      // The worker's node has already limited the rate.
      one.heartbeat_at = one.call->next_save_at = node_.now();
    } catch (const invalid_item& invalid) {
      stop(one.call->grant, invalid.what());
    }
  }

  void on_timeout(attempt& one, bool was_silent) {
    const auto& kind = *one.kind;
    fail(one, was_silent ? report_missed_heartbeat(node_, kind.name, heartbeat_timeout_of(kind, *one.call))
                         : "the call timed out after " + std::to_string(timeout_of(kind, *one.call)) + " ms");
  }

  void on_end(attempt& one, const task_event& event) {
    using type = task_event::type;
    if (event.what == type::lost || event.what == type::interrupted) {
      check_at_ = std::min(check_at_, unsure_until_[one.name] = node_.now() + lost_attempt_time);
      if (one.permit) one.permit->abandon();
    }
    if (!one.call) return;
    if (event.what == type::item) return on_result(one, fields{event.content});
    if (event.what == type::ended && ++one.so_far.empty_tasks >= empty_calls_max)
      return fail(one, "the worker ends its tasks without a result");
    if (event.what == type::lost) one.so_far.losses.add(run_time_of(one));
    if (one.so_far.losses.is_poison()) {
      one.call->is_poison = true;
      return fail(one, channel_.report_poison());
    }
    // A permit serves one attempt.
    if (event.what != type::unstarted) one.call->permit.reset();
    decide_again(one);
  }

  void on_result(attempt& one, const fields& result) {
    try {
      one.call->reply = call_reply_in(*one.kind, result);
      end(one, nullptr);
    } catch (const invalid_item& invalid) {
      fail(one, invalid_result(invalid));
    } catch (const turn_error&) {
      end(one, std::current_exception());
    }
  }

  void decide_again(attempt& one) {
    const auto call = std::exchange(one.call, nullptr);
    call->grant = 0;
    call->is = running_call::stage::undecided;
    if (one.so_far.losses.count() + one.so_far.empty_tasks == 0) return;
    one.so_far.kept_until = node_.now() + setback_retention;
    check_at_ = std::min(check_at_, one.so_far.kept_until);
    setbacks_[call->idempotency_key] = one.so_far;
  }

  void end(attempt& one, std::exception_ptr failure) const {
    const auto call = std::exchange(one.call, nullptr);
    call->grant = 0;
    call->is_decided = true;
    call->failure = std::move(failure);
    call->took = std::chrono::milliseconds{run_time_of(one)};
    call->has_ended = true;
  }

  void fail(attempt& one, const std::string& why) const {
    end(one, std::make_exception_ptr(turn_error{why}));
  }

  // An attempt that has started stays, with its permit, until its code has ended.
  void stop(grant_id grant, const std::string& why) {
    auto& one = attempts_.at(grant);
    fail(one, why);
    one.started->prevent() ? finish(grant) : channel_.router->abort(grant);
  }

  void finish(grant_id grant) {
    attempts_.erase(grant);
    channel_.finish(grant);
  }

  void abandon_permits() {
    for (const auto& [grant, one] : attempts_) {
      if (!one.started->prevent() && one.permit) one.permit->abandon();
    }
  }

  [[nodiscard]] std::int64_t run_time_of(const attempt& one) const {
    const auto started_at = one.started->time();
    return started_at ? node_.now() - *started_at : 0;
  }

  // Returns the earliest time at which the attempt exceeds the time limit. Only a C++ activity sets one.
  [[nodiscard]] std::int64_t overdue_at(const attempt& one) const {
    const auto limit = one.kind->activity.time_limit.count();
    if (limit <= 0 || one.kind->reads_only_json()) return never;
    return std::max(one.started->time().value_or(node_.now()), one.heartbeat_at) + limit;
  }

  void check_times() {
    const auto now = node_.now();
    check_at_ = never;
    const auto has_passed = [this, now](std::int64_t time) {
      if (time > now) check_at_ = std::min(check_at_, time);
      return time <= now;
    };
    std::erase_if(unsure_until_, [&](const auto& one) { return has_passed(one.second); });
    std::erase_if(setbacks_, [&](const auto& one) { return has_passed(one.second.kept_until); });
    std::shared_ptr<const actor_kind> overdue;
    for (auto next = attempts_.begin(); next != attempts_.end();) {
      const auto& [grant, one] = *next++;  // `stop` may erase it
      if (has_passed(overdue_at(one))) overdue = one.kind;
      if (one.call && has_passed(one.deadline)) stop(grant, "the deadline has passed");
    }
    list_overdue(overdue.get());
  }

  void list_overdue(const actor_kind* kind) {
    const bool is_overdue = kind != nullptr;
    if (std::exchange(is_listed_, is_overdue) == is_overdue) return;
    const auto& path = channel_.actor.port.path;
    if (!is_overdue) return node_.problems.end(problem_kind::worker_stuck, path);
    node_.problems.begin(problem_kind::worker_stuck, path,
                         "a call of the activity '" + kind->name + "' has run in its worker for more than " +
                             std::to_string(kind->activity.time_limit.count()) + " ms",
                         node_.clock.date());
  }

  task_channel channel_;
  node_context& node_ = channel_.actor.node;
  std::map<grant_id, attempt> attempts_;
  std::map<std::string, setbacks> setbacks_;          // of calls between two tasks, by idempotency key
  std::map<std::string, std::int64_t> unsure_until_;  // of calls with a lost attempt, by name
  std::int64_t check_at_ = never;
  bool is_listed_ = false, is_closed_ = false;
};

}  // namespace

std::unique_ptr<remote_calls> make_call_attempts(const remote_context& context) {
  return std::make_unique<call_attempts>(context);
}

}  // namespace posthorn::workers
