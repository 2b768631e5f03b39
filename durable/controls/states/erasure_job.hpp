// Forgets one actor, or one page of those with a prefix. With all traces, it also takes these steps at their leaders:
//
//   1. It finds the descendants of runs, level by level, and checks their permissions before it changes anything.
//   2. It cancels the delayed messages, which would create the actors again.
//   3. It erases the actors, the children before their parents.
//   4. It removes their dead letters.
//
// A job stores nothing. If it is interrupted, the next one finds the rest, because a run is erased after its descendants.
//
// Threads   any. `done` is called on any thread.
#pragma once

#include "durable/controls/core/control_call.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace posthorn {
struct node_context;
}

namespace posthorn::states {

struct erasure_request {
  std::string name{};  // or a prefix, which includes a kind
  bool is_prefix = false, has_all_traces = false;
  std::string after{}, user{};
  std::function<void(std::string_view actor)> require_permission{};  // throws `call_failure`
};

// The result has the counts `forgotten`, `messages`, `replies` and `dead_letters`, and `next`.
void start_erasure(node_context& node, erasure_request request, const control::completion& done);

}  // namespace posthorn::states
