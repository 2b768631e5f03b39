// Reads the request for a move: docs/repair.md has its fields.
//
// Threads   a pure function.
#pragma once

#include "management/views/repair_view.hpp"
#include "net/http/message.hpp"

#include <chrono>

namespace posthorn::http {

struct move_request {
  // The server gives a request ten seconds in all.
  static constexpr std::chrono::milliseconds wait_max{5000};

  move_order order;  // without its queue and its user
  bool wants_plan = false;
  std::chrono::milliseconds wait = wait_max;
};

// Refuses fields that mean nothing for this kind of move: who misspells `filter` must not empty a whole queue.
[[nodiscard]] result<move_request> move_request_of(const request& asked, move_kind kind);

}  // namespace posthorn::http
