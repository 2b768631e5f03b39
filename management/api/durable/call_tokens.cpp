#include "management/api/durable/call_tokens.hpp"

#include "broker/interfaces/requests.hpp"
#include "management/api/access/login.hpp"
#include "management/api/durable/actor_request.hpp"
#include "management/api/durable/control_calls.hpp"
#include "management/api/management.hpp"
#include "net/http/authorization.hpp"
#include "net/http/query.hpp"

namespace posthorn::http {

void create_call_token(const call& asked, const responder& answer) {
  answer_by_control(asked, "tokens.create", answer);
}

std::string call_token_in(const request& asked) {
  const auto has_prefix = [](const std::string& text) {
    return text.find(call_token::prefix) != std::string::npos;
  };
  // `EventSource` cannot set a header.
  auto found = has_prefix(asked.authorization) ? parse_bearer_authorization(asked.authorization)
               : has_prefix(asked.query)       ? parameter_in(asked.query, "access_token")
                                               : std::nullopt;
  return found && is_call_token(*found) ? std::move(*found) : std::string{};
}

std::variant<live::holder_ptr, response> holder_of(const node_parts& node, const request& asked) {
  auto* const gate = node.durable != nullptr ? node.durable->tokens() : nullptr;
  if (gate == nullptr || node.broker.unhealthy_reason())
    return error_response(503, "this node is not available now");
  if (asked.needs_call_token && !is_actor_call(asked))
    return error_response(404, "this port serves only /ws and /actors");
  if (auto refused = refusal_without_tls(asked)) return std::move(*refused);
  const auto text = call_token_in(asked);
  auto holder = gate->check(text, is_from_this_machine(asked));
  if (!holder) {
    auto out = error_response(401, text.empty() ? "this port takes only call tokens" : live::bad_token_reason,
                              "not_authorized");
    out.headers.emplace_back("WWW-Authenticate", R"(Bearer error="invalid_token")");
    return out;
  }
  if (is_actor_call(asked)) return holder;
  gate->count_forbidden();
  return error_response(403, live::not_allowed_reason);
}

std::optional<response> refusal_to_holder(const call& asked) {
  if (!asked.holder) return std::nullopt;
  auto& gate = *asked.node.durable->tokens();
  const auto actor = actor_in_path(asked);
  const auto* const named = asked.find("message") != nullptr ? asked.find("message") : asked.find("query");
  const auto* const output = asked.find("output");
  const bool is_allowed = output != nullptr
                              ? asked.holder->token.allows_output(actor, *output)
                              : gate.allows(*asked.holder, actor,
                                            named != nullptr ? std::string_view{*named} : requests::poll_type,
                                            asked.request.body);
  if (is_allowed && !parameter_in(asked.request.query, "reuse")) return std::nullopt;
  gate.count_forbidden();
  return error_response(403, live::not_allowed_reason);
}

response holder_over_limit() { return error_response(429, live::holder_limits::reason); }

response response_for_holder(response told) {
  const auto status = told.status;
  if (status != 403 && status != 404 && status < 500) return told;
  told.body =
      error_response(status, status == 403   ? live::not_allowed_reason
                             : status == 404 ? "the actor, the run or the name was not found"
                             : status == 504 ? "there was no reply in time, and the call may still be handled"
                                             : "the receiver is not available now")
          .body;
  return told;
}

}  // namespace posthorn::http
