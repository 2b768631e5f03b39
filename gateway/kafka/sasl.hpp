// The SASL mechanisms of the Kafka gateway. The session frames their tokens and carries out the login.
//
// Threads   the connection's.
#pragma once

#include "gateway/core/broker_session.hpp"

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

struct sasl_step {
  std::string reply{};  // With a `login`, it is sent only if that is accepted.
  // The last step has this: by `password`, `verified` after a valid proof, and `malformed` after any failure.
  std::optional<gateway::login_request> login{};
  std::optional<std::string> vhost{};  // From a name of the form VHOST:USER.
};

class sasl_exchange {
public:
  sasl_exchange() = default;
  virtual ~sasl_exchange() = default;
  sasl_exchange(const sasl_exchange&) = delete;
  sasl_exchange& operator=(const sasl_exchange&) = delete;

  // It is not called again after the last step.
  [[nodiscard]] virtual sasl_step next(std::string_view token) = 0;
};

[[nodiscard]] std::vector<std::string> sasl_mechanisms(const broker& node);
// Returns null if the mechanism is not offered.
[[nodiscard]] std::unique_ptr<sasl_exchange> begin_sasl(const broker& node, std::string_view mechanism);

}  // namespace posthorn::kafka
