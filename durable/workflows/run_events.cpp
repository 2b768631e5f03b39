#include "durable/workflows/run_events.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/run_host.hpp"
#include "durable/workflows/run_senders.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workflows {

void check_size(const actor_kind& kind, const value& message) {
  if (kind.make_remote == nullptr || message.body.size() <= run_host::value_size_max) return;
  const auto type = message.json_type.empty() ? readable_type(type_text(message.type)) : message.json_type;
  throw unreadable_message{"the message " + in_quotes(type) + " is too large for a worker"};
}

step_outcome outcome_of_reply(const actor_kind& kind, const envelope& reply, const step_spec& spec) {
  const auto type = text_property(reply.properties(), property::type).value_or("");
  const auto failed = [type](std::string why) {
    const bool is_status =
        type.starts_with("posthorn.") && type != requests::done_type && type != requests::result_type;
    return step_outcome{.end = step_end::failed, .reason = std::move(why), .is_handled = !is_status};
  };
  if (type == requests::due_type) return outcome_at_deadline(spec);
  if (type == error_reply_type) {
    const auto given = requests::options::of(reply.properties());
    return {.end = step_end::failed,
            .reason = error_in(reply),
            .is_refusal = given.is_refused || given.is_refused_repeat,
            .is_repeat = given.is_refused_repeat,
            .is_exception = quotes_exception(reply)};
  }
  if (kind.reads_only_json() && spec.kind != step_kind::compensate && type != requests::done_type) {
    const auto body = reply.body();
    if (body.size() > run_host::value_size_max ||
        !is_valid_json({reinterpret_cast<const char*>(body.data()), body.size()}, json_nesting_max))
      return failed(in_quotes(spec.name) + " sent a reply that is not JSON, or is too large for a worker");
    return {step_end::done, std::make_shared<const value>(json_value_of(requests::result_type, body))};
  }
  if (spec.result_type == 0) return {};
  if (type == requests::done_type)
    return failed(in_quotes(spec.name) + " handled the request, but did not reply");
  const auto schema = find_type(kind, spec.result_type).value();
  if (!type.empty() && type != requests::result_type && type != type_text(spec.result_type) &&
      type != struct_name(schema)) {
    return failed(in_quotes(spec.name) + " replied with " + in_quotes(readable_type(type)) + ", not with " +
                  struct_name(schema));
  }
  try {
    value result{spec.result_type,
                 flat_body(schema, reply.body(), body_format_of(reply), unknown_fields_of(reply))};
    check_size(kind, result);
    return {step_end::done, std::make_shared<const value>(std::move(result))};
  } catch (const unreadable_message& e) {
    return failed(in_quotes(spec.name) + " sent an unreadable reply: " + e.what());
  }
}

step_outcome outcome_at_deadline(const step_spec& spec) {
  if (spec.kind == step_kind::sleep) return {};
  const auto* const missing = spec.kind == step_kind::signal   ? "no signal "
                              : spec.kind == step_kind::update ? "no update "
                              : spec.is_function()             ? "no result from the step "
                                                               : "no reply from ";
  return {step_end::timed_out, nullptr,
          missing + in_quotes(spec.name) + " within " + std::to_string(spec.limit.count()) + " ms"};
}

history_entry begin_event(value_ptr input, std::string_view user, std::int64_t at) {
  return {.at = at,
          .spec = {.input = std::move(input), .receiver = sender_of_user(user)},
          .resumes_losers = true};
}

history_entry end_event(const run_record& run, std::uint32_t step, step_outcome how, std::int64_t at,
                        std::int64_t since) {
  history_entry out{history_entry::event::ended, step, at, {}, std::move(how)};
  out.resumes_losers = true;
  out.since = since == 0 ? at : std::min(std::max(since, run.last_since), at);
  return out;
}

}  // namespace posthorn::workflows
