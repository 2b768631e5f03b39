// A line of an import on its way to its actor, and what the actor has made of it.
//
// Threads   the actor's, until its command has reported.
#pragma once

#include "durable/state/actor_line.hpp"

#include <memory>

namespace posthorn {

struct state_change {
  enum class outcome : std::uint8_t { none, created, replaced, skipped, conflict };

  actor_line line{};
  std::shared_ptr<const actor_state> candidate{};  // the line's state, version and type
  bool may_replace = false, is_dry_run = false, allows_unknown_fields = false;

  // The actor sets these. They count only if the command is durable, has met a conflict, or is a dry run.
  outcome how = outcome::none;
  std::string tag{}, former_tag{};
};

}  // namespace posthorn
