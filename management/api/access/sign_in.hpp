// Signing in to the dashboard. A browser receives a session token (access/session_token.hpp) as a cookie, and
// sends it with each request instead of a password. The session token of an external user contains its
// identity, but neither its password nor its OAuth 2 token, so every node can check it alone.
//
// CSRF protection: a browser attaches cookies to a request whichever site caused it. So a request with a
// cookie may change something only if a page of this node sent it. Two headers prove that: Origin, and
// X-Posthorn, which another site's page cannot add.
//
// Threads   called on the HTTP server's threads, several at a time.
#pragma once

#include "access/session_token.hpp"
#include "management/api/access/login.hpp"
#include "management/api/core/call.hpp"
#include "net/http/message.hpp"

#include <cstdint>
#include <optional>

namespace posthorn::http {

// Wall-clock milliseconds since 1970, because session tokens outlive the process.
[[nodiscard]] std::int64_t date_now();

// Returns the request's session token, or nullopt if it has none or the token is no longer valid.
// Here and in `renewing`, `node` supplies the key; it may be null only if the node is not encrypted.
[[nodiscard]] std::optional<session_token> pass_of(const access_registry* access, const request& asked,
                                                   const administration* node = nullptr);
// Returns nullopt if the session comes from a back end that this node does not use.
[[nodiscard]] std::optional<claim> claim_of_session(const broker_view& broker, const session_token& session);
// Checks the claim, and responds with 200 and the cookies of a new session, or with an error. Both are audited.
void start_session(const node_parts& node, const claim& who, const request& asked, const responder& answer);
// Makes the browser's next GET /api/session report this error, for a sign-in that ends with a redirect.
void leave_sign_in_error(response& to, const request& browser, std::string_view text);
// Returns an error response for a cross-site request. Returns nullopt if the request comes from a page of
// this node, or not from a page at all.
[[nodiscard]] std::optional<response> refusal_of_other_site(const request& asked);
// Returns an error response if a request with a session token may not make changes, otherwise nullopt.
[[nodiscard]] std::optional<response> refusal_of_page(const request& asked);
// Wraps `answer` so that the response carries a renewed session token when renewal is due.
[[nodiscard]] responder renewing(const access_registry* access, const session_token& pass,
                                 const request& asked, responder answer,
                                 const administration* node = nullptr);
// Wraps `answer` to remove WWW-Authenticate for requests from a page. Its script still learns that it has to
// sign in, but the browser shows no password dialog.
[[nodiscard]] responder without_question(const request& asked, responder answer);

}  // namespace posthorn::http
