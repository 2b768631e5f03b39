// Parses the request for a move. docs/reference/http.md describes its fields.
//
// Threads   a pure function.
#pragma once

#include "management/views/repair_view.hpp"
#include "net/http/message.hpp"

#include <chrono>

namespace posthorn::http {

struct move_request {
  // The server's timeout for a whole request is ten seconds.
  static constexpr std::chrono::milliseconds wait_max{5000};

  move_order order;  // without its queue and its user
  bool wants_plan = false;
  std::chrono::milliseconds wait = wait_max;
};

// Rejects fields that this kind of move does not have: a misspelled `filter` must not empty a whole queue.
[[nodiscard]] result<move_request> move_request_of(const request& asked, move_kind kind);

}  // namespace posthorn::http
