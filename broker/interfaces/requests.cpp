#include "broker/interfaces/requests.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

namespace posthorn::requests {
namespace {

// This part of a correlation id is the hash of its actor's name, and a dot.
class actor_tag {
public:
  explicit actor_tag(std::string_view actor) {
    auto* const end = std::to_chars(chars_.data(), &chars_.back(), lasting_hash(actor)).ptr;
    *end = '.';
    size_ = static_cast<std::size_t>(end + 1 - chars_.data());
  }
  [[nodiscard]] std::string_view text() const noexcept { return {chars_.data(), size_}; }

private:
  std::array<char, 21> chars_{};
  std::size_t size_ = 0;
};

// The members that do not fit the header's type keep their defaults.
struct option_value {
  bool flag = false;
  std::int64_t number = 0;
  std::string_view text{};
};

void set_option(options& out, std::string_view name, const option_value& value) {
  // Any client can set these headers, and sums with them must not overflow.
  const auto time = std::clamp<std::int64_t>(value.number, 0, INT64_MAX / 2);
  if (name == reply_always_header) out.replies_always = value.flag;
  if (name == optional_header) out.is_optional = value.flag;
  if (name == deferred_header) out.is_deferred = value.flag;
  if (name == reply_only_header) out.is_reply_only = true;
  if (name == not_found_header) out.is_not_found = true;
  if (name == shared_key_header) out.has_shared_key = true;
  if (name == key_header) out.key = value.text;
  if (name == former_key_header) out.former_key = value.text;
  if (name == deadline_header) out.deadline = value.number;
  if (name == call_id_header) out.call_id = value.text;
  if (name == refused_header) out.is_refused = value.flag;
  if (name == refused_repeat_header) out.is_refused_repeat = value.flag;
  if (name == unconfirmed_header) out.is_unconfirmed = value.flag;
  if (name == retried_header) out.is_retried = value.flag;
  if (name == only_run_header) out.only_run = time;
  if (name == started_header) out.started_at = time;
  if (name == cancelled_header) out.cancelled_at = time;
  if (name == key_retention_header) out.key_ttl = time;
  if (name == first_open_header) out.first_open = time;
  if (name == undone_header) out.undone_at = time;
  if (name == waits_until_header) out.waits_until = time;
  if (name == begin_by_header) out.begin_by = time;
  if (name == "x-death") out.is_dead_letter = true;
  if (name == reminder_header) out.reminder = value.text;
  if (name == key_seed_header) out.key_seed = static_cast<std::uint64_t>(value.number);
  if (name == received_header) out.received = value.text;
}

// Reads the types that the node itself writes, without building a table. Returns false at any other type. `table`
// has passed `check_table`.
bool set_plain_options(options& out, std::span<const std::byte> table) {
  const auto take = [&table](std::size_t size) {
    expects(size <= table.size(), "a checked table contains its values");
    return std::exchange(table, table.subspan(size)).data();
  };
  const auto take_text = [&take](std::size_t size) {
    return std::string_view{reinterpret_cast<const char*>(take(size)), size};
  };
  while (!table.empty()) {
    const auto name = take_text(std::to_integer<std::size_t>(*take(1)));
    option_value value;
    switch (std::to_integer<char>(*take(1))) {
      case 't': value.flag = *take(1) != std::byte{}; break;
      case 'l': value.number = static_cast<std::int64_t>(big_endian::load<std::uint64_t>(take(8))); break;
      case 'S': value.text = take_text(big_endian::load<std::uint32_t>(take(4))); break;
      default: return false;
    }
    set_option(out, name, value);
  }
  return true;
}

}  // namespace

std::string scoped_digest(std::string_view account, std::string_view key) {
  const auto both = std::to_string(account.size()).append(1, ':').append(account).append(key);
  std::array<unsigned char, crypto_hash_sha256_BYTES> digest{};
  crypto_hash_sha256(digest.data(), reinterpret_cast<const unsigned char*>(both.data()), both.size());
  std::array<char, 2 * crypto_hash_sha256_BYTES + 1> digits{};
  return sodium_bin2hex(digits.data(), digits.size(), digest.data(), digest.size());
}

std::string correlation_for(std::string_view actor, std::string_view prefix, std::string_view rest) {
  const actor_tag tag{actor};
  std::string out;
  out.reserve(prefix.size() + tag.text().size() + rest.size());
  out.append(prefix).append(tag.text()).append(rest);
  return out;
}

std::string_view rest_of(std::string_view correlation, std::string_view actor, std::string_view prefix) {
  if (!correlation.starts_with(prefix)) return {};
  const actor_tag tag{actor};
  const auto start = tag.text();
  correlation.remove_prefix(prefix.size());
  return correlation.starts_with(start) ? correlation.substr(start.size()) : std::string_view{};
}

options options::of(std::span<const std::byte> properties) {
  options out;
  if (!has_headers(properties)) return out;
  const auto table = headers_of(properties);
  if (!check_table(table)) return out;
  if (!set_plain_options(out, table)) {
    const auto headers = decode_table(table).value();
    for (const auto& [name, value] : headers)
      set_option(
          out, name,
          {as_bool(value).value_or(false), as_integer(value).value_or(0), as_string(value).value_or("")});
  }
  out.replies_always = out.replies_always || !out.key.empty();
  return out;
}

call call::of(std::span<const std::byte> properties) {
  return {options::of(properties), text_property(properties, property::type).value_or(""),
          correlation_id_of(properties).value_or(""), reply_to_of(properties).value_or("")};
}

}  // namespace posthorn::requests
