#include "mailbox/message/encrypted_envelope.hpp"

#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

namespace posthorn {

namespace {

// The letters "ENC1". As a Cap'n Proto segment count, this exceeds the size of any envelope.
constexpr std::uint32_t encrypted_marker = 0x31434E45;

// The ciphertext and the address follow it.
struct encrypted_header {
  static constexpr unsigned is_persistent = 1, has_priority = 2;

  std::uint32_t marker = encrypted_marker;
  std::uint32_t fan_out = 0, body_size = 0, properties_size = 0;
  std::uint8_t flags = 0, priority = 0;
  std::uint16_t address_size = 0;

  friend bool operator==(const encrypted_header&, const encrypted_header&) = default;
};
static_assert(sizeof(encrypted_header) + cipher_overhead == encrypted_envelope_overhead);

encrypted_header encrypted_header_in(std::span<const std::byte> stored) noexcept {
  encrypted_header out;
  std::memcpy(&out, stored.data(), sizeof out);
  return out;
}

bool has_encrypted_header(std::span<const std::byte> stored) noexcept {
  if (stored.size() <= encrypted_envelope_overhead) return false;
  const auto first = encrypted_header_in(stored);
  return first.marker == encrypted_marker && first.address_size < stored.size() - encrypted_envelope_overhead;
}

encrypted_header encrypted_header_for(const envelope& message) {
  const auto sizes = sizes_of(message);
  return {.fan_out = message.fan_out_number(),
          .body_size = sizes.body,
          .properties_size = sizes.properties,
          .flags = static_cast<std::uint8_t>((message.persistent() ? encrypted_header::is_persistent : 0U) |
                                             (sizes.priority ? encrypted_header::has_priority : 0U)),
          .priority = sizes.priority.value_or(0)};
}

std::string_view whole_text_of(const envelope& message) noexcept {
  return {reinterpret_cast<const char*>(message.bytes().data()), message.bytes().size()};
}

std::string_view clear_address_of(const envelope& encrypted) {
  const auto all = whole_text_of(encrypted);
  return all.substr(all.size() - encrypted_header_in(encrypted.bytes()).address_size);
}

}  // namespace

// Lets the cipher write directly into a new envelope.
class envelope_buffer {
public:
  explicit envelope_buffer(std::size_t size) : made_{envelope::allocate(size)} {}

  [[nodiscard]] std::span<char> bytes() const noexcept {
    return {reinterpret_cast<char*>(made_->words()), made_->size_};
  }
  [[nodiscard]] result<envelope_ptr> finish_clear() { return envelope::parse(std::move(made_)); }
  [[nodiscard]] envelope_ptr finish_encrypted(const encrypted_header& first) noexcept {
    std::memcpy(made_->words(), &first, sizeof first);
    made_->origin_ = envelope::encrypted_origin;
    made_->persistent_ = (first.flags & encrypted_header::is_persistent) != 0;
    made_->is_fanned_out_ = first.fan_out != 0;
    return envelope_ptr{std::move(made_)};
  }

private:
  boost::intrusive_ptr<envelope> made_;
};

result<envelope_ptr> envelope::read_stored(std::span<const std::byte> stored) {
  if (!has_encrypted_header(stored)) return read(stored);
  const auto first = encrypted_header_in(stored);
  if (stored.size() > body_size_max + metadata_size_max ||
      std::max(first.body_size, first.properties_size) > clear_size_of(stored))
    return corrupted("an encrypted envelope has invalid sizes");
  envelope_buffer out{stored.size()};
  std::memcpy(out.bytes().data(), stored.data(), stored.size());
  return out.finish_encrypted(first);
}

std::uint32_t envelope::encrypted_fan_out_number() const noexcept {
  return encrypted_header_in(bytes()).fan_out;
}

envelope_ptr encrypt_envelope(const envelope& message, encryptor& cipher) {
  expects(!message.is_encrypted(), "a message is encrypted once");
  envelope_buffer buffer{message.bytes().size() + encrypted_envelope_overhead};
  const auto ciphertext = buffer.bytes().subspan(sizeof(encrypted_header));
  if (message.is_fanned_out()) {
    cipher.encrypt_repeatably(content_kind::message, whole_text_of(message), ciphertext);
  } else {
    cipher.encrypt(content_kind::message, whole_text_of(message), ciphertext);
  }
  auto out = buffer.finish_encrypted(encrypted_header_for(message));
  out->set_trace_mark(message.trace_mark());
  return out;
}

result<envelope_ptr> decrypt_envelope(envelope_ptr stored, const key_ring& keys) {
  if (!stored->is_encrypted()) return stored;
  envelope_buffer buffer{clear_size_of(stored->bytes())};
  const auto ciphertext =
      whole_text_of(*stored).substr(sizeof(encrypted_header), buffer.bytes().size() + cipher_overhead);
  if (auto r = keys.decrypt(content_kind::message, ciphertext, buffer.bytes()); !r) return r.error();
  auto out = buffer.finish_clear();
  if (!out) return out;
  // The tag does not cover the header, so the header is compared with the message.
  auto first = encrypted_header_in(stored->bytes());
  first.address_size = 0;
  if (first != encrypted_header_for(**out))
    return corrupted("the header of an encrypted message was altered");
  if (const auto to = clear_address_of(*stored); !to.empty()) return with_address(to, **out);
  (*out)->set_trace_mark(stored->trace_mark());
  return out;
}

result<envelope_ptr> decrypt_if_possible(const envelope_ptr& stored, const key_ring& keys) {
  if (!keys.has_keys()) return stored;
  auto out = decrypt_envelope(stored, keys);
  if (!out && is_unknown_key(out.error())) return stored;
  return out;
}

envelope_ptr with_clear_address(std::string_view to, const envelope& encrypted) {
  expects(encrypted.is_encrypted(), "a clear envelope has its address in its properties");
  expects(to.size() <= UINT16_MAX, "an address is a few names long");
  auto first = encrypted_header_in(encrypted.bytes());
  const auto kept = whole_text_of(encrypted).substr(0, encrypted.bytes().size() - first.address_size);
  first.address_size = static_cast<std::uint16_t>(to.size());
  envelope_buffer out{kept.size() + to.size()};
  std::copy(to.begin(), to.end(), std::copy(kept.begin(), kept.end(), out.bytes().begin()));
  return out.finish_encrypted(first);
}

result<addressed_message> decrypt_addressed(const envelope_ptr& stored, const key_ring& keys) {
  const auto message = decrypt_envelope(stored, keys);
  if (message) return take_address(**message);
  const auto to = clear_address_of(*stored);
  if (to.empty() || !is_unknown_key(message.error())) return message.error();
  return addressed_message{std::string{to}, nullptr};
}

envelope_sizes sizes_of(const envelope& stored) {
  if (!stored.is_encrypted()) {
    return {static_cast<std::uint32_t>(stored.bytes().size()),
            static_cast<std::uint32_t>(stored.body().size()),
            std::max(static_cast<std::uint32_t>(stored.properties().size()), 2U),
            priority_of(stored.properties())};
  }
  const auto first = encrypted_header_in(stored.bytes());
  return {static_cast<std::uint32_t>(clear_size_of(stored.bytes())), first.body_size, first.properties_size,
          (first.flags & encrypted_header::has_priority) != 0 ? std::optional{first.priority} : std::nullopt};
}

std::size_t clear_size_of(std::span<const std::byte> stored) noexcept {
  if (!has_encrypted_header(stored)) return stored.size();
  return stored.size() - encrypted_envelope_overhead - encrypted_header_in(stored).address_size;
}

}  // namespace posthorn
