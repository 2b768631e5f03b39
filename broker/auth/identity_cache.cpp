#include "broker/auth/identity_cache.hpp"

#include <sodium.h>

namespace posthorn {

identity_ptr identity_cache::find(std::string_view name, const std::optional<secret>& password, instant now) {
  expire(now);
  const auto found = entries_.find(digest_of(name, password));
  return found == entries_.end() ? nullptr : found->second;
}

void identity_cache::insert(const identity_ptr& who, const std::optional<secret>& password, instant now) {
  const auto id = digest_of(who->name(), password);
  if (!entries_.emplace(id, who).second) return;
  expiries_.emplace_back(now + lifetime_, id);
  weight_ += 1 + who->spec().grants.size();
  expire(now);
}

void identity_cache::expire(instant now) {
  while (!expiries_.empty() && (expiries_.front().first <= now || weight_ > weight_max)) {
    weight_ -= 1 + entries_.extract(expiries_.front().second).mapped()->spec().grants.size();
    expiries_.pop_front();
  }
}

identity_cache::digest identity_cache::digest_of(std::string_view name,
                                                 const std::optional<secret>& password) const {
  const auto hashed = [](std::string_view text, const digest& key) {
    digest out{};
    crypto_generichash(out.data(), out.size(), reinterpret_cast<const unsigned char*>(text.data()),
                       text.size(), key.data(), key.size());
    return out;
  };
  const auto of_name = hashed(name, key_);
  return password ? hashed(password->reveal(), of_name) : of_name;
}

}  // namespace posthorn
