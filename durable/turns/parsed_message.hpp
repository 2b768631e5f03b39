// A flat Cap'n Proto message that owns its bytes. Readers point into it.
//
// Threads   one at a time, because Cap'n Proto counts each read.
#pragma once

#include <capnp/schema.h>
#include <capnp/serialize.h>

#include <cstddef>
#include <memory>
#include <vector>

namespace posthorn {

struct parsed_message {
  // The bytes must be safe to read without limits.
  explicit parsed_message(std::vector<std::byte> flat);

  // Returns a message that has passed `check_tree`. Throws `unreadable_message`.
  [[nodiscard]] static std::shared_ptr<parsed_message> checked(std::vector<std::byte> flat,
                                                               capnp::StructSchema schema);

  const std::vector<std::byte> bytes;  // The memory of a vector is aligned for words.
  capnp::FlatArrayMessageReader reader;
};

}  // namespace posthorn
