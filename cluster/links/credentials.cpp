#include "cluster/links/credentials.hpp"

#include "base/pem_file.hpp"
#include "base/secret_file.hpp"
#include "cluster/links/probe.hpp"
#include "cluster/links/tls_stream.hpp"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>

namespace posthorn::cluster::linking {
namespace {

constexpr std::size_t secret_size_min = 16;

// Whoever has seen a handshake can try secrets against it. The rounds make each try cost some milliseconds.
result<void> add_shared_key(credentials& to, const secret& shared) {
  constexpr std::string_view salt = "posthorn cluster links 1";
  constexpr int rounds = 20000;
  auto& [bytes, name] = to.shared_keys.emplace_back();
  if (PKCS5_PBKDF2_HMAC(shared.reveal().data(), static_cast<int>(shared.reveal().size()),
                        reinterpret_cast<const unsigned char*>(salt.data()), static_cast<int>(salt.size()),
                        rounds, EVP_sha256(), static_cast<int>(bytes.size()), bytes.data()) != 1 ||
      EVP_Digest(bytes.data(), bytes.size(), name.data(), nullptr, EVP_sha256(), nullptr) != 1) {
    return refused("no key can be derived from the cluster's secret: " + openssl_reason());
  }
  return {};
}

// The previous secret may be short, so that a cluster can replace a weak one node by node.
result<void> use_secrets(credentials& to, const cluster_settings& settings, const logger& log) {
  const std::string recipe = "`(umask 077; openssl rand -hex 32 > FILE)`";
  const auto current = read_secret_file(settings.secret_file, secret_form::key);
  if (!current)
    return refused("--cluster-secret-file: " + current.error().text +
                   "; the user of each node must be able to read a copy of one file, made with " + recipe);
  if (current->reveal().size() < secret_size_min)
    return refused(
        "--cluster-secret-file: the secret in " + settings.secret_file.string() +
        " is shorter than 16 bytes: create one with " + recipe +
        ", and keep the old one in --cluster-previous-secret-file until all nodes have the new one");
  if (const auto added = add_shared_key(to, *current); !added) return added.error();
  if (settings.previous_secret_file.empty()) return {};
  const auto previous = read_secret_file(settings.previous_secret_file, secret_form::key);
  if (!previous) return with_context("--cluster-previous-secret-file: ", previous.error());
  log(severity::warning,
      "the previous secret still admits nodes: remove --cluster-previous-secret-file when all nodes have the "
      "new one");
  return add_shared_key(to, *previous);
}

// The CA may also sign for clients and other servers, so its signature alone does not make a node.
result<void> use_certificate_names(credentials& to, const cluster_settings& settings) {
  to.certificate_names = certificate_names_of(settings);
  if (to.names_a_node(SSL_CTX_get0_certificate(to.context.get()))) return {};
  std::string names;
  for (const auto& one : to.certificate_names) names += (names.empty() ? "" : ", ") + one;
  return refused(settings.certificate.string() + " contains none of the names that admit a node (" +
                 (names.empty() ? "none is set" : names) +
                 "): on all nodes, list the names of all nodes' certificates in --cluster-certificate-names");
}

result<void> use_certificates(SSL_CTX* context, const cluster_settings& settings) {
  if (settings.certificate.empty() || settings.key.empty() || settings.ca.empty())
    return refused(
        "--cluster-certificate, --cluster-key and --cluster-ca must be used together: set all three");
  const auto wrong = [](const std::string& flag, const std::filesystem::path& file, const char* wanted) {
    return refused("cannot use " + file.string() + " (" + openssl_reason() + "): " + flag + " takes " +
                   wanted + ", in PEM");
  };
  SSL_CTX_set_default_passwd_cb(context, [](char*, int, int, void*) { return 0; });
  if (SSL_CTX_use_certificate_chain_file(context, pem_file{settings.certificate}.c_str()) != 1)
    return wrong("--cluster-certificate", settings.certificate, "this node's certificate");
  if (SSL_CTX_use_PrivateKey_file(context, pem_file{settings.key}.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1) {
    return wrong("--cluster-key", settings.key, "the key of this node's certificate, without a passphrase");
  }
  if (SSL_CTX_load_verify_locations(context, pem_file{settings.ca}.c_str(), nullptr) != 1)
    return wrong("--cluster-ca", settings.ca, "the CA certificate that signed the certificates of all nodes");
  // The cluster's authority may stand below another, which then need not be trusted.
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
  return {};
}

std::int64_t expiry_of_certificate(const X509* certificate) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &parts) != 1) return INT64_MAX;
  return std::max<std::int64_t>(::timegm(&parts), 1) * 1000;
}

// Only the issuers of this node's certificate count: during a rotation, the CA file has old ones too.
std::int64_t expiry_of_chain(SSL_CTX* context) {
  auto* const own = SSL_CTX_get0_certificate(context);
  auto first = expiry_of_certificate(own);
  STACK_OF(X509)* between = nullptr;
  SSL_CTX_get0_chain_certs(context, &between);
  const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> check{X509_STORE_CTX_new(),
                                                                              X509_STORE_CTX_free};
  if (check != nullptr &&
      X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), own, between) == 1) {
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_PARTIAL_CHAIN);
    // A check that fails leaves the part of the chain that it has found.
    static_cast<void>(X509_verify_cert(check.get()));
    const auto* const chain = X509_STORE_CTX_get0_chain(check.get());
    for (int i = 0; i < sk_X509_num(chain); ++i)
      first = std::min(first, expiry_of_certificate(sk_X509_value(chain, i)));
  }
  ERR_clear_error();
  return first;
}

// A node both dials and accepts links, so its certificate must be valid for a client and for a server.
std::string distrust_of(SSL_CTX* context, const cluster_settings& settings) {
  STACK_OF(X509)* between = nullptr;
  SSL_CTX_get0_chain_certs(context, &between);
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT}) {
    const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> check{X509_STORE_CTX_new(),
                                                                                X509_STORE_CTX_free};
    if (check == nullptr || X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context),
                                                SSL_CTX_get0_certificate(context), between) != 1)
      return "cannot verify " + settings.certificate.string() + ": " + openssl_reason();
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_purpose(check.get(), purpose);
    if (X509_verify_cert(check.get()) == 1) continue;
    ERR_clear_error();
    return "other nodes would reject " + settings.certificate.string() + " (" +
           X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get())) +
           "): use a current certificate for both serverAuth and clientAuth, from a CA in " +
           settings.ca.string();
  }
  return {};
}

}  // namespace

result<credentials> credentials::load(const cluster_settings& settings, const logger& log) {
  const bool has_certificate = !settings.certificate.empty() || !settings.key.empty() || !settings.ca.empty();
  if (has_certificate != settings.secret_file.empty()) {
    return refused(
        std::string{"the nodes of a cluster must authenticate each other: set either --cluster-secret-file, "
                    "or --cluster-certificate, --cluster-key and --cluster-ca"} +
        (has_certificate ? ", but not both" : ""));
  }
  if (has_certificate && !settings.previous_secret_file.empty())
    return refused("--cluster-previous-secret-file needs --cluster-secret-file");
  ERR_clear_error();
  credentials out{tls_stream::make_context(has_certificate)};
  if (out.context == nullptr) return refused("this machine's OpenSSL offers no TLS 1.3: " + openssl_reason());
  if (has_certificate) {
    if (const auto used = use_certificates(out.context.get(), settings); !used) return used.error();
    if (const auto used = use_certificate_names(out, settings); !used) return used.error();
    out.expires_at = expiry_of_chain(out.context.get());
    out.distrust = distrust_of(out.context.get(), settings);
    if (!out.distrust.empty()) log(severity::warning, out.distrust);
    return out;
  }
  if (const auto used = use_secrets(out, settings, log); !used) return used.error();
  return out;
}

// A wildcard in the certificate matches no host, because a company's web servers often share such a certificate.
bool credentials::names_a_node(X509* certificate) const noexcept {
  return std::ranges::any_of(certificate_names, [certificate](const std::string& name) {
    // For OpenSSL, ".DOMAIN" stands for the hosts in that domain.
    const char* const host = name.c_str() + (name.starts_with("*.") ? 1 : 0);
    return X509_check_ip_asc(certificate, host, 0) == 1 ||
           X509_check_host(certificate, host, 0,
                           X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_SINGLE_LABEL_SUBDOMAINS,
                           nullptr) == 1;
  });
}

}  // namespace posthorn::cluster::linking
