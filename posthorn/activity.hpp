// An activity does slow work for a turn: a network call, file I/O or a long calculation. A turn must not
// block, so it starts an activity, which runs on its own thread and may block. The result arrives as a
// message in a later turn.
//
//   node.add(posthorn::activity<Charge, Charged>("card", [](posthorn::activity_call& call, Charge::Reader order,
//                                                           Charged::Builder out) {
//     out.setReceipt(bank.charge(order.getCents(), call.idempotency_key()));   // waits for the bank
//   }).at_once(16));
//
//   turn.start<Charge>("card", [&](auto charge) { charge.setCents(995); });    // in a turn; `on<Charged>` gets the answer
//
// The request to start an activity is committed with the turn that made it, and the result is committed when
// the activity ends. An activity that throws, or is interrupted because the node stops, is retried with
// backoff, like a turn. Its side effects may therefore happen more than once; the idempotency key is the same
// for every attempt. When a call is given up, its request is dead-lettered, and the starter's `on_error` gets the
// reason. Throw `permanent_failure` to give up at once.
//
// Ownership   a value, until it is added.
// Threads     `run` is called on several threads at a time.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "posthorn/activity_call.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/retry_policy.hpp"
#include "posthorn/router.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

namespace detail {

// Returns how to read the request of a call, if it is JSON.
[[nodiscard]] unknown_fields unknown_fields_in(const running_call& call);

// Adapts a copy of the kind to the threads of an activity, or to external workers if `work.run` is null.
[[nodiscard]] actor_kind activity_kind(const actor_kind& from, activity_work work,
                                       capnp::StructSchema request, capnp::StructSchema result);

}  // namespace detail

template <class Request, class Result>
class activity {
public:
  // The callback is `run(activity_call&, Request::Reader, Result::Builder)`. `name` must not be empty,
  // contain '/', or be the name of an actor kind.
  template <class Run>
  activity(std::string name, Run run)
      : name_{name},
        run_{run},
        kind_{durable<Request>(std::move(name))
                  .template on<Request>(
                      [run = std::move(run)](turn<Request>& turn, typename Request::Reader wanted) {
                        activity_call call{turn.raw()};
                        capnp::MallocMessageBuilder out;
                        run(call, wanted, out.initRoot<Result>());
                        turn.reply(out.getRoot<Result>());
                      })
                  .may_wait(std::chrono::minutes{1})} {}
  // The same with the name and the types of a handle: `posthorn::activity(charge, charge_card)`.
  template <class Run>
  activity(activity_handle<Result(Request)> handle, Run run)
      : activity{std::string{handle.name()}, checked(std::move(run))} {}
  // An activity without a callback, which needs `by_workers`.
  explicit activity(std::string name) : name_{name}, kind_{std::move(name)} {
    kind_.may_wait(std::chrono::minutes{1});
  }
  // The same with a handle.
  explicit activity(activity_handle<Result(Request)> handle) : activity{std::string{handle.name()}} {}
  // Copies instead of moving, so that a named activity stays usable after a setter has returned it.
  activity(const activity&) = default;
  // The same.
  activity& operator=(const activity&) = default;

  // The calls go as JSON to a quorum queue with the activity's name, and any AMQP consumer can serve them. See
  // docs/services/workflows.md.
  activity&& by_workers() {
    has_workers_ = true;
    return std::move(*this);
  }
  // How many of its calls may run at a time in each node or worker, each on its own thread. Default: 8.
  activity&& at_once(unsigned count) {
    count_ = count == 0 ? 1 : count;
    return std::move(*this);
  }
  // A call that takes longer is reported as a problem, together with its message. A run waits this long for a call
  // that it has cancelled. Default: one minute.
  activity&& time_limit(time_span time) {
    kind_.may_wait(time.value());
    return std::move(*this);
  }
  // An attempt that takes longer fails, and is asked to stop. For workers, the time in the queue counts. Default: none.
  activity&& timeout(time_span time) {
    timeout_ = time.value();
    return std::move(*this);
  }
  // An attempt fails, and is asked to stop, if it sends no heartbeat for this long. Default: none.
  activity&& heartbeat_timeout(time_span time) {
    heartbeat_timeout_ = time.value();
    return std::move(*this);
  }
  // Sets the number of attempts and the delays between them. Default: 101 attempts, which take 14 hours.
  activity&& retry(const retry_policy& policy) {
    policy_ = policy;
    return std::move(*this);
  }
  // How often a call may be repeated before it is dead-lettered, unless there is a `retry` policy. Default: 100.
  activity&& delivery_limit(std::uint32_t times) {
    kind_.delivery_limit(times);
    return std::move(*this);
  }
  // As `durable::drop_handled_failures`.
  activity&& drop_handled_failures(bool drops = true) {
    kind_.drop_handled_failures(drops);
    return std::move(*this);
  }
  // Sets the retry delay after a failure, as for an actor kind, unless there is a `retry` policy.
  activity&& supervision(child_spec rules) {
    kind_.supervision(std::move(rules));
    return std::move(*this);
  }

  // An actor kind that runs the calls in its turns, without timeouts, stop requests, heartbeats or limits.
  [[nodiscard]] const durable<Request>& kind() const noexcept { return kind_; }
  // The router that distributes the calls outside of a service. `node::add` registers it.
  [[nodiscard]] router shares() const {
    std::vector<router_member> all;
    for (unsigned n = 1; n <= count_; ++n) all.push_back({name_ + "/" + std::to_string(n)});
    return router{name_, routing::smallest_mailbox}.over(std::move(all));
  }
  // The kind whose mailboxes are the activity's queues. `node::add` registers it.
  [[nodiscard]] actor_kind queues(bool is_in_service = true) const {
    auto from = *kind_.kind();
    if (is_in_service) from.shards.key.from = shard_key::part::position;
    if (policy_) {
      from.rules.delivery_limit = policy_->attempts_max - 1;
      from.supervision.back_off.minimum = policy_->first_delay;
      from.supervision.back_off.maximum = policy_->delay_max;
    }
    activity_work work{.threads = count_, .timeout = timeout_, .heartbeat_timeout = heartbeat_timeout_};
    if (!has_workers_) {
      work.compute = [run = run_](running_call& running, std::span<const std::byte> body, body_format format,
                                  capnp::MessageBuilder& made) {
        activity_call call{running};
        detail::with_body<Request>(
            body, format,
            [&](typename Request::Reader wanted) { run(call, wanted, made.initRoot<Result>()); },
            detail::unknown_fields_in(running));
      };
      work.run = [compute = work.compute](running_call& running, std::span<const std::byte> body,
                                          body_format format) -> activity_work::reply {
        // The default first segment has 8 KiB, and clearing it took a third of a short call.
        const auto made = std::make_shared<capnp::MallocMessageBuilder>(32U);
        compute(running, body, format, *made);
        return [made](raw_turn& raw) { turn<Request>{raw}.reply(made->getRoot<Result>()); };
      };
    }
    (void)type_of<Request>();
    (void)type_of<Result>();
    return detail::activity_kind(from, std::move(work), capnp::Schema::from<Request>(),
                                 capnp::Schema::from<Result>());
  }
  // Returns `refused` if a setting is invalid.
  [[nodiscard]] result<void> check() const {
    const auto wrong = [this](const char* what) { return refused("the activity '" + name_ + "' " + what); };
    if (!run_ && !has_workers_) return wrong("has no callback: give it one, or add by_workers()");
    if (timeout_.count() < 0 || heartbeat_timeout_.count() < 0) return wrong("has a negative timeout");
    if (policy_ && (policy_->attempts_max == 0 || policy_->first_delay.count() <= 0 ||
                    policy_->delay_max < policy_->first_delay))
      return wrong("needs at least one attempt, and a first delay between 1 ms and delay_max");
    return {};
  }

private:
  template <class Run>
  static Run checked(Run run) {
    static_assert(
        std::is_invocable_v<const Run&, activity_call&, typename Request::Reader&, typename Result::Builder>,
        "the function of an activity does not match its handle: it must take activity_call&, Request::Reader "
        "and Result::Builder");
    return run;
  }

  std::string name_;
  std::function<void(activity_call&, typename Request::Reader&, typename Result::Builder)> run_;
  durable<Request> kind_;
  unsigned count_ = 8;
  std::chrono::milliseconds timeout_{0}, heartbeat_timeout_{0};
  std::optional<retry_policy> policy_;
  bool has_workers_ = false;
};

namespace detail {

template <class Request, class Result>
void add_to(additions& to, const activity<Request, Result>& calls) {
  if (const auto checked = calls.check(); !checked) to.failure = checked.error();
  to.kinds.push_back(std::make_shared<const actor_kind>(calls.queues(to.is_for_service)));
  if (!to.is_for_service) add_to(to, calls.shares());
}

}  // namespace detail

}  // namespace posthorn
