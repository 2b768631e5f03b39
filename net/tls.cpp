#include "net/tls.hpp"
#include "base/pem_file.hpp"

#include <boost/asio/error.hpp>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <optional>
#include <utility>
#include <vector>

namespace posthorn::net {

namespace {

// Suites of TLS 1.2 that keep old traffic secret when a key becomes known, and cannot be tampered with. Those of 1.3 all do.
// DHE is for clients without elliptic curves, and needs an RSA key: there is no such suite for another one.
constexpr const char* ciphers =
    "ECDHE+AESGCM:ECDHE+CHACHA20:DHE+AESGCM:DHE+CHACHA20:!aNULL:!eNULL:!PSK:!SRP:!kRSA";
constexpr std::size_t user_size_max = 255;
// The buffer takes about two records for each call of the system. It is given back when all of it was read.
constexpr std::size_t read_ahead_size = std::size_t{32} << 10;
// No chain is longer, so no more are read, even if the file holds all public authorities.
constexpr std::size_t chain_size_max = 32;

struct file_closer {
  void operator()(std::FILE* file) const noexcept { std::fclose(file); }
};
struct free_with_openssl {
  void operator()(BIO* bio) const noexcept { BIO_free(bio); }
  void operator()(X509* certificate) const noexcept { X509_free(certificate); }
  void operator()(EVP_PKEY* key) const noexcept { EVP_PKEY_free(key); }
  void operator()(GENERAL_NAMES* names) const noexcept { GENERAL_NAMES_free(names); }
};
using bio_ptr = std::unique_ptr<BIO, free_with_openssl>;
using x509_ptr = std::unique_ptr<X509, free_with_openssl>;
using key_ptr = std::unique_ptr<EVP_PKEY, free_with_openssl>;

// Gives the first complaint of OpenSSL, from which the others follow.
std::string complaint() {
  const auto code = ERR_peek_error();
  const char* reason = code == 0 ? nullptr : ERR_reason_error_string(code);
  std::string out = reason != nullptr ? reason : "unknown reason";
  ERR_clear_error();
  return out;
}

// Opens the file first, so that a wrong path is reported as one.
std::optional<error> unreadable(const char* what, const char* key, const std::string& path) {
  if (path.empty()) {
    return refused(std::string{"there is no "} + what + ": set " + key +
                   " to its file, or leave out all of tls");
  }
  const std::unique_ptr<std::FILE, file_closer> file{std::fopen(path.c_str(), "rb")};
  if (file && std::fgetc(file.get()) != EOF) return std::nullopt;
  if (file && std::ferror(file.get()) == 0) {
    return refused(std::string{"cannot read the "} + what + " " + path + " (" + key + "): it is empty");
  }
  const int why = errno;
  return refused(std::string{"cannot read the "} + what + " " + path + " (" + key +
                 "): " + std::strerror(why) +
                 (why == EACCES ? ": let the node's user read it, or have systemd hand it over with "
                                  "LoadCredential= (docs/operating/transport.md)"
                                : ""));
}

std::string text_of(BIO* out) {
  char* text = nullptr;
  const auto size = BIO_get_mem_data(out, &text);
  return size > 0 ? std::string{text, static_cast<std::size_t>(size)} : std::string{};
}

std::string text_of(const X509_NAME* name) {
  const bio_ptr out{BIO_new(BIO_s_mem())};
  X509_NAME_print_ex(out.get(), name, 0, XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB);
  return text_of(out.get());
}

std::string time_text(const ASN1_TIME* time) {
  const bio_ptr out{BIO_new(BIO_s_mem())};
  ASN1_TIME_print(out.get(), time);
  return text_of(out.get());
}

std::string text_of(const ASN1_STRING* text) {
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, text);
  if (size < 0) return {};
  std::string out{reinterpret_cast<const char*>(utf8), static_cast<std::size_t>(size)};
  OPENSSL_free(utf8);
  return out;
}

// If there are several common names, nobody can say which one logs in: there is no user then.
std::string common_name(const X509* certificate) {
  const auto* const name = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
  if (at < 0 || X509_NAME_get_index_by_NID(name, NID_commonName, at) >= 0) return {};
  return text_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
}

// Takes the first name of this kind.
std::string alternative_name(const X509* certificate, int kind) {
  const std::unique_ptr<GENERAL_NAMES, free_with_openssl> names{
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr))};
  for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    int type = 0;
    const auto* const value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type);
    if (type == kind) return text_of(static_cast<const ASN1_STRING*>(value));
  }
  return {};
}

std::string user_of(const X509* certificate, tls_login from) {
  switch (from) {
    case tls_login::common_name: return common_name(certificate);
    case tls_login::distinguished_name: return text_of(X509_get_subject_name(certificate));
    case tls_login::san_dns: return alternative_name(certificate, GEN_DNS);
    case tls_login::san_email: return alternative_name(certificate, GEN_EMAIL);
    case tls_login::san_uri: return alternative_name(certificate, GEN_URI);
  }
  return {};
}

// Without this callback, OpenSSL would ask for a passphrase at the terminal.
int no_passphrase(char*, int, int, void*) { return -1; }

// Reads all certificates of a file, in their order.
std::vector<x509_ptr> certificates_in(const std::string& path) {
  std::vector<x509_ptr> out;
  const bio_ptr file{BIO_new_file(pem_file{path}.c_str(), "r")};
  while (file && out.size() < chain_size_max) {
    x509_ptr next{PEM_read_bio_X509(file.get(), nullptr, no_passphrase, nullptr)};
    if (!next) break;
    out.push_back(std::move(next));
  }
  ERR_clear_error();
  return out;
}

key_ptr key_in(const std::string& path) {
  const bio_ptr file{BIO_new_file(pem_file{path}.c_str(), "r")};
  key_ptr out{file ? PEM_read_bio_PrivateKey(file.get(), nullptr, no_passphrase, nullptr) : nullptr};
  ERR_clear_error();
  return out;
}

constexpr const char* right_order =
    "put the node's certificate first, then its issuer, and so on; the root is optional";

// Says why the first certificate of the file is not that of the key.
std::string explain_mismatch(const tls_settings& settings) {
  const auto all = certificates_in(settings.certificate);
  const auto key = key_in(settings.key);
  const auto own = std::find_if(all.begin(), all.end(), [&](const x509_ptr& each) {
    return key && X509_check_private_key(each.get(), key.get()) == 1;
  });
  ERR_clear_error();
  if (own != all.end()) {
    return "the certificates in " + settings.certificate +
           " (tls.certificate) are in the wrong order: the key belongs to number " +
           std::to_string(own - all.begin() + 1) + " of " + std::to_string(all.size()) + " ('" +
           text_of(X509_get_subject_name(own->get())) + "'): " + right_order;
  }
  std::string out =
      "the key " + settings.key + " (tls.key) does not belong to the certificate " + settings.certificate;
  if (!all.empty()) out += " of '" + text_of(X509_get_subject_name(all.front().get())) + "'";
  return out;
}

// Looks for a wrong order or a gap, which some clients correct by themselves and others refuse.
std::string find_gap(const std::string& path) {
  const auto all = certificates_in(path);
  for (std::size_t i = 1; i < all.size(); ++i) {
    if (X509_check_issued(all[i].get(), all[i - 1].get()) == X509_V_OK) continue;
    return "number " + std::to_string(i + 1) + " ('" + text_of(X509_get_subject_name(all[i].get())) +
           "') did not issue the one before it ('" + text_of(X509_get_subject_name(all[i - 1].get())) +
           "'), and some clients will reject the node: " + right_order;
  }
  return {};
}

}  // namespace

bool may_be_user(std::string_view name) noexcept {
  return !name.empty() && name.size() <= user_size_max && std::none_of(name.begin(), name.end(), [](char c) {
    return static_cast<unsigned char>(c) < 0x20 || c == '\x7F';
  });
}

// --- the node's side ----------------------------------------------------------------------------------------------

tls_context::tls_context(tls_login login) : context_{SSL_CTX_new(TLS_server_method())}, login_{login} {
  expects(context_ != nullptr, "OpenSSL has memory for a context");
}

tls_context::~tls_context() { SSL_CTX_free(context_); }

result<std::shared_ptr<const tls_context>> tls_context::load(const tls_settings& settings) {
  ERR_clear_error();
  if (auto wrong = unreadable("certificate", "tls.certificate", settings.certificate)) return *wrong;
  if (auto wrong = unreadable("key", "tls.key", settings.key)) return *wrong;
  const bool verifies = settings.verify != tls_verify::none;
  if (verifies || !settings.ca.empty()) {
    if (auto wrong = unreadable("CA file", "tls.ca", settings.ca)) return *wrong;
  }
  std::shared_ptr<tls_context> made{new tls_context{settings.login}};
  auto* const context = made->context_;
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(context, ciphers);
  SSL_CTX_set_dh_auto(context, 1);  // parameters as strong as the key; without them, DHE is never chosen
  // AMQP says itself when it ends. Sessions are not resumed: so what verifies a client is always the present context.
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, read_ahead_size);
  SSL_CTX_set_default_passwd_cb(context, no_passphrase);

  if (SSL_CTX_use_certificate_chain_file(context, pem_file{settings.certificate}.c_str()) != 1) {
    return refused("the certificate " + settings.certificate +
                   " (tls.certificate) is not in PEM format: " + complaint());
  }
  if (SSL_CTX_use_PrivateKey_file(context, pem_file{settings.key}.c_str(), SSL_FILETYPE_PEM) != 1) {
    const auto code = ERR_peek_error();
    const bool mismatch = ERR_GET_REASON(code) == X509_R_KEY_VALUES_MISMATCH ||
                          ERR_GET_REASON(code) == X509_R_KEY_TYPE_MISMATCH;
    const auto why = complaint();
    if (mismatch) return refused(explain_mismatch(settings));
    return refused("the key " + settings.key +
                   " (tls.key) is not in PEM format, or has a passphrase, which is not supported: " + why);
  }
  if (SSL_CTX_check_private_key(context) != 1) return refused(explain_mismatch(settings));
  if (verifies) {
    if (SSL_CTX_load_verify_file(context, pem_file{settings.ca}.c_str()) != 1) {
      return refused("the CA file " + settings.ca + " (tls.ca) contains no PEM certificates: " + complaint());
    }
    // A client with several certificates chooses one by these names.
    SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(pem_file{settings.ca}.c_str()));
    const int must = settings.verify == tls_verify::required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | must, [](int is_sound, X509_STORE_CTX* store) {
      return tls_session::on_certificate(is_sound, store);
    });
  }
  const auto* const own = SSL_CTX_get0_certificate(context);
  made->description_ =
      text_of(X509_get_subject_name(own)) + ", valid until " + time_text(X509_get0_notAfter(own));
  int days = 0, seconds = 0;
  if (ASN1_TIME_diff(&days, &seconds, nullptr, X509_get0_notAfter(own)) == 1) {
    made->ends_at_ = (std::time(nullptr) + std::int64_t{days} * 86'400 + seconds) * 1000;
  }
  made->gap_ = find_gap(settings.certificate);
  ERR_clear_error();
  return std::shared_ptr<const tls_context>{std::move(made)};
}

int tls_context::days_left() const noexcept {
  const auto seconds = ends_at_ / 1000 - std::time(nullptr);
  const auto days = static_cast<int>(seconds / 86'400);
  return seconds < 0 ? std::min(days, -1) : days;
}

// --- one client's -------------------------------------------------------------------------------------------------

struct tls_session::wire {
  static tls_session& session(BIO* bio) { return *static_cast<tls_session*>(BIO_get_data(bio)); }

  static int read(BIO* bio, char* into, int size) {
    auto& s = session(bio);
    BIO_clear_retry_flags(bio);
    if (size <= 0) return 0;
    if (s.first_used_ < s.first_.size()) {
      const auto count = s.first_.copy(into, static_cast<std::size_t>(size), s.first_used_);
      s.first_used_ += count;
      if (s.first_used_ == s.first_.size()) {
        s.first_ = {};
        s.first_used_ = 0;
      }
      return static_cast<int>(count);
    }
    const auto count = ::recv(s.descriptor_, into, static_cast<std::size_t>(size), 0);
    if (count < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) BIO_set_retry_read(bio);
    s.at_end_ = count == 0;
    return static_cast<int>(count);
  }

  static int write(BIO* bio, const char* from, int size) {
    BIO_clear_retry_flags(bio);
    if (size <= 0) return 0;
    const auto count = ::send(session(bio).descriptor_, from, static_cast<std::size_t>(size), MSG_NOSIGNAL);
    if (count < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) BIO_set_retry_write(bio);
    return static_cast<int>(count);
  }

  static long control(BIO* bio, int command, long, void*) {
    if (command == BIO_CTRL_EOF) return session(bio).at_end_ ? 1 : 0;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
  }

  // This is made once, and lives until the process ends.
  static const BIO_METHOD* methods() {
    static const BIO_METHOD* const made = [] {
      auto* out = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "posthorn socket");
      expects(out != nullptr, "OpenSSL has memory for a method");
      BIO_meth_set_read(out, read);
      BIO_meth_set_write(out, write);
      BIO_meth_set_ctrl(out, control);
      return out;
    }();
    return made;
  }
};

tls_session::tls_session(std::shared_ptr<const tls_context> context, int descriptor, std::string first)
    : context_{std::move(context)},
      ssl_{SSL_new(context_->context_)},
      descriptor_{descriptor},
      first_{std::move(first)} {
  auto* const bio = BIO_new(wire::methods());
  expects(ssl_ != nullptr && bio != nullptr, "OpenSSL has memory for a session");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);  // which owns it now
  SSL_set_app_data(ssl_, this);
  SSL_set_accept_state(ssl_);
}

tls_session::~tls_session() { SSL_free(ssl_); }

// Keeps which certificate is wrong, and why: the error of the handshake says neither.
int tls_session::on_certificate(int is_sound, void* store) {
  auto* const context = static_cast<X509_STORE_CTX*>(store);
  if (is_sound == 1) return 1;
  auto* const ssl =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto& self = *static_cast<tls_session*>(SSL_get_app_data(ssl));
  self.certificate_failure_ = X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
  if (const auto* const certificate = X509_STORE_CTX_get_current_cert(context)) {
    self.certificate_failure_ +=
        " ('" + text_of(X509_get_subject_name(certificate)).substr(0, user_size_max) + "', issued by '" +
        text_of(X509_get_issuer_name(certificate)).substr(0, user_size_max) + "')";
  }
  return 0;
}

tls_session::step tls_session::handshake() {
  ERR_clear_error();
  const int done = SSL_do_handshake(ssl_);
  if (done == 1) {
    is_greeted_ = true;
    has_more_ = true;  // perhaps: the client's first octets may have come along
    user_ = certificate_name(context_->login_);
    return step::done;
  }
  const int code = SSL_get_error(ssl_, done);
  if (code == SSL_ERROR_WANT_READ) return step::wants_read;
  if (code == SSL_ERROR_WANT_WRITE) return step::wants_write;
  note_failure(code);
  return step::failed;
}

void tls_session::note_failure(int code) {
  is_broken_ = true;
  if (!certificate_failure_.empty()) {
    failure_ = "its certificate was rejected: " + certificate_failure_;
    ERR_clear_error();
  } else if (code == SSL_ERROR_SSL && ERR_peek_error() != 0) {
    failure_ = complaint();
  } else {
    failure_.clear();  // the client is gone
  }
}

std::string tls_session::certificate_name(tls_login part) const {
  const auto* const certificate = SSL_get0_peer_certificate(ssl_);
  if (certificate == nullptr || SSL_get_verify_result(ssl_) != X509_V_OK) return {};
  auto name = user_of(certificate, part);
  return may_be_user(name) ? name : std::string{};
}

std::size_t tls_session::read_some(std::span<std::byte> into, boost::system::error_code& failed) {
  failed = {};
  has_more_ = read_waits_to_write_ = false;
  if (is_broken_) {
    failed = boost::asio::error::connection_reset;
    return 0;
  }
  ERR_clear_error();
  std::size_t size = 0;
  while (size < into.size()) {
    std::size_t count = 0;
    const int done = SSL_read_ex(ssl_, into.data() + size, into.size() - size, &count);
    if (done == 1) {
      size += count;
      continue;
    }
    const int code = SSL_get_error(ssl_, done);
    if (code == SSL_ERROR_WANT_READ || code == SSL_ERROR_WANT_WRITE) {
      read_waits_to_write_ = code == SSL_ERROR_WANT_WRITE;
      if (size == 0) failed = boost::asio::error::would_block;
      return size;
    }
    if (code != SSL_ERROR_ZERO_RETURN) note_failure(code);
    has_more_ = size != 0;  // the end itself, which the next read finds again
    if (size == 0) {
      failed = is_broken_ ? boost::system::error_code{boost::asio::error::connection_reset}
                          : boost::system::error_code{boost::asio::error::eof};
    }
    return size;
  }
  has_more_ = true;
  return size;
}

std::size_t tls_session::write_some(std::span<const char> from, boost::system::error_code& failed) {
  failed = {};
  write_waits_to_read_ = false;
  if (from.empty()) return 0;
  if (is_broken_) {
    failed = boost::asio::error::broken_pipe;
    return 0;
  }
  ERR_clear_error();
  std::size_t count = 0;
  const int done = SSL_write_ex(ssl_, from.data(), std::min<std::size_t>(from.size(), INT_MAX), &count);
  if (done == 1) return count;
  const int code = SSL_get_error(ssl_, done);
  if (code == SSL_ERROR_WANT_READ || code == SSL_ERROR_WANT_WRITE) {
    write_waits_to_read_ = code == SSL_ERROR_WANT_READ;
    failed = boost::asio::error::would_block;
  } else {
    note_failure(code);
    failed = boost::asio::error::broken_pipe;
  }
  return 0;
}

void tls_session::send_close_notify() {
  if (!is_greeted_ || is_broken_) return;
  ERR_clear_error();
  SSL_shutdown(ssl_);
  ERR_clear_error();
}

std::string tls_session::description() const {
  return std::string{SSL_get_version(ssl_)} + ", " + SSL_get_cipher_name(ssl_);
}

}  // namespace posthorn::net
