// The part of a kind that says that workers run its handlers.
#pragma once

#include "access/service_manifest.hpp"

#include <capnp/schema.h>

namespace posthorn {

struct actor_kind;

// The `state_type` of kinds whose states and map values are JSON. No Cap'n Proto id is this small.
inline constexpr std::uint64_t json_state_type = 1;

struct served_kind {
  std::string service{}, release{};  // the current release, or the newest that has the kind
  kind_manifest manifest{};
  // Only other stored releases handle these types. Their messages are set aside.
  std::set<std::string, std::less<>> other_types{};
  // The structs of a kind in Cap'n Proto: those of `release`, and then those of the others, the newest first.
  std::vector<shared_schemas> schemas{};
  // The outputs of all stored releases. Runs that stay with an earlier release still write to its outputs.
  output_rules other_outputs{};
  friend bool operator==(const served_kind&, const served_kind&) = default;
};

// Returns `refused` unless both are actors, workflows, or activities of the same sort.
[[nodiscard]] result<void> check_same_type(const actor_kind& of_program, const kind_manifest& of_workers);
// Like `find_type(id)`, but prefers the schemas of the kind's service, which no other service can change.
[[nodiscard]] std::optional<capnp::StructSchema> find_type(const actor_kind& kind, std::uint64_t id);

}  // namespace posthorn
