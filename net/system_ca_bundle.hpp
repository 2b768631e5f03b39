// Finds the file with the CA certificates that this system trusts.
#pragma once

#include <unistd.h>

#include <array>
#include <cstdlib>
#include <string>

namespace posthorn::net {

// Returns SSL_CERT_FILE, or else the bundle of this distribution. The file may be missing.
inline std::string system_ca_bundle() {
  if (const char* const named = std::getenv("SSL_CERT_FILE")) return named;
  constexpr std::array paths{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                             "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem",
                             "/etc/ssl/cert.pem"};
  for (const char* const path : paths)
    if (::access(path, R_OK) == 0) return path;
  return paths.front();
}

}  // namespace posthorn::net
