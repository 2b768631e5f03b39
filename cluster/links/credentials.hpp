// The credentials with which a node proves that it belongs to its cluster: a key derived from the shared
// secret, or a certificate.
//
// Threads   any; nothing changes after `load`.
#pragma once

#include "base/result.hpp"
#include "cluster/settings.hpp"

#include <openssl/ssl.h>

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::cluster::linking {

struct credentials {
  struct key {
    std::array<unsigned char, 32> bytes{};
    std::array<unsigned char, 32> name{};  // a hash, by which the side that dials says which key it uses
  };

  // Reads the files. A `refused` error names the invalid setting.
  static result<credentials> load(const cluster_settings& settings, const logger& log);

  // Returns true if the certificate contains one of `certificate_names`.
  [[nodiscard]] bool names_a_node(X509* certificate) const noexcept;

  std::shared_ptr<SSL_CTX> context;
  // The key of the secret, then that of the previous secret if there is one. Empty where certificates are used.
  std::vector<key> shared_keys{};
  std::vector<std::string> certificate_names{};
  // The earliest expiry of the node's certificate and its issuers, in milliseconds since 1970. 0 with a
  // shared secret.
  std::int64_t expires_at = 0;
  // Says why a node with the same CA file would reject this certificate. Empty if it would accept it.
  std::string distrust{};
};

}  // namespace posthorn::cluster::linking
