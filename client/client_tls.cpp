#include "client/client_tls.hpp"

#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>

#include <cerrno>
#include <system_error>

namespace posthorn {

namespace {

// The first of OpenSSL's errors is the cause, and the others are its consequences.
std::string openssl_reason() {
  const auto code = ERR_get_error();
  ERR_clear_error();
  if (ERR_GET_LIB(code) == ERR_LIB_SYS) return std::generic_category().message(ERR_GET_REASON(code));
  const char* text = ERR_reason_error_string(code);
  return text != nullptr ? text : "the connection has ended";
}

class tls_cover final : public socket_cover {
public:
  tls_cover(SSL_CTX* context, std::string ca_setting)
      : ssl_{SSL_new(context), SSL_free}, ca_setting_{std::move(ca_setting)} {}

  result<void> greet(int socket, const amqp_address& to) {
    ::fcntl(socket, F_SETFL, ::fcntl(socket, F_GETFL) | O_NONBLOCK);
    if (!ssl_ || SSL_set_fd(ssl_.get(), socket) != 1 || !expect_host(to.host))
      return refused("cannot start TLS: " + openssl_reason());
    const auto give_up_at = std::chrono::steady_clock::now() + to.answer_time;
    while (true) {
      ERR_clear_error();
      const int wanted = SSL_get_error(ssl_.get(), SSL_connect(ssl_.get()));
      if (wanted == SSL_ERROR_NONE) return {};
      if (wanted != SSL_ERROR_WANT_READ && wanted != SSL_ERROR_WANT_WRITE) return why_not_greeted();
      if (std::chrono::steady_clock::now() > give_up_at ||
          (to.ended_by != nullptr && to.ended_by->is_wished()))
        return error{errc::unreachable, "the broker did not finish the TLS handshake in time"};
      pollfd waiting{socket, static_cast<short>(wanted == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT), 0};
      (void)::poll(&waiting, 1, 100);
    }
  }

  std::ptrdiff_t send(std::string_view bytes) override {
    std::size_t count = 0;
    ERR_clear_error();
    const int code = SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &count);
    return code == 1 ? static_cast<std::ptrdiff_t>(count) : fail(code);
  }
  std::ptrdiff_t receive(std::span<char> into) override {
    std::size_t count = 0;
    ERR_clear_error();
    const int code = SSL_read_ex(ssl_.get(), into.data(), into.size(), &count);
    return code == 1 ? static_cast<std::ptrdiff_t>(count) : fail(code);
  }
  [[nodiscard]] std::string failure() const override { return failure_; }

private:
  bool expect_host(const std::string& host) {
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl_.get()), host.c_str()) == 1) return true;
    return SSL_set1_host(ssl_.get(), host.c_str()) == 1 &&
           SSL_set_tlsext_host_name(ssl_.get(), host.c_str()) == 1;
  }

  error why_not_greeted() {
    if (const auto verdict = SSL_get_verify_result(ssl_.get()); verdict != X509_V_OK) {
      return refused(std::string{"its certificate is not accepted ("} +
                     X509_verify_cert_error_string(verdict) + "): give its CA certificate as " + ca_setting_ +
                     ", and connect to a host name that it lists");
    }
    return {errc::unreachable,
            "the TLS handshake failed (" + openssl_reason() + "): does the node have a certificate?"};
  }

  std::ptrdiff_t fail(int code) {
    const int wanted = SSL_get_error(ssl_.get(), code);
    const bool waits = wanted == SSL_ERROR_WANT_READ || wanted == SSL_ERROR_WANT_WRITE;
    if (!waits && failure_.empty()) failure_ = openssl_reason();
    errno = waits ? EAGAIN : EPROTO;
    return -1;
  }

  std::unique_ptr<SSL, void (*)(SSL*)> ssl_;
  std::string ca_setting_, failure_;
};

}  // namespace

result<socket_cover::maker> load_client_tls(const light_tls& files, const std::string& setting_prefix) {
  ERR_clear_error();
  const std::shared_ptr<SSL_CTX> context{SSL_CTX_new(TLS_client_method()), SSL_CTX_free};
  if (!context) return refused("cannot start TLS: " + openssl_reason());
  auto* const c = context.get();
  SSL_CTX_set_min_proto_version(c, TLS1_2_VERSION);
  SSL_CTX_set_verify(c, SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_mode(c, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  // Without this, OpenSSL would ask for a passphrase on the terminal.
  SSL_CTX_set_default_passwd_cb(c, [](char*, int, int, void*) { return -1; });
  const auto unusable = [&setting_prefix](const std::string& setting, const std::filesystem::path& file) {
    return refused(setting_prefix + setting + " '" + file.string() + "' cannot be used (" + openssl_reason() +
                   "): use a PEM file");
  };
  const int trusted = files.ca.empty() ? SSL_CTX_set_default_verify_paths(c)
                                       : SSL_CTX_load_verify_locations(c, files.ca.c_str(), nullptr);
  if (trusted != 1) return unusable("ca", files.ca);
  if (!files.certificate.empty() || !files.key.empty()) {
    if (SSL_CTX_use_certificate_chain_file(c, files.certificate.c_str()) != 1)
      return unusable("certificate", files.certificate);
    if (SSL_CTX_use_PrivateKey_file(c, files.key.c_str(), SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(c) != 1)
      return unusable("key", files.key);
  }
  return socket_cover::maker{
      [context, ca_setting = setting_prefix + "ca"](
          int socket, const amqp_address& to) -> result<std::unique_ptr<socket_cover>> {
        auto made = std::make_unique<tls_cover>(context.get(), ca_setting);
        if (auto greeted = made->greet(socket, to); !greeted) return greeted.error();
        return std::unique_ptr<socket_cover>{std::move(made)};
      }};
}

}  // namespace posthorn
