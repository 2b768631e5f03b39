// Hashes Cap'n Proto values by their contents, without a schema and without allocations.
//
// The order in which fields were set does not matter. Nor do fields that are unset or empty, so a struct may grow.
// Histories store these hashes, so they must never change.
//
// Threads   pure functions. The values must have passed `check_tree`, which bounds the recursion.
#pragma once

#include "durable/workflows/step.hpp"

#include <capnp/any.h>

#include <cstdint>
#include <string_view>

namespace posthorn::workflows {

// These two return 0 for an empty value.
[[nodiscard]] std::uint64_t content_hash(const capnp::AnyStruct::Reader& value);
[[nodiscard]] std::uint64_t content_hash(const capnp::AnyPointer::Reader& value);

// Returns the digest of a step's message and routing key, or 0 if the step has none.
[[nodiscard]] std::uint32_t digest_of(const step_spec& spec);

// Returns the `release` of this program's starts, which is never 0. It changes with the program's code, with the
// number of the service's release, and with the name of a worker's release.
[[nodiscard]] std::uint32_t release_hash(std::uint32_t number, std::string_view name = {});

}  // namespace posthorn::workflows
