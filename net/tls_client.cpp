#include "net/tls_client.hpp"
#include "base/pem_file.hpp"
#include "net/system_ca_bundle.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <system_error>
#include <utility>

namespace posthorn::net {
namespace {

// The portable archive contains Debian's OpenSSL, whose default folder does not exist on other distributions.
void trust_system_cas(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  const bool is_chosen = std::getenv("SSL_CERT_FILE") != nullptr || std::getenv("SSL_CERT_DIR") != nullptr;
  if (is_chosen || ::access(X509_get_default_cert_dir(), F_OK) == 0) return;
  // Without a bundle no peer is trusted, and each handshake reports that.
  if (SSL_CTX_load_verify_file(context, system_ca_bundle().c_str()) != 1) ERR_clear_error();
}

}  // namespace

boost::system::result<tls_client_context, tls_file_failure> load_tls_client(
    const tls_client_settings& settings) {
  ERR_clear_error();
  tls_client_context made{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
  const auto unusable = [](tls_file file) {
    return tls_file_failure{file, take_tls_error("unknown reason")};
  };
  auto* const context = made.get();
  if (context == nullptr) return unusable(tls_file::ca);
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_verify(context, settings.verifies_peer ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  if (!settings.allows_renegotiation) SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
  if (!settings.needs_root_ca)
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
  if (!settings.asks_for_passphrase)
    SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return -1; });

  if (!settings.ca.empty()) {
    if (SSL_CTX_load_verify_file(context, pem_file{settings.ca}.c_str()) != 1) return unusable(tls_file::ca);
  } else if (settings.verifies_peer) {
    trust_system_cas(context);
  }
  if (!settings.certificate.empty() || !settings.key.empty()) {
    if (SSL_CTX_use_certificate_chain_file(context, pem_file{settings.certificate}.c_str()) != 1)
      return unusable(tls_file::certificate);
    if (SSL_CTX_use_PrivateKey_file(context, pem_file{settings.key}.c_str(), SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(context) != 1)
      return unusable(tls_file::key);
  }
  return {std::move(made)};
}

bool expect_tls_host(SSL* session, const std::string& host) {
  const auto without_zone = host.substr(0, host.find('%'));
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), without_zone.c_str()) == 1) return true;
  return SSL_set1_host(session, host.c_str()) == 1 && SSL_set_tlsext_host_name(session, host.c_str()) == 1;
}

std::string take_tls_error(const char* otherwise) {
  const auto code = ERR_get_error();
  ERR_clear_error();
  if (ERR_GET_LIB(code) == ERR_LIB_SYS) return std::generic_category().message(ERR_GET_REASON(code));
  const char* const text = ERR_reason_error_string(code);
  return text != nullptr ? text : otherwise;
}

}  // namespace posthorn::net
