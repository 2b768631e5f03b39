#include "mailbox/queue/recovered_mailbox.hpp"

#include "mailbox/message/properties.hpp"
#include "mailbox/queue/deduplication.hpp"

#include <algorithm>

namespace posthorn {

std::size_t size_of_properties(const envelope& message) noexcept {
  return std::max<std::size_t>(message.properties().size(), 2);
}

void recovered_mailbox::count_message(sequence at, const envelope& message, std::int64_t expires_at) {
  const auto note = [&](auto& where) {
    if (where.count++ == 0) where.first = at;
    where.last = at;
    where.size += message.body().size();
    where.properties_size += size_of_properties(message);
  };
  note(*this);
  expires = expires || expires_at != 0;
  if (const auto priority = priority_of(message.properties())) note(priorities[*priority]);
  if (segments) segments->add(at, message.bytes().size(), expires_at);
  if (!keys) return;
  if (const auto key = deduplication_key_of(message.properties())) keys->all.emplace_back(at, *key);
}

}  // namespace posthorn
