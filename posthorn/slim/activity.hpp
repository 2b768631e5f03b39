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
// for every attempt.
//
// Ownership   a value, until it is added.
// Threads     `run` is called on several threads at a time.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/durable.hpp"
#include "posthorn/slim/router.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Gives an activity information about its current call.
class activity_call {
public:
  // Called by the code that runs the activity.
  explicit activity_call(const raw_turn& of) : activity_call{of.idempotency_key(), of.attempts()} {}
  // The same.
  activity_call(std::string key, std::uint32_t failures) : key_{std::move(key)}, attempts_{failures} {}
  // A key that is unique to this call and the same for each attempt. Pass it to external systems that must
  // not act twice.
  [[nodiscard]] std::string idempotency_key() const { return key_; }
  // The number of earlier failed attempts.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return attempts_; }

private:
  std::string key_;
  std::uint32_t attempts_;
};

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

  // How many of its calls may run at a time, each on a thread of its own; in a `service`, on each node. Default: 8.
  activity&& at_once(unsigned count) && {
    count_ = count == 0 ? 1 : count;
    return std::move(*this);
  }
  // A call that takes longer is reported as a problem, together with its message. Default: one minute.
  activity&& time_limit(std::chrono::milliseconds time) && {
    kind_ = std::move(kind_).may_wait(time);
    return std::move(*this);
  }
  // How often a call may fail before it is dead-lettered. Default: 100, which takes 14 hours.
  activity&& delivery_limit(std::uint32_t times) && {
    kind_ = std::move(kind_).delivery_limit(times);
    return std::move(*this);
  }
  // Sets the retry delay after a failure, as for an actor kind.
  activity&& supervision(child_spec rules) && {
    kind_ = std::move(kind_).supervision(std::move(rules));
    return std::move(*this);
  }

  // The actor kind that runs the calls. `node::add` registers it.
  [[nodiscard]] const durable<Request>& kind() const noexcept { return kind_; }
  // The router that distributes the calls. `node::add` registers it.
  [[nodiscard]] router shares() const {
    std::vector<router_member> all;
    for (unsigned n = 1; n <= count_; ++n) all.push_back({name_ + "/" + std::to_string(n)});
    return router{name_, routing::smallest_mailbox}.over(std::move(all));
  }
  // The kind whose mailboxes are the activity's queues in a `service`.
  [[nodiscard]] actor_kind queues() const {
    auto out = *kind_.kind();
    out.may_wait = false;
    out.shards.key.from = shard_key::part::position;
    out.activity.threads = count_;
    out.activity.time_limit = out.supervision.handler_limit;
    out.activity.run = [run = run_](std::string key, std::uint32_t attempts, std::span<const std::byte> body,
                                    body_format format) -> activity_work::reply {
      activity_call call{std::move(key), attempts};
      const auto made = std::make_shared<capnp::MallocMessageBuilder>();
      detail::with_body<Request>(body, format, [&](typename Request::Reader wanted) {
        run(call, wanted, made->initRoot<Result>());
      });
      return [made](raw_turn& raw) { turn<Request>{raw}.reply(made->getRoot<Result>()); };
    };
    return out;
  }

private:
  std::string name_;
  std::function<void(activity_call&, typename Request::Reader&, typename Result::Builder)> run_;
  durable<Request> kind_;
  unsigned count_ = 8;
};

}  // namespace posthorn
