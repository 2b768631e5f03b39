#include "mailbox/message/envelope.hpp"

#include "mailbox/envelope.capnp.h"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/exception.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <new>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t word_size = sizeof(capnp::word);

constexpr std::size_t rounded_up(std::size_t bytes) noexcept {
  return (bytes + word_size - 1) / word_size * word_size;
}

std::span<const std::byte> as_bytes(std::string_view text) noexcept {
  return {reinterpret_cast<const std::byte*>(text.data()), text.size()};
}

// This root pointer says: one word of data and four pointers follow at once.
constexpr std::uint64_t own_root = std::uint64_t{4} << 48U | std::uint64_t{1} << 32U;
// With native metadata, a fifth pointer follows.
constexpr std::uint64_t native_root = own_root + (std::uint64_t{1} << 48U);
constexpr std::size_t native_field = 4;
constexpr unsigned origin_mask = 0x1FU;

// Every envelope begins with these seven words of Cap'n Proto's encoding, and the bytes of its fields follow in their order.
// The library reads them but does not write them: its builder took 6 % of a busy node's time. A test holds both to the same bytes.
struct head {
  std::uint32_t more_segments = 0, segment_words = 0;
  std::uint64_t root = own_root;
  std::uint16_t flags = 0, failures = 0;
  std::uint32_t fan_out = 0;
  std::array<std::uint64_t, 4> fields{};  // exchange, routing key, properties, body; 0 if empty
};
static_assert(std::endian::native == std::endian::little, "the encoding's numbers are little-endian");
constexpr std::size_t fixed_size = sizeof(head);
static_assert(fixed_size == 7 * word_size);

// The bit of a Bool is its place among the Bools of envelope.capnp.
std::uint16_t flags_of(bool persistent, const envelope_marks& marks, const envelope_source& source) noexcept {
  return static_cast<std::uint16_t>((persistent ? 1U : 0U) | (marks.dead_lettered ? 2U : 0U) |
                                    (marks.by_key_alone ? 8U : 0U) | (source.text ? 16U : 0U) |
                                    static_cast<unsigned>(source.origin) << 8U);
}

// The pointer of a field to `size` bytes, which stand `offset` bytes behind the beginning of the head.
std::uint64_t pointer_to_bytes(std::size_t field, std::size_t offset, std::size_t size) noexcept {
  constexpr std::uint64_t is_list = 1, of_bytes = 2;
  const auto words_between = (offset - offsetof(head, fields)) / word_size - field - 1;
  return (size << 3U | of_bytes) << 32U | words_between << 2U | is_list;
}

bool has_own_layout(std::span<const std::byte> bytes) noexcept {
  constexpr std::uint32_t one_segment = 0;
  return std::memcmp(bytes.data(), &one_segment, sizeof one_segment) == 0 &&
         (std::memcmp(bytes.data() + word_size, &own_root, word_size) == 0 ||
          std::memcmp(bytes.data() + word_size, &native_root, word_size) == 0);
}

error impossible_envelope_size(std::size_t size) {
  return corrupted("an envelope cannot have " + std::to_string(size) + " bytes");
}

}  // namespace

envelope* envelope::allocate(std::size_t size) {
  static_assert(sizeof(envelope) % alignof(capnp::word) == 0, "the words stand right behind the object");
  static_assert(alignof(envelope) <= __STDCPP_DEFAULT_NEW_ALIGNMENT__);
  return new (::operator new(sizeof(envelope) + size)) envelope{size};
}

void envelope::destroy(const envelope* e) noexcept {
  e->~envelope();
  ::operator delete(const_cast<envelope*>(e));
}

envelope::part envelope::native_part() const noexcept {
  std::uint64_t pointer = 0;
  std::memcpy(&pointer, words() + fixed_size, word_size);
  const auto words_between = (pointer & 0xFFFF'FFFFU) >> 2U;
  return {static_cast<std::uint32_t>(fixed_size + (words_between + 1) * word_size),
          static_cast<std::uint32_t>(pointer >> 35U)};
}

result<envelope_ptr> envelope::read(std::span<const std::byte> stored) {
  if (stored.empty() || stored.size() > body_size_max + metadata_size_max)
    return impossible_envelope_size(stored.size());
  boost::intrusive_ptr<envelope> made{allocate(stored.size())};
  std::memcpy(made->words(), stored.data(), stored.size());
  return parse(std::move(made));
}

result<envelope_ptr> envelope::parse(boost::intrusive_ptr<envelope> made) {
  const auto stored = made->bytes();
  if (stored.size() < fixed_size || stored.size() % word_size != 0)
    return impossible_envelope_size(stored.size());
  try {
    const auto words =
        kj::arrayPtr(reinterpret_cast<const capnp::word*>(made->words()), stored.size() / word_size);
    capnp::ReaderOptions limits;
    limits.traversalLimitInWords = words.size() + 16;
    limits.nestingLimit = 4;
    capnp::FlatArrayMessageReader reader{words, limits};
    if (reader.getEnd() != words.end()) return corrupted("bytes follow the end of an envelope");
    const auto fields = reader.getRoot<wire::Envelope>();
    const auto part_of = [&](capnp::Data::Reader data) -> part {
      if (data.size() == 0) return {};
      const auto offset = reinterpret_cast<const std::byte*>(data.begin()) - made->words();
      return {static_cast<std::uint32_t>(offset), static_cast<std::uint32_t>(data.size())};
    };
    made->exchange_ = part_of(fields.getExchange());
    made->routing_key_ = part_of(fields.getRoutingKey());
    made->properties_ = part_of(fields.getProperties());
    made->body_ = part_of(fields.getBody());
    made->persistent_ = fields.getPersistent();
    made->is_fanned_out_ = fields.getFanOut() != 0;
    made->marks_ = {fields.getDeadLettered(), fields.getByKeyAlone(),
                    std::max<std::uint16_t>(fields.getFailures(), fields.getDeliveredBefore() ? 1 : 0)};
    if (fields.getOrigin() > static_cast<std::uint8_t>(message_origin::stomp))
      return corrupted("an envelope has an unknown origin");
    made->origin_ = fields.getOrigin() & origin_mask;
    made->is_text_ = fields.getText();
    if (fields.hasNative()) {
      const auto native = part_of(fields.getNative());
      if (stored.size() == fixed_size || native.size > native_size_max ||
          made->native_part().offset != native.offset || made->native_part().size != native.size)
        return corrupted("an envelope's native metadata is misplaced or too large");
      made->has_native_ = true;
    }
  } catch (const kj::Exception& e) {
    return corrupted(std::string{"not an envelope: "} + e.getDescription().cStr());
  }
  if (made->exchange_.size > name_size_max || made->routing_key_.size > name_size_max) {
    return corrupted("an envelope's exchange or routing key is longer than 255 bytes");
  }
  return envelope_ptr{std::move(made)};
}

std::uint32_t envelope::fan_out_number() const {
  if (!is_fanned_out_) return 0;
  if (is_encrypted()) return encrypted_fan_out_number();
  capnp::FlatArrayMessageReader reader{
      kj::arrayPtr(reinterpret_cast<const capnp::word*>(words()), size_ / word_size)};
  return reader.getRoot<wire::Envelope>().getFanOut();
}

// It is inlined, so that the constructor without a source pays nothing for one.
[[gnu::always_inline]] inline void envelope_builder::begin(std::string_view exchange,
                                                           std::string_view routing_key,
                                                           std::span<const std::byte> properties,
                                                           bool persistent, const envelope_marks& marks,
                                                           const envelope_source& source) {
  const auto body_size = missing_;
  expects(exchange.size() <= envelope::name_size_max && routing_key.size() <= envelope::name_size_max &&
              properties.size() <= envelope::properties_size_max && body_size <= envelope::body_size_max &&
              source.native.size() <= envelope::native_size_max,
          "an envelope's parts are within their limits");
  std::size_t offset = source.native.empty() ? fixed_size : fixed_size + word_size;
  const std::size_t body_offset = offset + rounded_up(exchange.size()) + rounded_up(routing_key.size()) +
                                  rounded_up(properties.size()) + rounded_up(source.native.size());
  const std::size_t size = body_offset + rounded_up(body_size);
  made_.reset(envelope::allocate(size));
  auto& made = *made_;
  auto* words = made.words();
  // Padding is zero. The body is about to be overwritten, so only its last word is cleared.
  std::memset(words + fixed_size, 0, body_offset - fixed_size);
  if (body_size % word_size != 0) std::memset(words + size - word_size, 0, word_size);

  head first{.segment_words = static_cast<std::uint32_t>(size / word_size - 1),
             .flags = flags_of(persistent, marks, source),
             .failures = marks.failures};
  const auto reserve = [&](std::size_t field, std::size_t field_size) -> envelope::part {
    if (field_size == 0) return {};
    first.fields[field] = pointer_to_bytes(field, offset, field_size);
    const auto begin = std::exchange(offset, offset + rounded_up(field_size));
    return {static_cast<std::uint32_t>(begin), static_cast<std::uint32_t>(field_size)};
  };
  const auto write = [&](std::size_t field, std::span<const std::byte> bytes) {
    const auto part = reserve(field, bytes.size());
    std::copy(bytes.begin(), bytes.end(), words + part.offset);
    return part;
  };
  made.exchange_ = write(0, as_bytes(exchange));
  made.routing_key_ = write(1, as_bytes(routing_key));
  made.properties_ = write(2, properties);
  if (!source.native.empty()) {
    first.root = native_root;
    const auto pointer = pointer_to_bytes(native_field, offset, source.native.size());
    std::memcpy(words + fixed_size, &pointer, word_size);
    std::memcpy(words + offset, source.native.data(), source.native.size());
    offset = body_offset;
    made.has_native_ = true;
  }
  if (source.text) made.is_text_ = true;
  if (source.origin != message_origin::amqp091)
    made.origin_ = static_cast<unsigned>(source.origin) & origin_mask;
  made.body_ = reserve(3, body_size);
  made.persistent_ = persistent;
  made.marks_ = marks;
  std::memcpy(words, &first, sizeof first);
  next_ = words + made.body_.offset;
}

envelope_builder::envelope_builder(std::string_view exchange, std::string_view routing_key,
                                   std::span<const std::byte> properties, bool persistent,
                                   std::size_t body_size, const envelope_marks& marks)
    : missing_{body_size} {
  begin(exchange, routing_key, properties, persistent, marks, {});
}

envelope_builder::envelope_builder(std::string_view exchange, std::string_view routing_key,
                                   std::span<const std::byte> properties, bool persistent,
                                   std::size_t body_size, const envelope_marks& marks,
                                   const envelope_source& source)
    : missing_{body_size} {
  begin(exchange, routing_key, properties, persistent, marks, source);
}

envelope_builder::envelope_builder(const envelope& model, std::size_t body_size,
                                   const envelope_changes& changes)
    : envelope_builder{changes.exchange.value_or(model.exchange()),
                       changes.routing_key.value_or(model.routing_key()),
                       changes.properties.value_or(model.properties()),
                       changes.persistent.value_or(model.persistent()),
                       body_size,
                       changes.marks.value_or(model.marks()),
                       changes.source.value_or(model.source())} {
  expects(!model.is_encrypted(), "a message is decrypted before it is copied");
}

void envelope_builder::append_body(std::span<const std::byte> piece) {
  expects(piece.size() <= missing_, "no more of a body comes than was announced");
  if (piece.empty()) return;
  std::memcpy(next_, piece.data(), piece.size());
  next_ += piece.size();
  missing_ -= piece.size();
}

envelope_ptr envelope_builder::finish() {
  expects(made_ != nullptr && missing_ == 0, "an envelope is finished once, when its body is complete");
  return envelope_ptr{std::move(made_)};
}

envelope_ptr make_envelope(std::string_view exchange, std::string_view routing_key,
                           std::span<const std::byte> properties, bool persistent,
                           std::span<const std::byte> body, const envelope_marks& marks,
                           const envelope_source& source) {
  envelope_builder builder{exchange, routing_key, properties, persistent, body.size(), marks, source};
  builder.append_body(body);
  return builder.finish();
}

envelope_ptr copy_envelope(const envelope& model, const envelope_changes& changes) {
  const auto body = changes.body.value_or(model.body());
  envelope_builder builder{model, body.size(), changes};
  builder.append_body(body);
  return builder.finish();
}

envelope_ptr fanned_out(envelope_ptr message, std::uint32_t number) {
  if (message->is_fanned_out_) return message;
  if (message->is_shared() || !has_own_layout(message->bytes())) {
    const auto copy = copy_envelope(*message);
    copy->set_trace_mark(message->trace_mark());
    message = copy;
  }
  auto& own = const_cast<envelope&>(*message);
  if (number == 0) number = 1;
  std::memcpy(own.words() + offsetof(head, fan_out), &number, sizeof number);
  own.is_fanned_out_ = true;
  return message;
}

}  // namespace posthorn
