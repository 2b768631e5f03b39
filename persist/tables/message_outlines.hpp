// A new leader counts its messages before it serves. So a replica stores an outline of each message with all
// fields that are counted, and a million outlines can be read without touching a body.
//
// One record of `replica_notes` covers a block of sequences. If the record exists, it lists exactly the
// stored messages of that block. If it does not, as for messages that a group has adopted, the messages
// themselves are read.
#pragma once

#include "mailbox/queue/recovered_mailbox.hpp"

#include <optional>
#include <span>
#include <string>
#include <vector>

namespace posthorn {

struct message_outline {
  static constexpr std::size_t stored_size = 23;
  // A block's record fits into a page.
  static constexpr std::uint64_t block_width = 176;

  sequence at{};
  std::int64_t expires_at = 0;
  std::uint32_t envelope_size = 0, body_size = 0, properties_size = 0;
  std::optional<std::uint8_t> priority{};
};

[[nodiscard]] sequence_range outline_block_of(sequence at) noexcept;
[[nodiscard]] message_outline outline_of(sequence at, const envelope& message, std::int64_t expires_at);
// Does the same as `recovered_mailbox::count_message`, for a mailbox that needs no keys.
void count_outline(const message_outline& one, recovered_mailbox& into);

// The outlines of a block are in sequence order.
[[nodiscard]] std::string encode_outlines(std::span<const message_outline> block);
[[nodiscard]] std::vector<message_outline> decode_outlines(sequence first,
                                                           std::span<const std::byte> content);

}  // namespace posthorn
