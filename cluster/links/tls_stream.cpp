#include "cluster/links/tls_stream.hpp"

#include <openssl/err.h>
#include <openssl/x509.h>

#include <algorithm>
#include <cstring>
#include <new>

namespace posthorn::cluster::linking {
namespace {

// The side that dials names one of these by ALPN, so that the other can tell a stranger from a node with other settings.
constexpr std::string_view by_secret = "\x0Fposthorn-secret", by_certificate = "\x14posthorn-certificate";
// AES-GCM is safe for some millions of records under one key, and a link may last for years.
constexpr std::uint64_t records_for_each_key = 1U << 16U;

const unsigned char* unsigned_octets(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

}  // namespace

std::string openssl_reason() {
  const auto code = ERR_get_error();
  ERR_clear_error();
  if (ERR_GET_LIB(code) == ERR_LIB_SYS) return std::generic_category().message(ERR_GET_REASON(code));
  const char* reason = ERR_reason_error_string(code);
  return reason != nullptr ? reason : "no reason given";
}

// OpenSSL calls these.
struct tls_stream::hooks {
  static tls_stream& of(SSL* ssl) noexcept {
    return *static_cast<tls_stream*>(BIO_get_data(SSL_get_rbio(ssl)));
  }

  static int read(BIO* bio, char* to, std::size_t size, std::size_t* done) noexcept {
    auto& input = static_cast<tls_stream*>(BIO_get_data(bio))->input_;
    BIO_clear_retry_flags(bio);
    *done = std::min(size, input.size());
    if (*done == 0) {
      BIO_set_retry_read(bio);
      return 0;
    }
    std::memcpy(to, input.data(), *done);
    input = input.subspan(*done);
    return 1;
  }

  static int write(BIO* bio, const char* from, std::size_t size, std::size_t* done) noexcept {
    static_cast<tls_stream*>(BIO_get_data(bio))->output_.append(from, size);
    *done = size;
    return 1;
  }

  static const BIO_METHOD* method() {
    static const BIO_METHOD* const made = [] {
      auto* one = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "link");
      if (one == nullptr) throw std::bad_alloc{};
      BIO_meth_set_read_ex(one, read);
      BIO_meth_set_write_ex(one, write);
      BIO_meth_set_ctrl(one, [](BIO*, int order, long, void*) { return order == BIO_CTRL_FLUSH ? 1L : 0L; });
      return one;
    }();
    return made;
  }

  // Release 0.5.0 does not name its key. During a rotation, such a node is taken to have the previous one.
  static int find_key(SSL* ssl, const unsigned char* name, std::size_t size, SSL_SESSION** out) noexcept {
    const auto& keys = of(ssl).proof_.shared_keys;
    const bool is_current = std::ranges::equal(keys.front().name, std::span{name, size});
    const auto& key = (is_current ? keys.front() : keys.back()).bytes;
    const auto* aes_128_gcm = SSL_CIPHER_find(ssl, unsigned_octets("\x13\x01"));
    auto* made = SSL_SESSION_new();
    if (made == nullptr || SSL_SESSION_set1_master_key(made, key.data(), key.size()) != 1 ||
        SSL_SESSION_set_cipher(made, aes_128_gcm) != 1 ||
        SSL_SESSION_set_protocol_version(made, TLS1_3_VERSION) != 1) {
      SSL_SESSION_free(made);
      return 0;
    }
    *out = made;
    return 1;
  }

  static int use_key(SSL* ssl, const EVP_MD*, const unsigned char** name, std::size_t* size,
                     SSL_SESSION** out) noexcept {
    const auto& self = of(ssl);
    const auto& key = self.proof_.shared_keys[self.key_index_ % self.proof_.shared_keys.size()];
    *name = key.name.data();
    *size = key.name.size();
    return find_key(ssl, *name, *size, out);
  }

  static int verify_certificate(X509_STORE_CTX* check, void*) noexcept {
    if (X509_verify_cert(check) != 1) return 0;
    auto& self =
        of(static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx())));
    auto* const certificate = X509_STORE_CTX_get0_cert(check);
    if (self.proof_.names_a_node(certificate)) return 1;
    std::array<char, 256> subject{};
    X509_NAME_oneline(X509_get_subject_name(certificate), subject.data(), static_cast<int>(subject.size()));
    self.rejected_subject_ = subject.data();
    X509_STORE_CTX_set_error(check, X509_V_ERR_HOSTNAME_MISMATCH);
    return 0;
  }

  static int on_client_hello(SSL* ssl, int* alert, void*) noexcept {
    const unsigned char* list = nullptr;
    std::size_t size = 0;
    std::string_view named;
    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_application_layer_protocol_negotiation, &list, &size) == 1)
      named = {reinterpret_cast<const char*>(list), size};
    auto& self = of(ssl);
    if (named.ends_with(self.uses_secret_ ? by_secret : by_certificate)) return SSL_CLIENT_HELLO_SUCCESS;
    const bool is_node = named.ends_with(by_secret) || named.ends_with(by_certificate);
    *alert = self.alert_ = is_node ? SSL_AD_INSUFFICIENT_SECURITY : SSL_AD_NO_APPLICATION_PROTOCOL;
    return SSL_CLIENT_HELLO_ERROR;
  }
};

std::shared_ptr<SSL_CTX> tls_stream::make_context(bool uses_certificates) {
  std::shared_ptr<SSL_CTX> made{SSL_CTX_new(TLS_method()), SSL_CTX_free};
  auto* context = made.get();
  const auto protocol = uses_certificates ? by_certificate : by_secret;
  if (context == nullptr || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
      SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") != 1 ||
      SSL_CTX_set_alpn_protos(context, unsigned_octets(protocol), static_cast<unsigned>(protocol.size())) !=
          0) {
    return nullptr;
  }
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_client_hello_cb(context, hooks::on_client_hello, nullptr);
  // With a secret no authority is trusted, so whoever shows a certificate in its place is refused.
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_cert_verify_callback(context, hooks::verify_certificate, nullptr);
  if (!uses_certificates) {
    SSL_CTX_set_psk_use_session_callback(context, hooks::use_key);
    SSL_CTX_set_psk_find_session_callback(context, hooks::find_key);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
  }
  return made;
}

tls_stream::tls_stream(const credentials& proof, bool is_dialing, std::size_t key_index)
    : proof_{proof}, key_index_{key_index}, ssl_{SSL_new(proof.context.get()), SSL_free} {
  auto* bio = ssl_ != nullptr ? BIO_new(hooks::method()) : nullptr;
  if (bio == nullptr) throw std::bad_alloc{};
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
  if (is_dialing) {
    SSL_set_connect_state(ssl_.get());
  } else {
    SSL_set_accept_state(ssl_.get());
    // This side has no certificate then, and cannot complete a handshake without the key.
    if (uses_secret_) SSL_set_verify(ssl_.get(), SSL_VERIFY_NONE, nullptr);
  }
}

result<std::size_t> tls_stream::read(std::span<const std::byte>& wire, std::span<std::byte> plain) {
  input_ = wire;
  auto size = decrypt(plain);
  wire = std::exchange(input_, {});
  return size;
}

result<std::size_t> tls_stream::decrypt(std::span<std::byte> plain) {
  std::size_t size = 0;
  int outcome = is_secure_ ? 1 : SSL_do_handshake(ssl_.get());
  if (outcome == 1) {
    if (!is_secure_ && uses_secret_ && SSL_session_reused(ssl_.get()) != 1) return failure();
    is_secure_ = true;
    outcome = SSL_read_ex(ssl_.get(), plain.data(), plain.size(), &size);
  }
  if (outcome == 1) return size;
  if (SSL_get_error(ssl_.get(), outcome) == SSL_ERROR_WANT_READ) return std::size_t{0};
  return failure();
}

result<void> tls_stream::write(std::span<const std::byte> plain) {
  if (++record_count_ % records_for_each_key == 0 &&
      SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) != 1)
    return failure();
  std::size_t size = 0;
  if (SSL_write_ex(ssl_.get(), plain.data(), plain.size(), &size) != 1) return failure();
  return {};
}

error tls_stream::failure() {
  const int code = ERR_GET_REASON(ERR_peek_error());
  const int alert = alert_ != 0 ? alert_ : code - SSL_AD_REASON_OFFSET;
  const auto reason = openssl_reason();
  if (alert == SSL_AD_INSUFFICIENT_SECURITY)
    return refused(
        "one of the two nodes has a secret file and the other a certificate: give all nodes the same kind");
  if (uses_secret_) {
    if (code == SSL_R_BINDER_DOES_NOT_VERIFY || alert == SSL_AD_ILLEGAL_PARAMETER ||
        alert == SSL_AD_DECRYPT_ERROR)
      return refused("it has a different secret: copy the same --cluster-secret-file to all nodes");
  } else {
    const std::string advice =
        "): each node needs a valid one for both server and client use, signed by the --cluster-ca of all, "
        "with a name from their --cluster-certificate-names";
    const auto verdict = SSL_get_verify_result(ssl_.get());
    if (verdict == X509_V_ERR_HOSTNAME_MISMATCH)
      return refused("its certificate " + rejected_subject_ +
                     " has no node's name: if it is a node, add its name to --cluster-certificate-names");
    if (verdict != X509_V_OK)
      return refused(std::string{"its certificate is not trusted ("} +
                     X509_verify_cert_error_string(verdict) + advice);
    if ((alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_UNKNOWN_CA) || alert == SSL_AD_DECRYPT_ERROR)
      return refused("it does not trust this node's certificate (" + reason + advice);
  }
  if (is_secure_) return {errc::unreachable, "TLS has failed: " + reason};
  return refused("it does not speak TLS as a node does" + (alert_ != 0 ? "" : " (" + reason + ')') +
                 ": only nodes may use the --cluster port");
}

}  // namespace posthorn::cluster::linking
