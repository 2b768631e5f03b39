// The number behind broker/interfaces/upgrade_gate.hpp, for the code that is built without CAF.
#pragma once

#include <cstdint>

namespace posthorn {

// The member protocol of this release. Rules in cluster/schema/ compare it with the protocol of their image,
// because they replay a stored log.
inline constexpr std::uint16_t upgraded_protocol = 20;

}  // namespace posthorn
