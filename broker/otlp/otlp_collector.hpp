// The OpenTelemetry collector that a node's settings name: checks the settings, and sends export requests to it.
//
// Threads   `post` blocks, so only the exporter's thread calls it.
// Errors    never contain the value of a header, or the user, password or path of the URL.
#pragma once

#include "base/result.hpp"
#include "broker/broker_settings.hpp"
#include "broker/otlp/otlp_json.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace boost::asio::ssl {
class context;
}

namespace posthorn {

class otlp_collector {
public:
  // Returns `refused` if the endpoint, a header or the CA file is unusable. Reads that file, and connects nowhere.
  [[nodiscard]] static result<otlp_collector> of(const otlp_settings& settings);

  // Sends one request, on a connection of its own. `is_cancelled` is polled, except during a name lookup.
  [[nodiscard]] export_outcome post(const std::string& body, const std::function<bool()>& is_cancelled) const;

  // "HOST:PORT"
  [[nodiscard]] const std::string& address() const noexcept { return address_; }
  // "/v1/traces"
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

private:
  otlp_collector() = default;

  std::string host_, port_, address_, path_;
  std::vector<std::pair<std::string, std::string>> headers_;
  std::chrono::milliseconds timeout_{};
  std::shared_ptr<boost::asio::ssl::context> tls_;  // null for http
};

// Returns `refused`, with the name of the setting, if a node cannot start with these settings.
[[nodiscard]] result<void> check_otlp_settings(const otlp_settings& settings);

}  // namespace posthorn
