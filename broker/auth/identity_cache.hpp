// Remembers recent successful logins. It stores a keyed hash of name and password, under a key that exists only in memory.
//
// Threads   the caller serializes all calls.
#pragma once

#include "access/identity.hpp"
#include "access/password.hpp"

#include <chrono>
#include <deque>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

namespace posthorn {

class identity_cache {
public:
  using instant = std::chrono::steady_clock::time_point;
  // Compiled grants take most of the memory, so an entry weighs one plus the number of its grants.
  static constexpr std::size_t weight_max = 20'000;

  explicit identity_cache(std::chrono::milliseconds lifetime) : lifetime_{lifetime} {}

  // Returns null for an unknown login. One without a password differs from every login with one.
  [[nodiscard]] identity_ptr find(std::string_view name, const std::optional<secret>& password, instant now);
  // Evicts the oldest entries if the cache is full.
  void insert(const identity_ptr& who, const std::optional<secret>& password, instant now);
  void expire(instant now);

private:
  using digest = login_cache::key;

  [[nodiscard]] digest digest_of(std::string_view name, const std::optional<secret>& password) const;

  const std::chrono::milliseconds lifetime_;
  const login_cache::key key_ = login_cache::new_key();
  std::map<digest, identity_ptr> entries_;
  std::deque<std::pair<instant, digest>> expiries_;  // one for each entry, oldest first
  std::size_t weight_ = 0;
};

}  // namespace posthorn
