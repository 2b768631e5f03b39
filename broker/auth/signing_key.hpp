// A public key that verifies the signatures of tokens, on cjose (docs/operating/oauth.md).
//
// Only RSA and EC keys exist here, so neither HMAC nor the algorithm "none" can ever verify.
//
// Threads   immutable.
#pragma once

#include "base/result.hpp"

#include <boost/json/object.hpp>

#include <array>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

struct _cjose_jwk_int;

namespace posthorn {

inline constexpr std::array<std::string_view, 9> signature_algorithms{
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512"};

class signing_key {
public:
  [[nodiscard]] static result<signing_key> from_jwk(const boost::json::object& jwk);
  // `content` is a public key or a certificate in PEM, or a JWK.
  [[nodiscard]] static result<signing_key> from_file(std::string_view id, std::string_view content);

  [[nodiscard]] const std::string& id() const noexcept { return id_; }
  // Also returns false if the token's algorithm is not `algorithm`, or if the key is not meant for that.
  [[nodiscard]] bool verifies(std::string_view token, std::string_view algorithm) const;

private:
  signing_key() = default;

  std::string id_;
  std::string algorithm_;  // empty for an RSA key that allows every RS and PS algorithm
  std::shared_ptr<_cjose_jwk_int> key_;
};

inline constexpr std::size_t jwks_keys_max = 100;

// Skips the keys that cannot verify tokens, as RFC 7517 asks, so the result may be empty.
[[nodiscard]] result<std::vector<signing_key>> parse_jwks(std::string_view document);

}  // namespace posthorn
