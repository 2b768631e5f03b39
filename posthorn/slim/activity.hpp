// Something slow that a turn wants done: a call over the network, a file, a long calculation. A turn must not wait, so it starts an
// activity, which runs on a thread of its own and may wait; what comes of it is a message in a later turn.
//
//   node.add(posthorn::activity<Charge, Charged>("card", [](posthorn::activity_call& call, Charge::Reader order,
//                                                           Charged::Builder out) {
//     out.setReceipt(bank.charge(order.getCents(), call.idempotency_key()));   // waits for the bank
//   }).at_once(16));
//
//   turn.start<Charge>("card", [&](auto charge) { charge.setCents(995); });    // in a turn; `on<Charged>` gets the answer
//
// The order to start it is durable with the turn that gave it, and the answer with the end of the activity. One that throws, or that
// the node's end cuts short, runs again, later and later, as a turn would: it may act on the world more than once, and the
// idempotency key is the same each time.
//
// Ownership   a value, until it is added.
// Threads     `run` is called on several threads at a time.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/durable.hpp"
#include "posthorn/slim/router.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// An activity asks this object about its call.
class activity_call {
public:
  // By whoever runs the activity.
  explicit activity_call(const raw_turn& of) : of_{of} {}
  // The same for each attempt at this call, and for no other: hand it to systems outside, which must not act twice.
  [[nodiscard]] std::string idempotency_key() const { return of_.idempotency_key(); }
  // How often it has failed before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return of_.attempts(); }

private:
  const raw_turn& of_;
};

template <class Request, class Result>
class activity {
public:
  // `run(activity_call&, Request::Reader, Result::Builder)`. `name`: not empty, without '/', and not that of a kind of actors.
  template <class Run>
  activity(std::string name, Run run)
      : name_{name},
        kind_{durable<Request>(std::move(name))
                  .template on<Request>(
                      [run = std::move(run)](turn<Request>& turn, typename Request::Reader wanted) {
                        activity_call call{turn.raw()};
                        capnp::MallocMessageBuilder out;
                        run(call, wanted, out.initRoot<Result>());
                        turn.reply(out.getRoot<Result>());
                      })
                  .may_wait(std::chrono::minutes{1})} {}

  // How many of its calls may run at a time, each on a thread of its own. Default: 8.
  activity&& at_once(unsigned count) && {
    count_ = count == 0 ? 1 : count;
    return std::move(*this);
  }
  // A call that takes longer is told as a problem, with its message. Default: one minute.
  activity&& time_limit(std::chrono::milliseconds time) && {
    kind_ = std::move(kind_).may_wait(time);
    return std::move(*this);
  }
  // How often a call may fail before it is given up. Default: 100, which takes 14 hours.
  activity&& delivery_limit(std::uint32_t times) && {
    kind_ = std::move(kind_).delivery_limit(times);
    return std::move(*this);
  }
  // The pause after a failure, as for a kind of actors.
  activity&& supervision(child_spec rules) && {
    kind_ = std::move(kind_).supervision(std::move(rules));
    return std::move(*this);
  }

  // The definitions that a node is given: who runs the calls, and who shares them out.
  [[nodiscard]] const durable<Request>& kind() const noexcept { return kind_; }
  // The same.
  [[nodiscard]] router shares() const {
    std::vector<router_member> all;
    for (unsigned n = 1; n <= count_; ++n) all.push_back({name_ + "/" + std::to_string(n)});
    return router{name_, routing::smallest_mailbox}.over(std::move(all));
  }

private:
  std::string name_;
  durable<Request> kind_;
  unsigned count_ = 8;
};

}  // namespace posthorn
