// The login of the management API. It keeps no thread of the caller: checking a password takes tens of milliseconds, on a thread
// of its own.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "management/views/broker_view.hpp"
#include "net/http/message.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// The user that a client claims to be. Without a password, its certificate has shown it.
struct claim {
  std::string user;
  std::optional<std::string> password{};
};

// Nothing: the request shows nobody.
[[nodiscard]] std::optional<claim> claim_of(const request& asked);

[[nodiscard]] login_origin login_origin_of(const request& asked);

// 401, with which a browser asks for a user and a password.
[[nodiscard]] response unauthorized(std::string_view reason);

// Tells a client why it is not let in; nothing: it is.
[[nodiscard]] std::optional<response> refusal_of(login verdict, const std::string& name);

// Checks the claim of a request. Answers with nothing when it is true, else with what the client is told. `broker` outlives the
// answer.
void log_in(const broker_view& broker, const claim& who, const request& asked,
            std::function<void(std::optional<response>)> answer);

}  // namespace posthorn::http
