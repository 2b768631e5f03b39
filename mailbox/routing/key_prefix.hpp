// A binding whose only argument is `x-zmtp-prefix` routes only the keys that begin with those bytes. This is a
// subscription of ZeroMQ (docs/broker/zeromq.md). The value is percent-encoded, so that it survives an export as JSON.
#pragma once

#include <string>
#include <string_view>

namespace posthorn {

// Returns the arguments of such a binding: a field table, encoded without its length.
[[nodiscard]] std::string key_prefix_arguments(std::string_view prefix);

// Returns true for the arguments of any other binding. Only the first 255 bytes of a prefix count.
[[nodiscard]] bool matches_key_prefix(std::string_view arguments, std::string_view routing_key) noexcept;

}  // namespace posthorn
