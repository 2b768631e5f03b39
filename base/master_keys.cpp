#include "base/master_keys.hpp"

#include "base/base64.hpp"
#include "base/saved_text.hpp"

#include <sodium.h>
#include <boost/endian/conversion.hpp>

#include <algorithm>
#include <array>
#include <optional>

namespace posthorn {

namespace {

std::uint32_t master_id_of(const secret_key& key) {
  return boost::endian::load_little_u32(key.derive("id").view().data());
}

std::string key_digits(std::span<const unsigned char> bytes) {
  std::string out(2 * bytes.size(), '\0');
  sodium_bin2hex(out.data(), out.size() + 1, bytes.data(), bytes.size());
  return out;
}

// A text of 32 bytes is a password or half a key. Random bytes are all ASCII once in 2^32 times.
bool is_raw_key(std::string_view file) {
  return file.size() == secret_key::size &&
         std::any_of(file.begin(), file.end(), [](unsigned char byte) { return byte > 127; });
}

std::string_view key_in_line(std::string_view line) {
  constexpr std::string_view blanks = " \t\r";
  line = line.substr(0, line.find('#'));
  const auto first = line.find_first_not_of(blanks);
  if (first == std::string_view::npos) return {};
  return line.substr(first, line.find_last_not_of(blanks) + 1 - first);
}

std::optional<secret_key> decode_master_key(std::string_view text) {
  const bool is_hexadecimal = text.size() == 2 * secret_key::size;
  auto bytes = is_hexadecimal ? std::string(secret_key::size, '\0')
                              : octets_of_base64(text, base64_form::strict).value_or("");
  const wipe_guard wipe{bytes};
  if (is_hexadecimal && sodium_hex2bin(reinterpret_cast<unsigned char*>(bytes.data()), bytes.size(),
                                       text.data(), text.size(), nullptr, nullptr, nullptr) != 0)
    return std::nullopt;
  if (bytes.size() != secret_key::size) return std::nullopt;
  return secret_key::of(bytes);
}

error invalid_key_file(const std::string& what) {
  return refused(what +
                 "; a key has 64 hexadecimal digits or 44 characters of Base64, and `posthorn keys generate` "
                 "creates one");
}

}  // namespace

result<void> master_keys::add(std::string_view file) {
  if (is_raw_key(file)) return add_key(secret_key::of(file));
  auto text = saved_text(file);
  if (!text) return invalid_key_file("it is neither text nor 32 random bytes");
  const wipe_guard wipe{*text};
  bool has_key = false;
  std::string_view rest = *text;
  for (std::size_t number = 1; !rest.empty(); ++number) {
    const auto line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    const auto encoded = key_in_line(line);
    if (encoded.empty()) continue;
    const auto key = decode_master_key(encoded);
    if (!key) return invalid_key_file("line " + std::to_string(number) + " is not a key");
    if (auto added = add_key(*key); !added) return added;
    has_key = true;
  }
  if (!has_key) return invalid_key_file("it has no key");
  return {};
}

result<void> master_keys::add_key(const secret_key& key) {
  const auto id = master_id_of(key);
  if (const auto* known = find(id)) {
    if (known->bytes() == key.bytes()) return {};
    return refused("two keys have the id " + key_name(id) + ": replace the new one");
  }
  if (ids_.size() == count_max)
    return refused("there are more than " + std::to_string(count_max) +
                   " keys: remove those that are not in use");
  ids_.push_back(id);
  keys_.push_back(key);
  return {};
}

const secret_key* master_keys::find(std::uint32_t id) const noexcept {
  const auto found = std::find(ids_.begin(), ids_.end(), id);
  return found == ids_.end() ? nullptr : &keys_[static_cast<std::size_t>(found - ids_.begin())];
}

std::string generate_master_key() {
  const auto key = secret_key::random();
  return key_digits(key.view()) + "  # id " + key_name(master_id_of(key)) + '\n';
}

std::string key_name(std::uint32_t id) {
  std::array<unsigned char, sizeof id> bytes{};
  boost::endian::store_big_u32(bytes.data(), id);
  return key_digits(bytes);
}

std::string key_names(std::span<const std::uint32_t> ids) {
  std::string out;
  for (const auto id : ids) out += (out.empty() ? "" : ", ") + key_name(id);
  return out.empty() ? "none" : out;
}

error missing_master_key(std::string_view what, std::uint32_t needed,
                         std::span<const std::uint32_t> present) {
  return {errc::refused,
          std::string{what} + " is encrypted with the master key " + key_name(needed) +
              (present.empty() ? ", but no key is configured"
                               : ", which is not among the configured keys (" + key_names(present) + ")") +
              ": provide it through store.key_file, store.key_command or the systemd credential posthorn.key",
          error_detail::master_key};
}

bool is_master_key_error(const error& failure) noexcept {
  return failure.code == errc::refused && failure.detail == error_detail::master_key;
}

}  // namespace posthorn
