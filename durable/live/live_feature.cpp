#include "durable/live/live_feature.hpp"

#include "access/account_name.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/live/token_gate.hpp"

namespace posthorn::live {

namespace {

using control::call_failure, control::completion, control::control_call, control::failure_kind;

std::string issuer_of_call(const node_context& node, const control_call& call,
                           boost::json::object& arguments) {
  const auto& by = call.by;
  std::string name = by.who ? by.who->name : "guest";
  if (const auto* const given = by.who ? nullptr : arguments.if_contains("issuer")) {
    if (!given->is_string()) control::throw_invalid("'issuer' must be the name of a user");
    name = given->get_string();
    arguments.erase("issuer");
  }
  if (is_external_account(by.account) ||
      (node.simulated == nullptr && !node.access->snapshot()->users().find(name)))
    throw call_failure{failure_kind::forbidden,
                       "only a local user can issue tokens, and " + in_quotes(name) + " is none"};
  return name;
}

// Each call is checked, too. But its holder is not told the cause, so the issuer learns it here.
void check_kinds_accept(const token_gate& gate, const call_token& token) {
  for (const auto& rule : token.rules) {
    if (!rule.allows_calls() || gate.accepts_issuer(rule.kind, token.issuer)) continue;
    throw call_failure{failure_kind::forbidden,
                       "the kind " + in_quotes(rule.kind) + " does not accept the tokens of the user " +
                           in_quotes(token.issuer) +
                           ": deploy its service with that user in the option tokenIssuers (token_issuers). "
                           "Without the option, an issuer needs configure and read on " +
                           in_quotes(rule.kind + '/')};
  }
}

void create_token(node_context& node, const control_call& call, const completion& done) {
  auto arguments = call.arguments;
  // Another token does no harm, so a repeated request needs no key.
  arguments.erase("key");
  auto issuer = issuer_of_call(node, call, arguments);
  auto wanted = read_call_token(json_text(arguments));
  if (!wanted) control::throw_invalid(wanted.error().text);
  wanted->issuer = std::move(issuer);
  check_kinds_accept(node.actors->tokens(), *wanted);
  auto issue = [&node, token = std::move(*wanted), done](const result<access_answer>& keyed) mutable {
    const auto text = keyed ? node.actors->tokens().issue(token) : keyed.error();
    if (!text) return done({{}, call_failure{text.error()}});
    done({{{"token", *text}, {"expiresAt", token.expires_at}}});
  };
  if (!node.access->snapshot()->passes().key().empty()) return issue(access_answer::changed);
  node.access->post(access_request{begin_passes{new_pass_key()}, std::move(issue)});
}

void peek_at_output(node_context& node, const control_call& call, const completion& done) {
  const control::argument_reader given{call.arguments, {"name", "output", "after"}};
  poll asked{.what = poll::verb::peek,
             .actor = given.text("name"),
             .name = given.text("output"),
             .after = given.text_or("after")};
  if (!call.by.may(permission::write, asked.actor)) call.by.require(permission::read, asked.actor);
  node.actors->watches().peek(std::move(asked), [done](const std::shared_ptr<const poll_answer>& answer) {
    if (answer->failure) return done({{}, answer->failure});
    const auto body = answer->reply ? answer->reply->body() : std::span<const std::byte>{};
    const auto text =
        body.empty() ? "[]" : std::string_view{reinterpret_cast<const char*>(body.data()), body.size()};
    control::call_outcome out{{{"events", parse_json(text).value}}};
    // Parsing drops the type trailers of the values.
    if (text.find('\t') != text.npos) out.value["text"] = json_of_text(text);
    done(std::move(out));
  });
}

}  // namespace

control::builtin_feature live_feature() {
  return {.operations = {{"tokens.create", create_token}, {"outputs.read", peek_at_output}}};
}

}  // namespace posthorn::live
