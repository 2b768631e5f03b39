// Hands the messages of several clients to a proxy, so that an exception at one message does not lose the
// others.
//
// Threads   the cluster's.
#pragma once

#include "base/fault_injection.hpp"
#include "broker/interfaces/other_nodes.hpp"

#include <caf/send.hpp>

#include <exception>
#include <variant>

namespace posthorn::cluster {

class guarded_forwarding {
public:
  // After an exception the client might never get a reply, so its connection is closed.
  template <class Forward>
  void forward(proxied_message& message, const Forward& to_proxy) {
    const auto client = std::visit([](const auto& what) { return client_of(what); }, message.what);
    try {
      if (client) fault_site("proxy.forwarding", message.to->described);
      to_proxy(message);
    } catch (...) {
      if (!first_) first_ = std::current_exception();
      if (client)
        caf::anon_send(client, close_connection{"an internal error: the node's log has the reason"});
    }
  }

  // Rethrows the first exception, so that the links restart what it may have left half done.
  void finish() const {
    if (first_) std::rethrow_exception(first_);
  }

private:
  template <class Message>
  static connection_actor client_of(const Message& message) {
    if constexpr (requires { connection_actor{message.from}; }) {
      return message.from;
    } else {
      return {};
    }
  }

  std::exception_ptr first_;
};

}  // namespace posthorn::cluster
