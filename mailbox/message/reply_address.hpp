// Where the reply to a request goes, in a form that an actor can store for a later turn.
//
// Threads   plain values.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct reply_address {
  std::string to;  // an actor, a queue, or a direct reply-to address
  std::string correlation{};
  bool is_json = false;

  // Returns printable ASCII: the format ("json" or "capnp"), the address and the correlation id, separated by spaces.
  [[nodiscard]] std::string text() const;
  // Returns nullopt for anything that `text` cannot have returned.
  [[nodiscard]] static std::optional<reply_address> parse(std::string_view text);

  friend bool operator==(const reply_address&, const reply_address&) = default;
};

}  // namespace posthorn
