// The part of a kind that says that workers run its handlers.
#pragma once

#include "access/service_manifest.hpp"

namespace posthorn {

// The `state_type` of kinds whose states and map values are JSON. No Cap'n Proto id is this small.
inline constexpr std::uint64_t json_state_type = 1;

struct served_kind {
  std::string service{}, release{};  // the current release, or the newest that has the kind
  kind_manifest manifest{};
  // Only other stored releases handle these types. Their messages are set aside.
  std::set<std::string, std::less<>> other_types{};
  friend bool operator==(const served_kind&, const served_kind&) = default;
};

}  // namespace posthorn
