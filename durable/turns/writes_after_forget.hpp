// Finds what the handler of a C++ actor writes after `turn.forget()`. The end of the turn would erase it.
//
// Ownership   a part of one turn.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "durable/turns/turn.hpp"

#include <optional>
#include <vector>

namespace posthorn {

class writes_after_forget {
public:
  void on_forget(raw_turn& turn) {
    if (state_) return;
    const auto stored = turn.state_bytes();
    state_ = turn.new_state().value_or(std::vector<std::byte>{stored.begin(), stored.end()});
  }
  // The turn writes the entry of a map, or sets a reminder or a timer.
  void on_write() noexcept { has_write_ = state_.has_value(); }

  // Throws `turn_error` if the handler has written after `forget`.
  void check(const actor_kind& kind, raw_turn& turn) const {
    if (!state_ || turn.rejected()) return;
    const auto& next = turn.new_state();
    if (!has_write_ && (!next || !kind.journal.same_state || kind.journal.same_state(*next, *state_))) return;
    throw turn_error{
        "a handler writes a state, a map, a reminder or a timer after turn.forget(), which erases that too: "
        "reset the state instead of forgetting it, or write in a later turn"};
  }

private:
  std::optional<std::vector<std::byte>> state_;  // nullopt until the turn forgets
  bool has_write_ = false;
};

}  // namespace posthorn
