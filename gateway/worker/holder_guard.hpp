// Keeps a connection that has logged in with a call token to what the token allows, and to the limits of its subject.
//
// Threads   its connection's, within an event.
#pragma once

#include "durable/live/poll_items.hpp"
#include "gateway/worker/item_output.hpp"

#include <map>

namespace posthorn::worker_gateway {

class holder_guard {
public:
  holder_guard(gateway::connection& client, item_output& out, live::holder_ptr holder,
               live::token_holder::slot connection);

  // Returns false if it has refused the call. A call that stalls the input must not be admitted again.
  [[nodiscard]] bool admit(std::int64_t id, const workers::item& call);
  // The call has ended without a reply.
  void release(std::int64_t id);
  // Closes the connection if the token is not valid any more.
  void check_token();
  [[nodiscard]] const live::token_holder& holder() const noexcept { return *holder_; }

private:
  static constexpr unsigned refusals_in_row_max = 200;

  void watch_expiry();

  gateway::connection& client_;
  item_output& out_;
  live::token_gate& gate_;
  const live::holder_ptr holder_;
  const live::token_holder::slot connection_;
  std::map<std::int64_t, live::token_holder::slot> open_;  // by the ids of the calls
  unsigned refusals_in_row_ = 0;
};

}  // namespace posthorn::worker_gateway
