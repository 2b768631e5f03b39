// The login of the management API. It keeps no thread of the caller: checking a password takes tens of milliseconds, on a thread
// of its own.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "access/account_name.hpp"
#include "management/views/broker_view.hpp"
#include "net/http/message.hpp"

#include <boost/json/object.hpp>

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::live {
struct token_holder;
}

namespace posthorn::http {

// The user that a client claims to be. Without a password, its certificate has shown it.
struct claim {
  std::string user;
  std::optional<std::string> password{};
  bool is_bearer = false;   // `password` is a token, which names the user.
  bool is_session = false;  // A session cookie proves the claim.
  identity_ptr external{};  // of that session; null for a local user
};

// An authenticated user.
struct caller {
  std::string name;
  identity_ptr external{};                             // null for a local user
  std::shared_ptr<const live::token_holder> holder{};  // If it is set, `name` is the issuer of its token.

  [[nodiscard]] std::string account() const { return account_name(name, external.get()); }
  [[nodiscard]] std::string label() const { return account_label(account()); }
};

// Nothing: the request shows nobody.
[[nodiscard]] std::optional<claim> claim_of(const request& asked);

[[nodiscard]] login_origin login_origin_of(const request& asked);

// 401, with which a browser asks for a user and a password.
[[nodiscard]] response unauthorized(std::string_view reason);

// Tells a client why it is not let in; nothing: it is.
[[nodiscard]] std::optional<response> refusal_of(login verdict, const std::string& name,
                                                 const std::string& foreign_page = {});

// Returns true if the request is local: it came from loopback, and neither through a proxy nor from a foreign page.
// Only such a request may log in as guest.
[[nodiscard]] bool is_from_this_machine(const request& asked);

// Returns 403 if the request may not log in because it lacks TLS, whatever its credentials are.
[[nodiscard]] std::optional<response> refusal_without_tls(const request& asked);

// Checks the claim of a request against the local users. Answers with nothing when it is true, else with what the client is told. `broker` outlives the
// answer.
void log_in(const broker_view& broker, const claim& who, const request& asked,
            std::function<void(std::optional<response>)> answer);

// With a refusal, the caller has the name that the client claimed, for the audit log.
using login_answer = std::function<void(const caller&, std::optional<response> refusal)>;
// Like `log_in`, with all back ends of the node.
void authenticate(const broker_view& broker, const claim& who, const request& asked, login_answer answer);

// The body of GET /api/whoami.
[[nodiscard]] boost::json::object caller_as_json(const user& who, const identity* external);

}  // namespace posthorn::http
