#include "mailbox/queue/recovered_mailbox.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/queue/deduplication.hpp"

#include <algorithm>

namespace posthorn {

std::size_t size_of_properties(const envelope& message) noexcept {
  return std::max<std::size_t>(message.properties().size(), 2);
}

void recovered_mailbox::count_message(sequence at, const envelope& message, std::int64_t expires_at) {
  const auto sizes = sizes_of(message);
  const auto note = [&](auto& where) {
    if (where.count++ == 0) where.first = at;
    where.last = at;
    where.size += sizes.body;
    where.properties_size += sizes.properties;
  };
  note(*this);
  expires = expires || expires_at != 0;
  if (sizes.priority) note(priorities[*sizes.priority]);
  if (segments) segments->add(at, sizes.whole, expires_at);
  if (!keys || message.is_encrypted()) return;
  if (const auto key = deduplication_key_of(message.properties())) keys->all.emplace_back(at, *key);
}

}  // namespace posthorn
