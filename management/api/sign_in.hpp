// Signing in to the dashboard. A browser gets a pass (access/session_token.hpp) as a cookie, and shows it with each request instead
// of a password.
//
// A browser adds cookies by itself, whoever has made it send something. So a request with one may change something only if a page
// of this very node has sent it, which two headers show: X-Posthorn, that no other page can add, and the Origin.
//
// Threads   called on the HTTP server's threads, several at a time.
#pragma once

#include "access/session_token.hpp"
#include "management/api/call.hpp"
#include "net/http/message.hpp"

#include <cstdint>
#include <optional>

namespace posthorn::http {

// Milliseconds since 1970, by the wall clock, for passes outlive the process.
[[nodiscard]] std::int64_t date_now();

// The pass that the request shows. Nothing: there is none, or it has ended.
[[nodiscard]] std::optional<session_token> pass_of(const access_registry* access, const request& asked);
// Why a page of another site gets nothing here; nothing: the request is of a page of this node, or of no page.
[[nodiscard]] std::optional<response> refusal_of_other_site(const request& asked);
// Why a request may not change anything by its pass; nothing: it may.
[[nodiscard]] std::optional<response> refusal_of_page(const request& asked);
// The same answer, with a pass that is good for longer, if that is due.
[[nodiscard]] responder renewing(const access_registry* access, const session_token& pass,
                                 const request& asked, responder answer);
// The same answer; a script hears that it needs a user, and the browser does not ask for one itself.
[[nodiscard]] responder without_question(const request& asked, responder answer);

}  // namespace posthorn::http
