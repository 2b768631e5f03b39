// The errors of a dial that other parts of the cluster recognize.
#pragma once

namespace posthorn::cluster {

// A connection that is refused fails with this message.
inline constexpr const char* nobody_listens = "no node listens there";

}  // namespace posthorn::cluster
