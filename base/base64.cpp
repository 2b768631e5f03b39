#include "base/base64.hpp"

#include <sodium.h>

#include <algorithm>

namespace posthorn {

namespace {

int sodium_variant_of(base64_form form) {
  return form == base64_form::url_safe ? sodium_base64_VARIANT_URLSAFE_NO_PADDING
                                       : sodium_base64_VARIANT_ORIGINAL;
}

std::optional<std::string> decode_canonical_base64(std::string_view text, base64_form form) {
  // libsodium 1.0.18 takes a byte above 127 for a digit, and skips a zero byte like a line break.
  if (std::ranges::any_of(text, [](unsigned char c) { return c == 0 || c > 127; })) return std::nullopt;
  std::string out(text.size() / 4 * 3 + 3, '\0');
  std::size_t size = 0;
  const char* const skipped = form == base64_form::multiline ? "\r\n" : nullptr;
  // Without a pointer for the end, libsodium fails unless it has read the whole text.
  if (!text.empty() &&
      sodium_base642bin(reinterpret_cast<unsigned char*>(out.data()), out.size(), text.data(), text.size(),
                        skipped, &size, nullptr, sodium_variant_of(form)) != 0) {
    return std::nullopt;
  }
  out.resize(size);
  return out;
}

}  // namespace

std::string base64_of(std::string_view bytes, base64_form form) {
  const int variant = sodium_variant_of(form);
  std::string out(sodium_base64_encoded_len(bytes.size(), variant), '\0');
  sodium_bin2base64(out.data(), out.size(), reinterpret_cast<const unsigned char*>(bytes.data()),
                    bytes.size(), variant);
  out.pop_back();  // the terminating zero
  return out;
}

std::optional<std::string> octets_of_base64(std::string_view text, base64_form form) {
  if (form != base64_form::noncanonical) return decode_canonical_base64(text, form);
  // libsodium rejects unused bits that are set, so they are cleared first.
  constexpr std::string_view alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  const std::size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
  const auto digits = text.substr(0, text.size() - padding);
  if (digits.find_first_not_of(alphabet) != std::string_view::npos) return std::nullopt;
  std::string canonical{text};
  if (!digits.empty()) {
    const auto unused_bits = 2 * padding;
    canonical[digits.size() - 1] = alphabet[alphabet.find(digits.back()) >> unused_bits << unused_bits];
  }
  return decode_canonical_base64(canonical, form);
}

}  // namespace posthorn
