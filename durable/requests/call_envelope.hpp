// Writes the message of a call that the node or its program makes. `requests::call` reads it.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/sender_stamp.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace posthorn {

// An empty string or table is left out. No name may exceed 255 bytes.
struct call_fields {
  std::string_view exchange{}, to{};
  std::optional<std::string_view> type{};
  std::string_view reply_to{}, correlation{};
  field_table headers{};
  std::string_view user_text{};
  std::optional<std::uint8_t> priority{};
  bool is_json = true, is_persistent = true;
  sender_stamp stamp{};
};

[[nodiscard]] envelope_ptr make_call_envelope(const call_fields& call, std::span<const std::byte> body);

}  // namespace posthorn
