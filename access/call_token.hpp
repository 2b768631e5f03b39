// A call token lets a stranger call named handlers of named actors for a short time: docs/services/live.md.
//
// A local user issues it. It is sealed like a session token (access/session_token.hpp), with another key. So the node
// stores nothing, and whatever ends the issuer's sessions also ends its tokens.
//
// Threads   plain values.
#pragma once

#include "access/session_token.hpp"
#include "base/result.hpp"
#include "mailbox/message/calling_user.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct token_rule {
  std::string kind;
  std::string id{};  // a whole id, or a prefix that is empty or ends with a separator
  bool is_prefix = false;
  std::vector<std::string> handlers{}, outputs{};
  bool allows_result = false, allows_cancel = false;
  // A rule for a list or an index has these two, and nothing else but its kind.
  std::string list{}, value{};

  // Returns true if it allows a message, which has the token's subject as its user.
  [[nodiscard]] bool allows_calls() const noexcept {
    return !handlers.empty() || allows_result || allows_cancel;
  }

  friend bool operator==(const token_rule&, const token_rule&) = default;
};

struct call_token {
  static constexpr std::string_view prefix = "pht_";
  static constexpr std::size_t text_size_max = std::size_t{6} << 10U, claims_size_max = 1024, rules_max = 32;
  static constexpr std::int64_t lifetime_min = 1000, lifetime_max = 3'600'000;

  std::string subject;
  std::string claims = "{}";        // a JSON object
  std::int64_t lifetime = 600'000;  // in milliseconds
  std::vector<token_rule> rules{};
  // The node sets the rest.
  std::string issuer{};
  std::int64_t expires_at = 0;  // milliseconds since 1970
  std::uint64_t epoch = 0;      // see `session_token::epoch`

  // `actor` is "kind/id". `type` is that of the message, and may be `posthorn.join`, `posthorn.cancel` or
  // `posthorn.poll`.
  [[nodiscard]] bool allows_message(std::string_view actor, std::string_view type) const;
  [[nodiscard]] bool allows_output(std::string_view actor, std::string_view output) const;
  [[nodiscard]] bool allows_list(std::string_view kind, std::string_view list, std::string_view value) const;

  [[nodiscard]] calling_user user() const { return {subject, "token", issuer, claims}; }
  // Names the holder. Its limits and its idempotency keys belong to this name, which no user can have.
  [[nodiscard]] std::string account() const;
  [[nodiscard]] bool is_revoked(const session_token_registry& registry) const;
  // Returns what `read_call_token` reads.
  [[nodiscard]] std::string json() const;

  friend bool operator==(const call_token&, const call_token&) = default;
};

[[nodiscard]] constexpr bool is_call_token(std::string_view text) noexcept {
  return text.starts_with(call_token::prefix);
}

// Reads the arguments of `tokens.create`. Returns `refused` with the cause.
[[nodiscard]] result<call_token> read_call_token(std::string_view json);
// `key` has the form of `new_pass_key`. Returns `refused` if the token would be too long.
[[nodiscard]] result<std::string> seal_call_token(const call_token& token, const std::string& key);
// Returns nullopt if the text was not sealed with this key, or has been modified. It does not check the expiry.
[[nodiscard]] std::optional<call_token> open_call_token(std::string_view text, const std::string& key);

}  // namespace posthorn
