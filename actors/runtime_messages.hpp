// The CAF messages of the runtime itself. They only wake an actor: its real messages wait in an inbox (actors/inbox.hpp).
#pragma once

#include "actors/type_ids.hpp"

#include <caf/all.hpp>

#include <cstdint>

namespace posthorn {

// The actor's inbox has messages.
struct work {};
// A timer that the actor set has expired.
struct tick {
  std::uint64_t number = 0;  // identifies the timer; an actor ignores timers that it has replaced since
};
// Asks a supervisor to check its children.
struct look_around {};

}  // namespace posthorn

CAF_BEGIN_TYPE_ID_BLOCK(posthorn_runtime, posthorn::first_own_type_id)
CAF_ADD_TYPE_ID(posthorn_runtime, (posthorn::work))
CAF_ADD_TYPE_ID(posthorn_runtime, (posthorn::tick))
CAF_ADD_TYPE_ID(posthorn_runtime, (posthorn::look_around))
CAF_END_TYPE_ID_BLOCK(posthorn_runtime)

CAF_ALLOW_UNSAFE_MESSAGE_TYPE(posthorn::work)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(posthorn::tick)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(posthorn::look_around)

namespace posthorn {

// The handle of an actor whose messages wait in an inbox.
using worker_actor = caf::typed_actor<caf::result<void>(work), caf::result<void>(tick)>;

}  // namespace posthorn
