// The URI of one end of a shovel or a federation link, as in RabbitMQ.
//
// Threads   pure functions.
// Errors    never contain the password.
#pragma once

#include "base/result.hpp"
#include "base/secret.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// amqp[s]://[USER[:PASSWORD]@][HOST[:PORT]][/VHOST][?OPTION=VALUE&...]
struct link_uri {
  std::string host{};  // Empty for this cluster.
  std::uint16_t port = 5672;
  std::string vhost = "/";
  std::optional<std::string> user{};  // If it is missing: guest on another broker, the link's owner here.
  secret password{};
  std::chrono::seconds heartbeat{10};  // 0: none
  std::chrono::milliseconds connection_timeout{10'000};
  bool is_external = false;  // auth_mechanism=external, or sasl=external

  // These are read only for AMQP 1.0.
  bool is_anonymous = false, skips_sasl = false;
  std::string hostname{};  // For the open frame. "vhost:NAME" also sets `vhost`.
  std::uint32_t frame_size_max = 128U << 10U;

  bool is_tls = false;
  bool verifies_peer = true;
  std::string ca_file{}, certificate_file{}, key_file{};
  std::string server_name{};  // server_name_indication; the host if it is empty

  [[nodiscard]] bool is_local() const noexcept { return host.empty(); }
  // Returns the URI without its user, password and options.
  [[nodiscard]] std::string shown() const;
  friend bool operator==(const link_uri&, const link_uri&) = default;
};

[[nodiscard]] result<link_uri> parse_link_uri(std::string_view text, std::string_view default_vhost = "/",
                                              bool is_amqp10 = false);

}  // namespace posthorn
