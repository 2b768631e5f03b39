// Answers messages for a queue that is not there any more, as the queue would have: whoever had its port may still send to it.
#pragma once

#include "broker/messages.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "broker/queues/reservations/transaction_hold.hpp"

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// A queue that goes while a publish is pending counts as one that has it [amqp 26]. An actor whose kind this program does not
// know may come back with a program that does: so its senders are told that it has nothing (`rejects`).
struct removed_queue {
  const std::string& described;
  bool rejects = false;
  std::string_view name{};  // Publishers learn it with a rejection; it may be empty.

  void operator()(const arrived&) const {}
  void operator()(const change_rules&) const {}
  void operator()(const ask_exchange&) const {}
  void operator()(const repair& message) const {
    message.order->answer(error{errc::unreachable, "there is no " + described});
  }
  void operator()(const hold_changed& message) const {
    message.hold->reject(rejects ? refusal{refusal::kind::resource_error, described + " is not available"}
                                 : refusal{refusal::kind::not_found, "no " + described});
  }
  void operator()(const publish_batch& message) const {
    settled answer{{}, std::string{name}};
    for (const auto& m : message.messages) {
      answer.settlements.push_back({m.from, m.number, m.number, rejects});
    }
    caf::anon_send(message.from, std::move(answer));
  }
  void operator()(const cancel_consumer& request) const {
    caf::anon_send(request.from, reply{request.token, done{}});
  }
  void operator()(const share_limit& request) const {
    caf::anon_send(request.from, reply{request.token, done{}});
  }
  void operator()(const delete_queue& request) const {
    caf::anon_send(request.from, reply{request.token, messages_removed{0}});
  }
  template <class Message>
  void operator()(const Message& message) const {
    if constexpr (requires { message.token; }) {
      caf::anon_send(message.from,
                     reply{message.token, refusal{refusal::kind::not_found, "no " + described}});
    }
  }
};

}  // namespace posthorn
