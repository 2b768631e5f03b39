#include "mailbox/queue/encrypted_annotations.hpp"

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

// No AMQP 1.0 value begins with this byte.
constexpr char encrypted_annotations_marker = '\xFF';

}  // namespace

void encrypt_annotations(std::span<past_deliveries::returned_message> messages, encryptor& cipher) {
  for (auto& one : messages) {
    auto& text = one.change.annotations;
    if (!text.empty()) text = encrypted_annotations_marker + cipher.encrypt(content_kind::annotation, text);
  }
}

result<void> decrypt_annotations(std::span<past_deliveries::returned_message> messages,
                                 const key_ring& keys) {
  for (auto& one : messages) {
    auto& text = one.change.annotations;
    if (!text.starts_with(encrypted_annotations_marker)) continue;
    auto clear = keys.decrypt(content_kind::annotation, std::string_view{text}.substr(1));
    if (!clear && !is_unknown_key(clear.error()))
      return corrupted("the annotations of message " + std::to_string(one.at.value) + ": " +
                       clear.error().text);
    text = clear ? std::move(*clear) : std::string{};
  }
  return {};
}

result<void> check_annotations(std::span<const past_deliveries::returned_message> messages,
                               const key_ring& keys) {
  if (!keys.has_keys()) return {};
  for (auto copy : messages) {
    if (auto r = decrypt_annotations({&copy, 1}, keys); !r) return r;
  }
  return {};
}

}  // namespace posthorn
