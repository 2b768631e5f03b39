#include "client/client_tls.hpp"

#include "net/tls_client.hpp"

#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>

#include <cerrno>

namespace posthorn {

namespace {

std::string openssl_reason() { return net::take_tls_error("the connection has ended"); }

class tls_cover final : public socket_cover {
public:
  tls_cover(SSL_CTX* context, std::string ca_setting)
      : ssl_{SSL_new(context), SSL_free}, ca_setting_{std::move(ca_setting)} {}

  result<void> greet(int socket, const amqp_address& to) {
    ::fcntl(socket, F_SETFL, ::fcntl(socket, F_GETFL) | O_NONBLOCK);
    if (!ssl_ || SSL_set_fd(ssl_.get(), socket) != 1 || !net::expect_tls_host(ssl_.get(), to.host))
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
  auto loaded = net::load_tls_client({.ca = files.ca,
                                      .certificate = files.certificate,
                                      .key = files.key,
                                      .needs_root_ca = true,
                                      .allows_renegotiation = true});
  if (!loaded) {
    const auto failure = loaded.error();
    const auto unusable = [&](const std::string& setting, const std::filesystem::path& file) {
      return refused(setting_prefix + setting + " '" + file.string() + "' cannot be used (" + failure.reason +
                     "): use a PEM file");
    };
    if (failure.file == net::tls_file::ca) return unusable("ca", files.ca);
    if (failure.file == net::tls_file::certificate) return unusable("certificate", files.certificate);
    return unusable("key", files.key);
  }
  const std::shared_ptr<SSL_CTX> context = std::move(*loaded);
  return socket_cover::maker{
      [context, ca_setting = setting_prefix + "ca"](
          int socket, const amqp_address& to) -> result<std::unique_ptr<socket_cover>> {
        auto made = std::make_unique<tls_cover>(context.get(), ca_setting);
        if (auto greeted = made->greet(socket, to); !greeted) return greeted.error();
        return std::unique_ptr<socket_cover>{std::move(made)};
      }};
}

}  // namespace posthorn
