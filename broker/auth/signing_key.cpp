#include "broker/auth/signing_key.hpp"

#include "base/base64.hpp"
#include "base/saved_text.hpp"
#include "broker/auth/jose_json.hpp"

#include <cjose/cjose.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>

namespace posthorn {

namespace {

using pem_key = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;

// Returns null if the string contains neither a certificate nor a public key.
pem_key read_pem_key(std::string_view text) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> input{
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
  pem_password_cb* const no_passphrase = [](char*, int, int, void*) { return -1; };
  if (text.find("BEGIN CERTIFICATE") == std::string_view::npos)
    return {PEM_read_bio_PUBKEY(input.get(), nullptr, no_passphrase, nullptr), EVP_PKEY_free};
  const std::unique_ptr<X509, decltype(&X509_free)> certificate{
      PEM_read_bio_X509(input.get(), nullptr, no_passphrase, nullptr), X509_free};
  return {certificate ? X509_get_pubkey(certificate.get()) : nullptr, EVP_PKEY_free};
}

// One number of a key, as a JWK writes it. Empty if the key does not have it.
std::string jwk_number(const EVP_PKEY& key, const char* name, int size_min = 0) {
  BIGNUM* raw = nullptr;
  if (EVP_PKEY_get_bn_param(&key, name, &raw) != 1) return {};
  const std::unique_ptr<BIGNUM, decltype(&BN_free)> number{raw, BN_free};
  const int size = std::max(size_min, BN_num_bytes(raw));
  std::string bytes(static_cast<std::size_t>(size), '\0');
  BN_bn2binpad(raw, reinterpret_cast<unsigned char*>(bytes.data()), size);
  return base64_of(bytes, base64_form::url_safe);
}

// cjose reads only JWKs. A key of an unsupported type gives an empty object.
std::optional<boost::json::object> jwk_of_pem(std::string_view text) {
  const auto key = read_pem_key(text);
  if (!key) return std::nullopt;
  boost::json::object jwk;
  if (EVP_PKEY_is_a(key.get(), "RSA") == 1) {
    jwk["kty"] = "RSA";
    jwk["n"] = jwk_number(*key, OSSL_PKEY_PARAM_RSA_N);
    jwk["e"] = jwk_number(*key, OSSL_PKEY_PARAM_RSA_E);
  } else if (EVP_PKEY_is_a(key.get(), "EC") == 1) {
    std::array<char, 64> group{};
    EVP_PKEY_get_group_name(key.get(), group.data(), group.size(), nullptr);
    const char* curve = EC_curve_nid2nist(OBJ_sn2nid(group.data()));
    const int size = (EVP_PKEY_get_bits(key.get()) + 7) / 8;
    jwk["kty"] = "EC";
    jwk["crv"] = curve != nullptr ? curve : "";
    jwk["x"] = jwk_number(*key, OSSL_PKEY_PARAM_EC_PUB_X, size);
    jwk["y"] = jwk_number(*key, OSSL_PKEY_PARAM_EC_PUB_Y, size);
  }
  return jwk;
}

std::string_view algorithm_of_curve(std::string_view curve) {
  if (curve == "P-256") return "ES256";
  if (curve == "P-384") return "ES384";
  return curve == "P-521" ? "ES512" : "";
}

// cjose gets only the public members, and only well-formed ones. Returns null if they are not a key.
cjose_jwk_t* import_public_jwk(const boost::json::object& jwk, bool is_rsa) {
  boost::json::object members;
  for (const auto* name : {"kty", "crv"}) members[name] = json_of_text(jose::string_at(jwk, name));
  for (const auto* name : {is_rsa ? "n" : "x", is_rsa ? "e" : "y"}) {
    auto number = jose::string_at(jwk, name);
    while (number.ends_with('=')) number.remove_suffix(1);  // Some providers add padding.
    if (number.empty() || !octets_of_base64(number, base64_form::url_safe)) return nullptr;
    members[name] = json_of_text(number);
  }
  const auto text = json_text(members);
  cjose_err failure{};
  auto* key = cjose_jwk_import(text.data(), text.size(), &failure);
  ERR_clear_error();
  return key;
}

}  // namespace

result<signing_key> signing_key::from_jwk(const boost::json::object& jwk) {
  if ((jwk.contains("use") && !jose::includes(jwk, "use", "sig")) ||
      (jwk.contains("key_ops") && !jose::includes(jwk, "key_ops", "verify")))
    return refused("the key is not meant for signatures");
  const auto type = jose::string_at(jwk, "kty");
  const bool is_rsa = type == "RSA";
  signing_key out;
  out.id_ = jose::string_at(jwk, "kid");
  out.algorithm_ = is_rsa ? jose::string_at(jwk, "alg") : algorithm_of_curve(jose::string_at(jwk, "crv"));
  if (!is_rsa && (type != "EC" || out.algorithm_.empty()))
    return refused("the type of the key is not supported: use RSA, or EC with P-256, P-384 or P-521");
  auto* const imported = import_public_jwk(jwk, is_rsa);
  if (imported == nullptr) return refused("the key is malformed");
  out.key_.reset(imported, cjose_jwk_release);
  const auto bits = cjose_jwk_get_keysize(imported, nullptr);
  if (is_rsa && (bits < 2048 || bits > 8192))
    return refused("the RSA key has " + std::to_string(bits) + " bits: use 2048 to 8192");
  return out;
}

result<signing_key> signing_key::from_file(std::string_view id, std::string_view content) {
  const auto text = saved_text(content);
  if (!text) return refused("the file is not text: convert the key to PEM");
  auto jwk = jose::parse_object(*text);
  if (jwk ? jwk->contains("d") : text->find("PRIVATE KEY") != std::string::npos)
    return refused("the file contains a private key: give the node only the public key");
  if (jwk && jwk->contains("keys"))
    return refused("the file contains a key set: put each key in a file of its own");
  if (!jwk) jwk = jwk_of_pem(*text);
  ERR_clear_error();
  if (!jwk) return refused("the file must contain a public key or a certificate in PEM, or a JWK");
  (*jwk)["kid"] = json_of_text(id);
  return from_jwk(*jwk);
}

bool signing_key::verifies(std::string_view token, std::string_view algorithm) const {
  const bool is_rsa = cjose_jwk_get_kty(key_.get(), nullptr) == CJOSE_JWK_KTY_RSA;
  if (is_rsa && !algorithm.starts_with("RS") && !algorithm.starts_with("PS")) return false;
  if (!algorithm_.empty() && algorithm != algorithm_) return false;
  // cjose would ignore a byte that is appended to an ECDSA signature.
  const auto signature_size = (cjose_jwk_get_keysize(key_.get(), nullptr) + 7) / 8 * (is_rsa ? 1 : 2);
  if (token.substr(token.rfind('.') + 1).size() * 3 / 4 != signature_size) return false;
  cjose_err failure{};
  const std::unique_ptr<cjose_jws_t, decltype(&cjose_jws_release)> jws{
      cjose_jws_import(token.data(), token.size(), &failure), cjose_jws_release};
  if (!jws) return false;
  // cjose has its own JSON parser, which must see the algorithm that the caller has allowed.
  const char* seen = cjose_header_get(cjose_jws_get_protected(jws.get()), CJOSE_HDR_ALG, &failure);
  const bool is_valid =
      seen != nullptr && algorithm == seen && cjose_jws_verify(jws.get(), key_.get(), &failure);
  ERR_clear_error();
  return is_valid;
}

result<std::vector<signing_key>> parse_jwks(std::string_view document) {
  const auto fields = jose::parse_object(document);
  const auto* keys = fields ? fields->if_contains("keys") : nullptr;
  if (keys == nullptr || !keys->is_array())
    return refused("the JWKS is not a JSON object with a list of keys");
  if (keys->get_array().size() > jwks_keys_max)
    return refused("the JWKS has more than " + std::to_string(jwks_keys_max) + " keys");
  std::vector<signing_key> out;
  for (const auto& entry : keys->get_array()) {
    if (!entry.is_object()) continue;
    if (auto key = signing_key::from_jwk(entry.get_object())) out.push_back(std::move(*key));
  }
  return out;
}

}  // namespace posthorn
