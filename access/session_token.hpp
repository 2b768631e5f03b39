// After somebody has signed in to the dashboard, the browser shows a pass instead of a password, and keeps it as a cookie.
//
// A pass is sealed with a key of the node. Nobody can read, change or make one without it. It names its user and says when it was
// given; the node keeps nothing of it, so that it is still good after a restart. What ends passes before their time is an epoch:
// the book of passes has one number for all, which grows whenever somebody's passes end, and a pass is good only if it is not older
// than that. The book also lists single passes whose browsers have signed out, until they would have ended anyway.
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
  // It ends so long after it was last renewed, and so long after its user has signed in.
  static constexpr std::chrono::milliseconds idle_max = std::chrono::hours{1};
  static constexpr std::chrono::milliseconds age_max = std::chrono::hours{12};

  std::string user;
  std::int64_t signed_in_at = 0, renewed_at = 0;  // milliseconds since 1970
  std::uint64_t epoch = 0;                        // of the book, when its user signed in
  bool is_secure = false;  // Its browser signed in over HTTPS, perhaps through a proxy.

  [[nodiscard]] bool is_over(std::int64_t now) const noexcept;

  friend bool operator==(const session_token&, const session_token&) = default;
};

class session_token_registry {
public:
  static constexpr std::size_t ended_max = 1000, signed_out_max = 1000;

  // Empty: nobody has ever signed in.
  [[nodiscard]] const std::string& key() const noexcept { return key_; }
  [[nodiscard]] std::uint64_t epoch() const noexcept { return epoch_; }
  // False: the passes of this user have ended since.
  [[nodiscard]] bool is_good(const session_token& pass) const;

  void begin(std::string key) { key_ = std::move(key); }
  // Ends all passes that this user has by now. False: nobody has any. Of very many users, all of them lose theirs.
  bool end_all_of(const std::string& user);

  // Ends one pass with all its copies and renewals. With `signed_out_max` of them listed, all passes of the user end instead.
  void end_one(const std::string& user, std::int64_t signed_in_at, std::int64_t now);

  // As it stands in the store. Nothing: it is none.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static std::optional<session_token_registry> of_text(std::string_view text);

  friend bool operator==(const session_token_registry&, const session_token_registry&) = default;

private:
  std::string key_;  // in hexadecimal digits
  std::uint64_t epoch_ = 0;
  std::uint64_t least_ = 0;  // passes of earlier epochs have ended, whoever has them
  std::map<std::string, std::uint64_t, std::less<>> ended_;  // the same of single users
  std::set<std::pair<std::int64_t, std::string>>
      signed_out_;  // Each pass is known by `signed_in_at` and its user.
};

// From the system's source of randomness.
[[nodiscard]] std::string new_pass_key();
// In letters, digits, '-' and '_', as a cookie may have them.
[[nodiscard]] std::string sealed(const session_token& pass, const std::string& key);
// Nothing: it was not sealed with this key, or has been changed.
[[nodiscard]] std::optional<session_token> unsealed(std::string_view text, const std::string& key);

using pass_book [[deprecated("use session_token_registry")]] = session_token_registry;
using browser_pass [[deprecated("use session_token")]] = session_token;

}  // namespace posthorn
