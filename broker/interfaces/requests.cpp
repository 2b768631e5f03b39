#include "broker/interfaces/requests.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>

namespace posthorn::requests {

std::string scoped_digest(std::string_view account, std::string_view key) {
  const auto both = std::to_string(account.size()).append(1, ':').append(account).append(key);
  std::array<unsigned char, crypto_hash_sha256_BYTES> digest{};
  crypto_hash_sha256(digest.data(), reinterpret_cast<const unsigned char*>(both.data()), both.size());
  std::array<char, 2 * crypto_hash_sha256_BYTES + 1> digits{};
  return sodium_bin2hex(digits.data(), digits.size(), digest.data(), digest.size());
}

std::string correlation_for(std::string_view actor, std::string_view prefix, std::string_view rest) {
  return std::string{prefix}.append(std::to_string(lasting_hash(actor))).append(1, '.').append(rest);
}

std::string_view rest_of(std::string_view correlation, std::string_view actor, std::string_view prefix) {
  if (!correlation.starts_with(prefix)) return {};
  const auto start = correlation_for(actor, prefix, {});
  return correlation.starts_with(start) ? correlation.substr(start.size()) : std::string_view{};
}

options options::of(std::span<const std::byte> properties) {
  options out;
  if (!has_headers(properties)) return out;
  const auto headers = decode_table(headers_of(properties));
  if (!headers) return out;
  // Any client can set these headers, and sums with them must not overflow.
  const auto time_in = [](const field_value& value) {
    return std::clamp<std::int64_t>(as_integer(value).value_or(0), 0, INT64_MAX / 2);
  };
  for (const auto& [name, value] : *headers) {
    if (name == reply_always_header) out.replies_always = as_bool(value).value_or(false);
    if (name == optional_header) out.is_optional = as_bool(value).value_or(false);
    if (name == deferred_header) out.is_deferred = as_bool(value).value_or(false);
    if (name == reply_only_header) out.is_reply_only = true;
    if (name == not_found_header) out.is_not_found = true;
    if (name == shared_key_header) out.has_shared_key = true;
    if (name == key_header) out.key = as_string(value).value_or("");
    if (name == deadline_header) out.deadline = as_integer(value).value_or(0);
    if (name == call_id_header) out.call_id = as_string(value).value_or("");
    if (name == refused_header) out.is_refused = as_bool(value).value_or(false);
    if (name == retried_header) out.is_retried = as_bool(value).value_or(false);
    if (name == only_run_header) out.only_run = time_in(value);
    if (name == started_header) out.started_at = time_in(value);
    if (name == cancelled_header) out.cancelled_at = time_in(value);
    if (name == key_retention_header) out.key_ttl = time_in(value);
    if (name == first_open_header) out.first_open = time_in(value);
    if (name == undone_header) out.undone_at = time_in(value);
  }
  out.replies_always = out.replies_always || !out.key.empty();
  return out;
}

}  // namespace posthorn::requests
