// A request to a durable actor. It has a key, or is a query. Unless its message is admitted, that already has the key's header.
#pragma once

#include "durable/requests/wait_terms.hpp"
#include "management/views/publish_get_view.hpp"

#include <chrono>
#include <string>

namespace posthorn::http {

struct actor_call {
  publish_order message;
  std::string key{};  // from `requests::scoped_digest`; empty for a query
  // The user learns such a key only if the call ends without its reply.
  bool is_key_generated = false;
  call_goal waits_for = call_goal::reply;  // A status may be `requests::pending_type`.
  std::chrono::milliseconds within{0};
};

}  // namespace posthorn::http
