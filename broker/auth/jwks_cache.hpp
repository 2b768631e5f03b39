// The keys that a node trusts now, and when it must fetch the provider's keys again. The caller does the I/O.
//
// Threads   a plain value.
#pragma once

#include "broker/auth/signing_key.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class jwks_cache {
public:
  using time_point = std::chrono::steady_clock::time_point;
  using key_set = std::vector<signing_key>;

  static constexpr std::chrono::milliseconds fetch_gap_min{1000};
  static constexpr std::chrono::milliseconds retry_delay_max{8000};
  // An attacker who cuts the node off from its provider can keep a withdrawn key valid for no longer than this.
  static constexpr std::chrono::hours key_age_max{24};

  jwks_cache(key_set configured, std::chrono::milliseconds refresh_interval);

  void on_fetched(result<key_set> fetched, time_point now);

  // The configured keys and the provider's; never null.
  [[nodiscard]] const std::shared_ptr<const key_set>& keys() const noexcept { return keys_; }
  // Why the last fetch brought no keys; nullopt if it did, and before the first one ends.
  [[nodiscard]] const std::optional<std::string>& outage() const noexcept { return outage_; }
  [[nodiscard]] time_point next_fetch(bool is_key_missing) const noexcept;

private:
  key_set configured_;
  std::chrono::milliseconds refresh_interval_, retry_delay_ = fetch_gap_min;
  std::shared_ptr<const key_set> keys_;
  std::optional<std::string> outage_;
  std::optional<time_point> tried_at_;
  time_point fetched_at_{};
};

}  // namespace posthorn
