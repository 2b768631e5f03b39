#include "persist/tables/message_record.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "persist/lmdb/pages_ahead.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/shared_bodies.hpp"

#include <algorithm>
#include <cstring>
#include <memory>
#include <optional>
#include <string>

namespace posthorn {

namespace {

constexpr std::size_t expiry_size = sizeof(std::int64_t);
constexpr std::size_t total_size = sizeof(std::uint64_t);
// LMDB puts so many octets on one page: 4096 less its header.
constexpr std::size_t page_room = 4096 - 16;
constexpr std::size_t whole_size_max = page_room - record::header_size - expiry_size;  // of an envelope
// An envelope in parts has so many octets in its own record, and so many in every part but the last.
constexpr std::size_t own_size = whole_size_max - total_size;
constexpr std::size_t part_size = page_room - record::header_size;

// The content of a record that is a message, or its beginning.
struct own_record {
  message_record m;
  std::optional<std::uint64_t> total;  // it goes on in parts, and has so many octets in all
  std::span<const std::byte> bytes;
  std::optional<sequence> place;  // the message stands there, among the shared ones
};

result<own_record> read_own(std::span<const std::byte> value, mailbox_id mailbox, sequence at) {
  const auto r = read_record(value, seed_of(mailbox, at));
  if (!r) return r.error();
  if ((r->flags & ~(record::transient | record::expires | record::in_parts | record::refers)) != 0) {
    return corrupted("a message has flags that this version does not know");
  }
  own_record out;
  out.m.transient = (r->flags & record::transient) != 0;
  out.bytes = r->bytes;
  if ((r->flags & record::expires) != 0) {
    if (out.bytes.size() < expiry_size) return corrupted("a message that expires is too short");
    std::memcpy(&out.m.expires_at, out.bytes.data(), expiry_size);
    out.bytes = out.bytes.subspan(expiry_size);
  }
  if ((r->flags & record::refers) != 0) {
    if (out.bytes.size() != sizeof(sequence) || (r->flags & record::in_parts) != 0 ||
        mailbox == shared_bodies)
      return corrupted("a reference to a shared message is invalid");
    std::memcpy(&out.place.emplace().value, out.bytes.data(), sizeof(sequence));
    return out;
  }
  if ((r->flags & record::in_parts) == 0) return out;
  if (out.bytes.size() < total_size) return corrupted("a message in parts is too short");
  out.total.emplace();
  std::memcpy(&*out.total, out.bytes.data(), total_size);
  out.bytes = out.bytes.subspan(total_size);
  if (*out.total <= out.bytes.size() || *out.total > envelope::body_size_max + envelope::metadata_size_max) {
    return corrupted("a message in parts cannot have " + std::to_string(*out.total) + " bytes");
  }
  return out;
}

result<message_record> made_of(own_record own, std::span<const std::byte> bytes) {
  auto message = envelope::read_stored(bytes);
  if (!message) return message.error();
  own.m.message = std::move(*message);
  return std::move(own.m);
}

std::uint32_t parts_of(const envelope& message) noexcept {
  const auto size = message.bytes().size();
  if (size <= whole_size_max) return 0;
  return static_cast<std::uint32_t>((size - own_size + part_size - 1) / part_size);
}

// Writes a message's own record. `total` is 0 unless the message goes on in parts.
result<void> put_own(cursor& messages, mailbox_id mailbox, sequence at, const message_record& m,
                     record content, std::uint64_t total = 0) {
  const auto before = (m.expires_at == 0 ? 0 : expiry_size) + (total == 0 ? 0 : total_size);
  const auto buffer =
      messages.reserve(message_key{mailbox, at}, record::header_size + before + content.bytes.size());
  if (!buffer) return buffer.error();
  auto* to = buffer->data() + record::header_size;
  if (m.expires_at != 0) {
    std::memcpy(to, &m.expires_at, expiry_size);
    to += expiry_size;
  }
  if (total != 0) {
    std::memcpy(to, &total, total_size);
    to += total_size;
  }
  std::memcpy(to, content.bytes.data(), content.bytes.size());
  const auto flags = content.flags | (m.transient ? record::transient : 0U) |
                     (m.expires_at != 0 ? record::expires : 0U) | (total != 0 ? record::in_parts : 0U);
  seal_record(*buffer, flags, seed_of(mailbox, at));
  return {};
}

result<void> put_whole(cursor& messages, mailbox_id mailbox, sequence at, const message_record& m,
                       bool parts_are_there = false) {
  const auto parts = parts_of(*m.message);
  const auto all = m.message->bytes();
  if (parts == 0) return put_own(messages, mailbox, at, m, {0, all});
  auto written = put_own(messages, mailbox, at, m, {0, all.first(own_size)}, all.size());
  if (!written || parts_are_there) return written;
  return put_parts(messages, mailbox, at, *m.message, 1, parts);
}

result<envelope_ptr> read_shared(cursor& messages, sequence place) {
  const auto item = messages.find(message_key{shared_bodies, place});
  if (!item) return item.error();
  if (!*item) return corrupted("the body that it shares with other mailboxes is missing");
  auto found = read_message(messages, **item);
  if (!found) return corrupted_by("the body that it shares with other mailboxes: ", found.error());
  return std::move(found->message);
}

// A message whose place is damaged, or taken by another one, is stored whole.
result<void> put_shared(cursor& messages, mailbox_id mailbox, sequence at, const message_record& m) {
  // A message that is written again must not count twice.
  if (auto r = erase_messages(messages, mailbox, {at, at}, SIZE_MAX); !r) return r.error();
  const auto place = shared_place_of(*m.message);
  const auto count = reference_count(messages, place);
  if (!count) return put_whole(messages, mailbox, at, m);
  if (*count == 0) {
    if (auto r = put_whole(messages, shared_bodies, place, {false, 0, m.message}); !r) return r;
  } else {
    const auto there = read_shared(messages, place);
    const auto own = m.message->bytes();
    if (!there || (*there)->bytes().size() != own.size() ||
        std::memcmp((*there)->bytes().data(), own.data(), own.size()) != 0)
      return put_whole(messages, mailbox, at, m);
  }
  if (auto r = set_reference_count(messages, place, *count + 1); !r) return r;
  return put_own(messages, mailbox, at, m, {record::refers, std::as_bytes(std::span{&place.value, 1})});
}

// One reference less. The last one takes the message along; one whose count is damaged stays, for `verify` to tell.
result<erased_records> release_shared(cursor& messages, sequence place) {
  const auto count = reference_count(messages, place);
  if (!count || *count == 0) return erased_records{};
  if (auto r = set_reference_count(messages, place, *count - 1); !r) return r.error();
  if (*count > 1) return erased_records{};
  return erase_messages(messages, shared_bodies, {place, place}, SIZE_MAX);
}

}  // namespace

std::uint64_t growth_of(const envelope& message) noexcept {
  constexpr std::uint64_t page = 4096, beside = 64;
  const auto size = message.bytes().size() + beside;
  return size <= page / 2 ? 2 * size : (size / (page - beside) + 2) * page;
}

std::uint32_t part_count(const envelope& message) noexcept {
  return is_stored_once(message) ? 0 : parts_of(message);
}

result<void> put_message(cursor& messages, mailbox_id mailbox, sequence at, const message_record& m,
                         bool parts_are_there) {
  expects(mailbox != mailbox_id{} && m.message != nullptr, "a stored message has a mailbox and content");
  if (is_stored_once(*m.message)) return put_shared(messages, mailbox, at, m);
  return put_whole(messages, mailbox, at, m, parts_are_there);
}

std::optional<sequence> place_referred_to(const cursor::item& item) {
  // Every envelope is larger, so the page of no other record is touched.
  constexpr auto size_max = record::header_size + expiry_size + sizeof(sequence);
  if (item.value.size() > size_max || item.key.size() != message_key::size) return std::nullopt;
  const auto own =
      read_own(item.value, message_key::mailbox_of(item.key), message_key::sequence_of(item.key));
  return own ? own->place : std::nullopt;
}

result<void> put_parts(cursor& messages, mailbox_id mailbox, sequence at, const envelope& message,
                       std::uint32_t first, std::uint32_t count) {
  for (auto number = first; number < first + count; ++number) {
    const auto offset = own_size + std::size_t{number - 1} * part_size;
    expects(number != 0 && offset < message.bytes().size(), "a part is within its message");
    const auto rest = message.bytes().subspan(offset);
    const auto bytes = rest.first(std::min(rest.size(), part_size));
    const auto buffer = messages.reserve(part_key{mailbox, at, number}, record::header_size + bytes.size());
    if (!buffer) return buffer.error();
    write_record(*buffer, {0, bytes}, seed_of(mailbox, at, number));
  }
  return {};
}

result<message_record> read_message(cursor& messages, const cursor::item& own) {
  const auto mailbox = message_key::mailbox_of(own.key);
  const auto at = message_key::sequence_of(own.key);
  auto first = read_own(own.value, mailbox, at);
  if (!first) return first.error();
  if (first->place) {
    auto other = messages.sibling();
    if (!other) return other.error();
    auto shared = read_shared(*other, *first->place);
    if (!shared) return shared.error();
    first->m.message = std::move(*shared);
    return std::move(first->m);
  }
  if (!first->total) {
    const auto bytes = first->bytes;
    return made_of(std::move(*first), bytes);
  }
  const auto total = static_cast<std::size_t>(*first->total);
  const std::unique_ptr<std::byte[]> all{new std::byte[total]};  // not zeroed: it may be large
  std::memcpy(all.get(), first->bytes.data(), first->bytes.size());
  auto size = first->bytes.size();
  pages_ahead ahead;
  for (std::uint32_t number = 1; size < total; ++number) {
    const auto item = messages.next();
    if (!item) return item.error();
    const part_key wanted{mailbox, at, number};
    const std::span<const std::byte> key{wanted};
    if (!*item || !std::equal(key.begin(), key.end(), (*item)->key.begin(), (*item)->key.end())) {
      // Whoever goes on walks over what follows, which is not its part.
      if (auto back = *item ? messages.previous() : messages.last(); !back) return back.error();
      return corrupted("its part " + std::to_string(number) + " is missing");
    }
    ahead.on_value((*item)->value);
    const auto bytes = read_plain_record((*item)->value, seed_of(mailbox, at, number));
    if (!bytes) return corrupted_by("its part " + std::to_string(number) + ": ", bytes.error());
    if (bytes->empty() || bytes->size() > total - size) {
      return corrupted("its part " + std::to_string(number) + " has an invalid size");
    }
    std::memcpy(all.get() + size, bytes->data(), bytes->size());
    size += bytes->size();
  }
  return made_of(std::move(*first), {all.get(), total});
}

result<message_record> read_message(std::span<const std::byte> value, mailbox_id mailbox, sequence at) {
  auto own = read_own(value, mailbox, at);
  if (!own) return own.error();
  if (own->total || own->place) return corrupted("a message continues in records that are missing");
  const auto bytes = own->bytes;
  return made_of(std::move(*own), bytes);
}

result<message_record> read_decrypted_message(cursor& messages, const cursor::item& own,
                                              const key_ring& keys) {
  auto out = read_message(messages, own);
  if (!out || !out->message->is_encrypted()) return out;
  auto clear = decrypt_if_possible(out->message, keys);
  if (!clear) return clear.error();
  out->message = std::move(*clear);
  return out;
}

error error_of_message(const error& failure, mailbox_id mailbox, sequence at) {
  return with_context(
      "message " + std::to_string(at.value) + " of mailbox " + std::to_string(mailbox.value) + ": ", failure);
}

result<erased_records> erase_messages(cursor& messages, mailbox_id mailbox, sequence_range which,
                                      std::size_t count_max, std::size_t size_max) {
  erased_records out;
  auto item = messages.seek(message_key{mailbox, which.first});
  const auto inside = [&] {
    return item && *item && message_key::mailbox_of((*item)->key) == mailbox &&
           message_key::sequence_of((*item)->key) <= which.last;
  };
  for (; inside() && out.count < count_max && out.size < size_max; ++out.count) {
    out.size += (*item)->value.size();
    const auto at = message_key::sequence_of((*item)->key);
    const auto place = place_referred_to(**item);
    if (auto r = messages.erase(); !r) return r.error();
    if (!place) {
      item = messages.next();
      continue;
    }
    const auto shared = release_shared(messages, *place);
    if (!shared) return shared;
    out.count += std::min(shared->count, count_max - out.count - 1);
    out.size += shared->size;
    item = messages.seek(message_key{mailbox, at});
  }
  if (!item) return item.error();
  if (inside()) out.rest = message_key::sequence_of((*item)->key);
  return out;
}

}  // namespace posthorn
