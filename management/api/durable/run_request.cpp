#include "management/api/durable/run_request.hpp"

#include "access/id_reuse.hpp"
#include "base/answer_field.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"

#include <algorithm>

namespace posthorn::http {
namespace {

result<boost::json::object> signal_of_start(const call& asked, const kind_description& kind,
                                            const boost::json::value& given) {
  const auto* const fields = given.if_object();
  const auto type = text_at(given, "type");
  if (type.empty() || fields->size() != 1 + fields->count("body"))
    return refused(R"('signal' must be such as {"type": "Confirm", "body": {"by": "anna"}})");
  if (!kind.is_update(type) && std::ranges::count(kind.signals, type) == 0)
    return refused("the workflow " + in_quotes(kind.name) + " has no signal or update " + in_quotes(type));
  boost::json::object out{{"type", type}, {"body", part(given, "body")}};
  if (out["body"].is_null()) out["body"].emplace_object();
  const auto fits = asked.node.durable->check_message(actor_in_path(asked), {type, json_text(out["body"])});
  if (!fits) return fits.error();
  return out;
}

}  // namespace

std::optional<response> refusal_of_workflow(const call& asked) {
  if (asked.node.durable == nullptr || asked.node.mail == nullptr) return nothing_here(asked);
  const auto kind = asked.node.durable->describe_kind(asked["kind"]);
  if (!kind) return no_such_kind(asked, asked["kind"]);
  if (!kind->is_workflow)
    return error_response(404, "the kind " + in_quotes(kind->name) + " is not a workflow");
  if (asked.find("id") == nullptr) return std::nullopt;
  const auto valid = asked.node.durable->check_name(actor_in_path(asked));
  return valid ? std::nullopt : std::optional{error_response(valid.error())};
}

std::optional<response> refusal_to_change_run(const call& asked) {
  const vhost_access permissions{asked.permissions("/")};
  if (const auto no = permissions.publish("")) return error_response(401, no->text);
  return refusal_of_workflow(asked);
}

actor_request request_to_run(const call& asked, std::string_view type, const boost::json::object& fields) {
  actor_request out{asked,
                    actor_in_path(asked),
                    {std::string{type}, with_digits_of(asked.request.body, json_text(fields))}};
  out.require_reply();
  return out;
}

std::optional<response> failure_of_run(const std::optional<typed_json>& reply) {
  if (!reply) return error_response(504, "the run did not reply in time; the request may still take effect");
  if (reply->type != "posthorn.error") return std::nullopt;
  return response_of_error(reply->detail == error_detail::not_found ? 404 : 409, *reply);
}

result<void> check_reuse(std::string_view policy) {
  if (parse_id_reuse(policy)) return {};
  return refused("'reuse' must be join, refuse or new");
}

result<boost::json::object> start_in_body(const call& asked, const kind_description& kind) {
  auto given = given_values::in_body(asked.request);
  const auto* const input = given.find("input");
  const auto reuse = given.text("reuse");
  const auto* const signal = given.find("signal");
  const auto delay = given.number("delay", 0, requests::delay_max.count());
  if (auto wrong = given.fault()) return std::move(*wrong);
  boost::json::object out;
  out["input"] = input != nullptr ? *input : boost::json::value(boost::json::object_kind);
  const auto fits =
      asked.node.durable->check_message(actor_in_path(asked), {kind.input, json_text(out["input"])});
  if (!fits) return fits.error();
  if (reuse) {
    if (const auto valid = check_reuse(*reuse); !valid) return valid.error();
    out["reuse"] = *reuse;
  }
  if (delay.value_or(0) != 0) out["delay"] = *delay;
  if (signal != nullptr) {
    auto message = signal_of_start(asked, kind, *signal);
    if (!message) return message.error();
    out["signal"] = std::move(*message);
  }
  return out;
}

}  // namespace posthorn::http
