// An external source of users, as the chain of back ends (broker/auth/auth_chain.hpp) sees it.
//
// Threads   every function but `stop` may be called on any thread, and never blocks. Each request gets exactly one reply
//           within the back end's timeout, at once or on one of its threads, with none of its locks held.
#pragma once

#include "access/identity.hpp"
#include "access/login_origin.hpp"
#include "access/password.hpp"
#include "broker/log_severity.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace posthorn {

// `unavailable`: the provider is down or slow, or too many requests wait.
enum class auth_verdict : std::uint8_t { accepted, refused, unavailable };

struct auth_result {
  auth_verdict verdict = auth_verdict::refused;
  identity_ptr who{};    // set if accepted
  std::string reason{};  // otherwise why not, for the log; it contains no secret
};
using auth_reply = std::function<void(auth_result)>;

// May be called on any thread.
using auth_log = std::function<void(log_severity, const std::string&)>;

class auth_backend {
public:
  auth_backend() = default;
  virtual ~auth_backend() = default;
  auth_backend(const auth_backend&) = delete;
  auth_backend& operator=(const auth_backend&) = delete;

  // Checks a password or a token, and resolves the user's rights.
  virtual void authenticate(std::string user, secret password, login_origin from, auth_reply reply) = 0;
  // Resolves the rights of a user whom another back end or a client certificate has authenticated.
  virtual void authorize(std::string user, login_origin from, auth_reply reply) = 0;
  // Returns why the provider cannot be used now, or nullopt if it is healthy. An outage must end without a login.
  [[nodiscard]] virtual std::optional<std::string> outage() const = 0;
  // Joins the back end's threads. Waiting and later requests are dropped or get `unavailable`. May be called twice.
  virtual void stop() = 0;
};

}  // namespace posthorn
