// The set-up of TLS 1.2 and 1.3 for outbound connections.
//
// Threads   any thread may create sessions from a loaded context.
// Errors    say which file is unusable, so that each caller can name its own setting.
#pragma once

#include <openssl/types.h>
#include <boost/system/result.hpp>

#include <cstdint>
#include <memory>
#include <string>

namespace posthorn::net {

struct tls_client_settings {
  std::string ca{};                  // a PEM file; empty for the system's CAs
  std::string certificate{}, key{};  // PEM files; both empty for no client certificate
  bool verifies_peer = true;
  bool needs_root_ca = false;  // false: a trusted intermediate or server certificate is enough
  bool allows_renegotiation = false;
  bool asks_for_passphrase = false;  // on the terminal
};

enum class tls_file : std::uint8_t { ca, certificate, key };

struct tls_file_failure {
  tls_file file = tls_file::ca;
  std::string reason{};
};

using tls_client_context = std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)>;

[[nodiscard]] boost::system::result<tls_client_context, tls_file_failure> load_tls_client(
    const tls_client_settings& settings);

// Requires this name or IP address in the server's certificate, and sends a name with SNI. Returns false if
// TLS cannot use the name.
[[nodiscard]] bool expect_tls_host(SSL* session, const std::string& host);

// Returns the reason of OpenSSL's first error on this thread, or else `otherwise`. Clears all its errors.
[[nodiscard]] std::string take_tls_error(const char* otherwise);

}  // namespace posthorn::net
