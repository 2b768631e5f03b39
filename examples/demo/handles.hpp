// The kinds of the booking service. The service and its clients share these handles.
#pragma once

#include "demo.capnp.h"

#include <posthorn/posthorn.hpp>

namespace demo {

inline constexpr posthorn::workflow_handle<Ticket(Book), void(Approve)> booking{"booking"};
inline constexpr posthorn::actor_handle<Held(Hold), void(Release)> show{"show"};
inline constexpr posthorn::actor_handle<void(Move), void(Credit)> customer{"customer"};
inline constexpr posthorn::activity_handle<Charged(Charge)> card{"card"};

}  // namespace demo
