// A node proves with these that it belongs to its cluster: a key that is derived from the shared secret, or a certificate.
//
// Threads   any; nothing changes after `load`.
#pragma once

#include "cluster/settings.hpp"
#include "mailbox/result.hpp"

#include <openssl/ssl.h>

#include <array>
#include <memory>
#include <optional>

namespace posthorn::cluster::linking {

struct credentials {
  using key = std::array<unsigned char, 32>;

  // Reads the files. `refused` says which setting is wrong.
  static result<credentials> load(const cluster_settings& settings, const logger& log);

  std::shared_ptr<SSL_CTX> context;
  std::optional<key> shared_key{};  // is empty where certificates are used
};

}  // namespace posthorn::cluster::linking
