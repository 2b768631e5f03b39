// After a user signs in to the dashboard, the browser keeps a session token in a cookie and sends it instead
// of the password.
//
// A token is encrypted and authenticated with a key of the node, so it cannot be read, changed or forged
// without that key. It contains the user's name and the time of issue. The node does not store tokens, so
// they stay valid across a restart. Tokens are revoked by epoch: the registry has one counter, which grows
// whenever a user's tokens are revoked, and a token is valid only if it is not older than its user's last
// revocation. The registry also lists single tokens whose browsers have signed out, until they would have
// expired anyway.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

struct session_token {
  // A token expires `idle_max` after its last renewal, or `age_max` after its user signed in.
  static constexpr std::chrono::milliseconds idle_max = std::chrono::hours{1};
  static constexpr std::chrono::milliseconds age_max = std::chrono::hours{12};

  std::string user;                               // an account name (access/account_name.hpp)
  std::int64_t signed_in_at = 0, renewed_at = 0;  // milliseconds since 1970
  std::uint64_t epoch = 0;                        // the registry's epoch when the user signed in
  bool is_secure = false;  // Its browser signed in over HTTPS, perhaps through a proxy.
  // These two are set if an external back end has logged the user in.
  std::int64_t expires_at = 0;
  std::string packed_identity{};  // any bytes

  // The time after which no renewal keeps the token valid.
  [[nodiscard]] std::int64_t ends_at() const noexcept;
  [[nodiscard]] bool is_over(std::int64_t now) const noexcept;

  friend bool operator==(const session_token&, const session_token&) = default;
};

class session_token_registry {
public:
  static constexpr std::size_t ended_max = 1000, signed_out_max = 1000;

  // Empty if no user has ever signed in.
  [[nodiscard]] const std::string& key() const noexcept { return key_; }
  [[nodiscard]] std::uint64_t epoch() const noexcept { return epoch_; }
  // Returns false if the token has been revoked.
  [[nodiscard]] bool is_good(const session_token& pass) const;

  void begin(std::string key) { key_ = std::move(key); }
  // Revokes all current tokens of this user. Returns false if no token was ever issued. If `ended_max` other
  // users are already listed, the tokens of all users are revoked.
  bool end_all_of(const std::string& user);

  // Revokes one token with all its copies and renewals. If `signed_out_max` tokens are already listed,
  // revokes all tokens of the user instead.
  void end_one(const std::string& user, std::int64_t signed_in_at, std::int64_t now);

  // Converts to and from the stored form. `of_text` returns nullopt if the string is invalid.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static std::optional<session_token_registry> of_text(std::string_view text);

  friend bool operator==(const session_token_registry&, const session_token_registry&) = default;

private:
  std::string key_;  // in hexadecimal digits
  std::uint64_t epoch_ = 0;
  std::uint64_t least_ = 0;  // tokens of earlier epochs are revoked for all users
  std::map<std::string, std::uint64_t, std::less<>> ended_;  // the same limit for single users
  std::set<std::pair<std::int64_t, std::string>>
      signed_out_;  // A token is identified by `signed_in_at` and its user.
};

// Generates a key from the system's random source.
[[nodiscard]] std::string new_pass_key();
// Encrypts a token. The result contains only letters, digits, '-' and '_', so it is valid in a cookie.
[[nodiscard]] std::string sealed(const session_token& pass, const std::string& key);
// Returns nullopt if the string was not sealed with this key, or has been modified.
[[nodiscard]] std::optional<session_token> unsealed(std::string_view text, const std::string& key);

}  // namespace posthorn
