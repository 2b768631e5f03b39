#include "posthorn/run_calls.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/client/client.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/export_format.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::detail {

namespace {

std::string_view text_of_reply(const envelope& reply) {
  return {reinterpret_cast<const char*>(reply.body().data()), reply.body().size()};
}

envelope_ptr envelope_for_run(const run_caller& from, const typed_message& message, std::string_view reply_to,
                              std::string_view correlation) {
  basic_properties properties;
  properties.content_type = message.format == body_format::json ? "application/json" : "application/x-capnp";
  properties.delivery_mode = std::uint8_t{2};
  properties.type = message.type;
  properties.reply_to = reply_to;
  properties.correlation_id = correlation;
  auto& headers = properties.headers.emplace();
  headers.set(requests::reply_always_header, field_value::of_bool(true));
  if (!from.options.key.empty()) headers.set(requests::key_header, field_value::of_string(from.options.key));
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("", from.run, std::as_bytes(std::span{encoded}), /*persistent=*/true, message.body);
}

result<envelope_ptr> ask_run(const run_caller& from, const typed_message& message) {
  if (from.run.size() > envelope::name_size_max || from.run.find('/') == std::string::npos)
    return refused("the name of a run is KIND/ID, and has at most 255 bytes");
  if (from.options.key.size() > requests::key_size_max)
    return refused("an idempotency key has at most " + std::to_string(requests::key_size_max) + " bytes");
  if (message.body.size() > envelope::body_size_max)
    return refused("a message has at most " + std::to_string(envelope::body_size_max) + " bytes");
  const auto make = [&](std::string_view reply_to, std::string_view correlation) {
    return envelope_for_run(from, message, reply_to, correlation);
  };
  const auto within = from.options.within;
  auto reply =
      from.send_and_wait([&](client& calls) { return calls.ask_envelope(from.run, make, within); }, within);
  if (!reply) return reply;
  const auto type = text_property((*reply)->properties(), property::type);
  if (type == requests::conflict_type)
    return refused("this idempotency key was used for another message to the run: use a new key");
  if (type != error_reply_type) return reply;
  auto why = refused(error_in(**reply));
  if (requests::options::of((*reply)->properties()).is_not_found) why.detail = error_detail::not_found;
  return why;
}

result<envelope_ptr> ask_run(const run_caller& from, std::string_view type, const std::string& json) {
  return ask_run(from, {std::string{type}, std::as_bytes(std::span{json}), body_format::json});
}

// `with_message` has registered the type.
std::string message_as_json(const typed_message& message) {
  return json_body_of(find_type(std::stoull(message.type, nullptr, 16)).value(), message.body);
}

result<envelope_ptr> ask_to_start(const run_caller& from, const typed_message& input,
                                  const typed_message* signal) {
  std::string body;
  try {
    body = R"({"input":)" + message_as_json(input);
    if (signal != nullptr)
      body += R"(,"signal":{"type":")" + readable_type(signal->type) + R"(","body":)" +
              message_as_json(*signal) + '}';
  } catch (const std::exception& why) {
    return refused("cannot send the start of " + in_quotes(from.run) + " as JSON: " + why.what());
  }
  if (from.options.reuse) body += R"(,"reuse":")" + std::string{to_string(*from.options.reuse)} + '"';
  if (from.options.delay.count() != 0) body += R"(,"delay":)" + std::to_string(from.options.delay.count());
  return ask_run(from, requests::start_type, body + '}');
}

bool is_true_at(const boost::json::value& from, std::string_view key) {
  return part(from, key) == boost::json::value(true);
}

std::vector<reset_plan::removed_step> removed_steps_at(const boost::json::value& plan, std::string_view key) {
  std::vector<reset_plan::removed_step> out;
  for (const auto& one : items_at(plan, key)) {
    out.push_back({static_cast<std::uint32_t>(number_at(one, "number")), text_at(one, "kind"),
                   text_at(one, "name"), text_at(one, "type"), text_at(one, "state"),
                   is_true_at(one, "same_key")});
  }
  return out;
}

}  // namespace

reset_plan reset_plan_in(std::string_view json, const std::string& run, std::uint32_t step) {
  const auto plan = parse_json(json).value;
  // The node moves the cut back if it would separate a step from its undo.
  const auto first = std::min<std::uint64_t>(step, number_at(plan, "step"));
  return reset_plan{run,
                    static_cast<std::uint32_t>(first),
                    text_at(plan, "token"),
                    removed_steps_at(plan, "repeated"),
                    number_at(plan, "repeated_count"),
                    removed_steps_at(plan, "dropped_compensations"),
                    number_at(plan, "redelivered"),
                    is_true_at(plan, "result_delivered")};
}

result<bool> run_caller::start(const typed_message& input, const typed_message* signal) const {
  const auto reply = ask_to_start(*this, input, signal);
  if (!reply) return reply.error();
  const auto fields = parse_json(text_of_reply(**reply)).value;
  if (const auto* const started = part(fields, "started").if_bool()) return *started;
  return refused("the run " + in_quotes(run) +
                 " has answered the signal as an update: use update_with_start");
}

result<std::vector<std::byte>> run_caller::update(const typed_message* input, const typed_message& request,
                                                  capnp::StructSchema reply) const {
  if (input == nullptr && options.reuse)
    return refused("the option 'reuse' needs a start: use update_with_start");
  if (options.delay.count() != 0) return refused("an update cannot have the option 'delay'");
  const auto answer = input != nullptr ? ask_to_start(*this, *input, &request) : ask_run(*this, request);
  if (!answer) return answer.error();
  const auto format = body_format_of(**answer);
  const auto type = format == body_format::json ? struct_name(reply) : type_text(reply.getProto().getId());
  if (auto wrong = check_answer(run, answer, type)) return std::move(*wrong);
  try {
    return flat_body(reply, (*answer)->body(), format);
  } catch (const unreadable_message& why) {
    return unreadable_answer(run, why);
  }
}

result<reset_plan> run_caller::plan_reset(std::uint32_t step) const {
  const auto reply = ask_run(*this, requests::reset_type, R"({"step":)" + std::to_string(step) + '}');
  if (!reply) return reply.error();
  return reset_plan_in(text_of_reply(**reply), run, step);
}

result<void> run_caller::reset(const reset_plan& plan) const {
  if (plan.token.empty()) return refused("the plan has no token: get it from plan_reset");
  const auto reply = ask_run(*this, requests::reset_type,
                             json_text(boost::json::object{{"step", plan.step}, {"confirm", plan.token}}));
  return reply ? result<void>{} : reply.error();
}

result<std::string> run_caller::export_history() const {
  for (workflows::page_collector pages;;) {
    const auto reply = ask_run(*this, requests::history_type, pages.query());
    if (!reply) return reply.error();
    const auto is_complete = pages.add(text_of_reply(**reply));
    if (!is_complete) return is_complete.error();
    if (*is_complete) return pages.take_export();
  }
}

}  // namespace posthorn::detail
