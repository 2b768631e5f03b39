// A request to a durable actor from a user who may write to its name. It has a key, or is a query.
#pragma once

#include "management/views/publish_get_view.hpp"

#include <chrono>
#include <cstdint>
#include <string>

namespace posthorn::http {

struct actor_call {
  enum class end : std::uint8_t {
    reply,    // the reply, or the timeout
    confirm,  // the message is durable
    status,   // the same, and then the reply, `requests::pending_type` or the timeout
  };

  publish_order message;
  std::string key{};  // from `requests::scoped_digest`; empty for a query
  // The user learns such a key only if the call ends without its reply.
  bool is_key_generated = false;
  end waits_for = end::reply;
  std::chrono::milliseconds within{0};
};

}  // namespace posthorn::http
