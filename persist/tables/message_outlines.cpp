#include "persist/tables/message_outlines.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>

namespace posthorn {

sequence_range outline_block_of(sequence at) noexcept {
  const auto first = at.value - at.value % message_outline::block_width;
  return {{first}, {first + std::min(message_outline::block_width - 1, sequence_end.value - first)}};
}

message_outline outline_of(sequence at, const envelope& message, std::int64_t expires_at) {
  const auto sizes = sizes_of(message);
  return {at, expires_at, sizes.whole, sizes.body, sizes.properties, sizes.priority};
}

void count_outline(const message_outline& one, recovered_mailbox& into) {
  const auto note = [&](auto& where) {
    if (where.count++ == 0) where.first = one.at;
    where.last = one.at;
    where.size += one.body_size;
    where.properties_size += one.properties_size;
  };
  note(into);
  into.expires = into.expires || one.expires_at != 0;
  if (one.priority) note(into.priorities[*one.priority]);
  if (into.segments) into.segments->add(one.at, one.envelope_size, one.expires_at);
}

std::string encode_outlines(std::span<const message_outline> block) {
  std::string out(block.size() * message_outline::stored_size, '\0');
  auto* to = out.data();
  for (const auto& one : block) {
    to[0] = static_cast<char>(one.at.value % message_outline::block_width);
    big_endian::store(to + 1, static_cast<std::uint64_t>(one.expires_at));
    big_endian::store(to + 9, one.envelope_size);
    big_endian::store(to + 13, one.body_size);
    big_endian::store(to + 17, one.properties_size);
    to[21] = one.priority ? '\1' : '\0';
    to[22] = static_cast<char>(one.priority.value_or(0));
    to += message_outline::stored_size;
  }
  return out;
}

std::vector<message_outline> decode_outlines(sequence first, std::span<const std::byte> content) {
  std::vector<message_outline> out(content.size() / message_outline::stored_size);
  const auto* from = content.data();
  for (auto& one : out) {
    one.at = {first.value + std::to_integer<std::uint64_t>(from[0])};
    one.expires_at = static_cast<std::int64_t>(big_endian::load<std::uint64_t>(from + 1));
    one.envelope_size = big_endian::load<std::uint32_t>(from + 9);
    one.body_size = big_endian::load<std::uint32_t>(from + 13);
    one.properties_size = big_endian::load<std::uint32_t>(from + 17);
    if (from[21] != std::byte{0}) one.priority = std::to_integer<std::uint8_t>(from[22]);
    from += message_outline::stored_size;
  }
  return out;
}

}  // namespace posthorn
