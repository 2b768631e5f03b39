// Tries the back ends of a node in their configured order, until one accepts a login (docs/operating/logins.md). A back end that
// refuses or is unavailable passes the login on to the next.
//
// Owns      the back ends, and their counters.
// Threads   any, without blocking. A reply comes at once or on a back end's thread, and never after `stop`.
#pragma once

#include "broker/auth/auth_backend.hpp"
#include "broker/auth/auth_settings.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "broker/telemetry/problems.hpp"

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <vector>

namespace posthorn {

enum class auth_proof : std::uint8_t {
  password,  // or a token
  certificate,
  local,  // The protocol has authenticated a local user, for example by SCRAM.
};

struct auth_request {
  auth_proof proof = auth_proof::password;
  std::string user{};
  secret password{};
  login_origin from{};
};

struct auth_outcome {
  // If nothing accepts the login, it is `unavailable` if any back end was.
  auth_verdict verdict = auth_verdict::refused;
  identity_ptr external{};  // null for a local user
  std::string reason{};     // for the log
  bool is_provider_down = false;
};

class auth_chain {
public:
  // The back end `internal` accepts without an identity.
  using backend_map = std::map<auth_source, std::unique_ptr<auth_backend>>;

  // Starts the external back ends that the settings name. Fails only for invalid settings.
  [[nodiscard]] static result<std::unique_ptr<auth_chain>> start(const auth_settings& settings,
                                                                 std::unique_ptr<auth_backend> internal,
                                                                 const auth_log& log);
  // `backends` has exactly those that `steps` names.
  auth_chain(std::vector<auth_step> steps, backend_map backends);
  ~auth_chain() { stop(); }
  auth_chain(const auth_chain&) = delete;
  auth_chain& operator=(const auth_chain&) = delete;

  void log_in(auth_request request, std::function<void(auth_outcome)> reply);
  void stop();

  [[nodiscard]] bool accepts_tokens() const noexcept { return backends_.contains(auth_source::oauth2); }
  void find_problems(std::vector<problem>& out) const;
  void add_metrics(metrics_text& out) const;

private:
  struct attempt;
  using attempt_ptr = std::shared_ptr<attempt>;

  [[nodiscard]] bool can_check(auth_source source, const auth_request& request) const;
  void try_next(const attempt_ptr& login);
  void authorize(const attempt_ptr& login, auth_step step, const identity_ptr& authenticated);
  // Returns the callback for a back end. It calls `on_accepted`, or else tries the next step.
  [[nodiscard]] auth_reply reply_of(auth_source source, const attempt_ptr& login,
                                    std::function<void(const identity_ptr&)> on_accepted);

  const std::vector<auth_step> steps_;
  const backend_map backends_;
  std::array<std::array<std::atomic<std::uint64_t>, 3>, 3> counts_{};  // by source and verdict
  std::atomic<bool> is_stopped_{false};
};

}  // namespace posthorn
