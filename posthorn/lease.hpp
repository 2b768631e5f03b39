// Leases: mutual exclusion between programs, or between parts of one. Each lease is an actor that stores its
// holder, its expiry time and a fencing token.
//
//   node.add(posthorn::leases());
//   auto held = node.ask<posthorn::lease::Acquire, posthorn::lease::Held>("lease/backup", 5s, [](auto wanted) {
//     wanted.setHolder("host-1");
//     wanted.setMilliseconds(30'000);
//   });
//   if (held && (*held)->get().getYours()) { … write with (*held)->get().getFence() … }
//
// The holder renews a lease by acquiring it again. A lease expires by itself, even if its holder has died.
// Its duration counts from the turn that replied, regardless of changes to the wall clock. A holder that
// pauses past the expiry cannot be stopped, so the resource that it writes to must remember the highest
// fencing token it has seen, and reject lower ones.
//
// A turn uses `turn.ask`. A program in another language sends JSON over AMQP, with the types "Acquire",
// "Release" and "Show".
#pragma once

#include "posthorn/standard.hpp"

#include "durable/lease.capnp.h"
#include "posthorn/durable.hpp"

#include <string>

namespace posthorn {

// Returns the actor kind for leases. A lease is addressed as "lease/NAME"; `kind` replaces the prefix
// "lease".
[[nodiscard]] durable<lease::Held> leases(std::string kind = "lease");

}  // namespace posthorn
