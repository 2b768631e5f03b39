#include "broker/auth/jwks_cache.hpp"

#include "base/backoff.hpp"

#include <algorithm>

namespace posthorn {

jwks_cache::jwks_cache(key_set configured, std::chrono::milliseconds refresh_interval)
    : configured_(std::move(configured)),
      refresh_interval_(refresh_interval),
      keys_(std::make_shared<const key_set>(configured_)) {
  expects(refresh_interval >= fetch_gap_min, "the refresh interval respects the rate limit");
}

void jwks_cache::on_fetched(result<key_set> fetched, time_point now) {
  tried_at_ = now;
  retry_delay_ =
      outage_ ? backoff_delay(retry_delay_, 1, std::min(retry_delay_max, refresh_interval_)) : fetch_gap_min;
  if (!fetched) {
    outage_ = fetched.error().text;
    if (now - fetched_at_ >= key_age_max) keys_ = std::make_shared<const key_set>(configured_);
    return;
  }
  outage_.reset();
  if (fetched->empty())
    outage_ = "the JWKS has no usable key: the provider must sign with EC, or RSA of 2048 bits or more";
  fetched_at_ = now;
  fetched->insert(fetched->end(), configured_.begin(), configured_.end());
  keys_ = std::make_shared<const key_set>(std::move(*fetched));
}

jwks_cache::time_point jwks_cache::next_fetch(bool is_key_missing) const noexcept {
  if (!tried_at_) return {};
  if (is_key_missing) return *tried_at_ + fetch_gap_min;
  return *tried_at_ + (outage_ ? retry_delay_ : refresh_interval_);
}

}  // namespace posthorn
