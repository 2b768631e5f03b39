// Reads the ways to start a run, and compares inputs.
//
// Threads   any.
// Errors    `unreadable_message`.
#pragma once

#include <optional>
#include <span>
#include "durable/kinds/actor_kind.hpp"
#include "durable/workflows/step.hpp"

namespace posthorn::workflows {

struct start_headers {
  std::optional<id_reuse> reuse{};
  std::uint64_t parent_continuations = 0;
  bool is_detached = false;

  [[nodiscard]] static start_headers of(std::span<const std::byte> properties);
};

// The body of a `requests::start_type`.
struct start_request {
  value input{};
  std::optional<id_reuse> reuse{};
  std::optional<value> message{};
  step_kind read_by = step_kind::signal;  // says whether the message is a signal or an update
  std::chrono::milliseconds delay{0};

  [[nodiscard]] static start_request of(const actor_kind& kind, std::span<const std::byte> body);
};

// Compares by value, so neither the order of JSON fields nor the layout of a flat message counts.
[[nodiscard]] bool are_equal(const actor_kind& kind, const value& a, const value& b);

}  // namespace posthorn::workflows
