#include "management/api/durable/control_calls.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "durable/controls/core/control_call.hpp"
#include "durable/controls/core/stored_numbers.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/durable_view.hpp"
#include "net/http/query.hpp"

#include <array>

namespace posthorn::http {
namespace {

response response_to_control(const control::call_outcome& how) {
  constexpr std::array statuses{400U, 403U, 404U, 504U, 503U};
  if (how.failure)
    return error_response(statuses.at(static_cast<std::size_t>(how.failure->kind)), how.failure->what());
  const auto* const created = how.value.if_contains("created");
  return how.value.empty() ? done()
                           : json_response(how.value, created != nullptr && *created == true ? 201 : 200);
}

result<boost::json::object> control_arguments_in(const call& asked) {
  auto body = json_value(asked.request.body.empty() ? "{}" : std::string_view{asked.request.body});
  if (!body) return with_context("the body is not JSON: ", body.error());
  if (!body->is_object()) return refused("the body must be a JSON object");
  if (const auto exact = control::check_stored_numbers(body->get_object(), asked.request.body); !exact)
    return exact.error();
  const auto query = parse_query(asked.request.query);
  if (!query) return refused("the query of the URL is malformed");
  std::vector<std::pair<std::string, std::string>> others{asked.values.begin(), asked.values.end()};
  for (const auto& [name, value] : *query) others.emplace_back(name, value);
  if (const auto& key = asked.request.idempotency_key; key && asked.request.method == "POST")
    others.emplace_back("key", *key);
  for (const auto& [name, value] : others) {
    if (body->get_object().emplace(name, value).first->value() != json_of_text(value))
      return refused("the request has two values for " + in_quotes(shortened(name)));
  }
  return std::move(body->get_object());
}

}  // namespace

void answer_by_control(const call& asked, std::string_view operation, const responder& answer) {
  auto arguments = control_arguments_in(asked);
  if (!arguments) return answer(error_response(400, arguments.error().text));
  answer_by_control(asked, operation, std::move(*arguments), answer);
}

void answer_by_control(const call& asked, std::string_view operation, boost::json::object arguments,
                       const responder& answer) {
  if (asked.node.durable == nullptr) return answer(nothing_here(asked));
  asked.node.durable->run_control(
      {std::string{operation}, std::move(arguments), {asked.who, asked.permissions("/"), asked.account()}},
      [answer](const control::call_outcome& how) { answer(response_to_control(how)); });
}

}  // namespace posthorn::http
