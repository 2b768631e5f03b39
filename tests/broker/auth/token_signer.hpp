// A provider's private key, for the tests of OAuth 2. The end-to-end tests cover the signatures of other libraries.
#pragma once

#include "broker/auth/jose_json.hpp"
#include "broker/auth/signing_key.hpp"

#include <cjose/cjose.h>

namespace posthorn::oauth_test {

class token_signer {
public:
  explicit token_signer(std::string id,
                        cjose_jwk_t* key = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, nullptr))
      : id_(std::move(id)), key_(key, cjose_jwk_release) {}

  [[nodiscard]] boost::json::object jwk() const {
    const std::unique_ptr<char, cjose_dealloc_fn_t> text{cjose_jwk_to_json(key_.get(), false, nullptr),
                                                         cjose_get_dealloc()};
    auto members = jose::parse_object(text.get()).value();
    members["kid"] = id_;
    return members;
  }

  [[nodiscard]] signing_key public_key() const { return signing_key::from_jwk(jwk()).value(); }

  [[nodiscard]] std::string token(const char* algorithm = "ES256") const {
    constexpr std::string_view claims =
        R"({"iss":"idp","sub":"app","aud":"mq","exp":7000000000,"scope":"mq.read:*/*"})";
    const std::shared_ptr<cjose_header_t> header{cjose_header_new(nullptr), cjose_header_release};
    cjose_header_set(header.get(), "alg", algorithm, nullptr);
    if (!id_.empty()) cjose_header_set(header.get(), "kid", id_.c_str(), nullptr);
    const std::shared_ptr<cjose_jws_t> jws{
        cjose_jws_sign(key_.get(), header.get(), reinterpret_cast<const std::uint8_t*>(claims.data()),
                       claims.size(), nullptr),
        cjose_jws_release};
    const char* text = nullptr;
    expects(cjose_jws_export(jws.get(), &text, nullptr), "the key fits the algorithm");
    return text;
  }

  [[nodiscard]] token_signer named(std::string id) const {
    auto copy = *this;
    copy.id_ = std::move(id);
    return copy;
  }

private:
  std::string id_;
  std::shared_ptr<cjose_jwk_t> key_;
};

template <class T>
[[nodiscard]] bool is_refused_with(const result<T>& outcome, std::string_view text) {
  return !outcome && outcome.error().text.find(text) != std::string::npos;
}

}  // namespace posthorn::oauth_test
