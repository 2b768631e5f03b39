// The histories of a virtual host's exchanges that remember their last messages (mailbox/routing/recent_history.hpp). Whoever is
// bound to such an exchange gets what it remembers.
//
// Threads   none: it belongs to the virtual host's actor.
#pragma once

#include "broker/node_context.hpp"
#include "mailbox/routing/recent_history.hpp"
#include "mailbox/routing/topology.hpp"

#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace posthorn {

class exchange_histories {
public:
  explicit exchange_histories(node_context& node) : node_{node} {}

  // A message has passed the exchange. Nothing happens if the exchange is gone by now, or another one has its name.
  void remember(const topology& where, std::string_view exchange, const envelope_ptr& message);
  // Sends to the queues behind a new binding what its exchange remembers.
  void replay(const binding_definition& to, const topology& where);
  void forget(const std::string& exchange) { histories_.erase(exchange); }

private:
  node_context& node_;
  // An exchange has an entry once a message has passed it.
  std::map<std::string, recent_history, std::less<>> histories_;
};

}  // namespace posthorn
