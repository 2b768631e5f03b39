#include "posthorn/client.hpp"

#include "base/answer_field.hpp"
#include "base/exception_text.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "client/call_link.hpp"
#include "client/long_poll.hpp"
#include "client/reply_body.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/export_format.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn {

namespace {

using client_verb = detail::client_request::verb;

result<void> check_client_request(const detail::client_request& asked) {
  const auto& options = asked.options;
  const auto what = asked.what;
  const bool is_message = what == client_verb::call || what == client_verb::send;
  if (!asked.message.json) return asked.message.json.error();
  if (asked.with && !asked.with->json) return asked.with->json.error();
  if (!is_message && what != client_verb::publish && asked.to.find('/') == std::string_view::npos)
    return refused("the name of a run is KIND/ID");
  if (options.reuse && what != client_verb::start) return refused("the option 'reuse' needs a start");
  if (const auto delay = options.delay.value(); delay.count() < 0 || delay > requests::delay_max)
    return refused("the option 'delay' must be from 0 to ten years");
  if (options.delay.value().count() != 0 && what != client_verb::send && what != client_verb::start)
    return refused("the option 'delay' applies only to a send or a start");
  if (options.deadline && what != client_verb::call)
    return refused("the option 'deadline' applies only to a call of an actor");
  if (!options.type.empty() && !is_message && what != client_verb::publish && !asked.with)
    return refused("the option 'type' applies only to a message, a signal or an update");
  if (!options.key.empty() && !is_message && what != client_verb::start && what != client_verb::command)
    return refused("the option 'key' does not apply to this call");
  return {};
}

std::string client_start_body(const detail::client_request& asked) {
  auto out = R"({"input":)" + *asked.message.json;
  if (asked.with) {
    const auto& type = asked.options.type.empty() ? asked.with->type : asked.options.type;
    out += R"(,"signal":{"type":)" + json_text(boost::json::value(type)) + R"(,"body":)" + *asked.with->json +
           '}';
  }
  if (asked.options.reuse) out += R"(,"reuse":")" + std::string{to_string(*asked.options.reuse)} + '"';
  if (const auto delay = asked.options.delay.value().count(); delay != 0)
    out += R"(,"delay":)" + std::to_string(delay);
  return out + '}';
}

workers::item client_item_of(detail::client_request& asked) {
  const auto& options = asked.options;
  workers::item out;
  auto& head = out.head;
  if (asked.what == client_verb::publish) {
    head = {{"do", "publish"}, {"exchange", asked.to}, {"routingKey", asked.routing_key}};
  } else {
    head = {{"do", asked.what == client_verb::send ? "send" : "request"}, {"to", asked.to}};
  }
  const bool is_start = asked.what == client_verb::start;
  const std::string_view type = options.type.empty() ? asked.message.type : options.type;
  head["type"] = is_start                          ? requests::start_type
                 : asked.what == client_verb::join ? requests::join_type
                                                   : type;
  if (asked.message.id != 0 && options.type.empty() && !is_start && asked.what != client_verb::publish)
    head["typeId"] = type_text(asked.message.id);
  if (!options.key.empty()) head["key"] = options.key;
  if (!options.traceparent.empty()) head["traceparent"] = options.traceparent;
  if (const auto delay = options.delay.value().count(); delay != 0 && !is_start) head["delay"] = delay;
  head["body"] = 0;
  out.bodies.push_back(is_start ? client_start_body(asked) : std::move(*asked.message.json));
  return out;
}

result<workers::item> await_harmless_call(workers::call_link& link, workers::item message) {
  const auto promise = std::make_shared<std::promise<result<workers::item>>>();
  auto reply = promise->get_future();
  link.add({.message = std::move(message),
            .repeating = workers::client_call::repetition::is_harmless,
            .done = [promise](result<workers::item> outcome) { promise->set_value(std::move(outcome)); }});
  return reply.get();
}

detail::client_request run_request_of(client_verb what, const std::string& run, std::string_view type,
                                      const boost::json::object& fields, const client_options& options) {
  return {what, run, {std::string{type}, json_text(fields)}, options};
}

result<void> give_run_command(workers::call_link& link, const std::string& run, std::string_view type,
                              const boost::json::object& fields, const client_options& options) {
  return run_request_of(client_verb::command, run, type, fields, options).later<void>(link).get();
}

}  // namespace

// --- requests -----------------------------------------------------------------------------------------------------

result<std::string> detail::client_json(capnp::StructSchema schema, std::span<const std::byte> flat) try {
  return json_body_of(schema, flat);
} catch (const std::exception& why) {
  return refused("cannot send " + struct_name(schema) + " as JSON: " + why.what());
}

void detail::client_request::make(workers::call_link& link, completion done) {
  using enum workers::client_call::repetition;
  if (const auto checked = check_client_request(*this); !checked) return done(checked.error());
  const bool is_keyless = what == verb::publish || what == verb::query || what == verb::join;
  auto call = client_item_of(*this);
  if (!link.hooks.empty()) {
    hook_info info{.type = hook_type::call,
                   .actor = std::string{to},
                   .name = std::string{workers::fields{call}.text("type")},
                   .traceparent = options.traceparent};
    try {
      done = [open = open_hooks{link.hooks, info}, then = done](result<std::string> outcome) mutable {
        open.end(outcome ? std::string_view{} : outcome.error().text);
        then(std::move(outcome));
      };
    } catch (...) {
      return done(refused("a hook threw an exception: " + current_exception_text()));
    }
    if (!info.traceparent.empty()) call.head["traceparent"] = info.traceparent;
  }
  link.add({.message = std::move(call),
            .repeating = is_keyless ? is_harmless : needs_key,
            .within = what == verb::join ? options.within.value_or(time_span::longest) : options.within,
            .deadline = options.deadline,
            .done = [done = std::move(done), from = std::string{to},
                     schema = reply](const result<workers::item>& outcome) {
              done(workers::body_of_reply(outcome, from, schema));
            }});
}

result<std::string> detail::client_request::json(workers::call_link& link) {
  const auto promise = std::make_shared<std::promise<result<std::string>>>();
  auto body = promise->get_future();
  make(link, [promise](result<std::string> outcome) { promise->set_value(std::move(outcome)); });
  return body.get();
}

result<bool> detail::start_by(workers::call_link& link, client_request start) {
  const auto reply = start.json(link);
  if (!reply) return reply.error();
  const auto fields = parse_json(*reply).value;
  if (const auto* const started = part(fields, "started").if_bool()) return *started;
  return corrupted(in_quotes(start.to) + " has not replied like a run that starts or gets a signal");
}

detail::raw_watch detail::watch_by(std::shared_ptr<workers::call_link> link, std::string_view to,
                                   client_message query, capnp::StructSchema reply,
                                   const client_options& options) {
  const auto open = [&]() -> result<std::shared_ptr<workers::long_poll>> {
    if (!query.json) return query.json.error();
    if (options.reuse || !options.key.empty() || options.within || options.deadline ||
        !options.traceparent.empty() || options.delay.value().count() != 0)
      return refused("only the option 'type' applies to a watch");
    const auto& type = options.type.empty() ? query.type : options.type;
    workers::item call{{{"do", "watch"}, {"to", to}, {"type", type}, {"body", 0}}, {std::move(*query.json)}};
    return std::make_shared<workers::long_poll>(std::move(link), std::move(call));
  };
  return {open(), std::string{to}, reply};
}

detail::raw_output_reader detail::read_by(std::shared_ptr<workers::call_link> link, std::string_view from,
                                          std::string_view output, std::string_view after) {
  const auto poll = std::make_shared<workers::long_poll>(
      std::move(link), workers::item{{{"do", "read"}, {"to", from}, {"output", output}}});
  if (!after.empty()) poll->continue_after(after);
  return {poll, std::string{from}};
}

// --- runs ---------------------------------------------------------------------------------------------------------

result<run_description> run_commands::describe(const client_options& options) const {
  auto reply = run_request_of(client_verb::query, name_, requests::steps_type, {}, options).json(*link_);
  if (!reply) return reply.error();
  const auto run = parse_json(*reply).value;
  const auto time_at = [&run](std::string_view field) {
    return std::chrono::system_clock::time_point{std::chrono::milliseconds{number_at(run, field)}};
  };
  run_description out{.state = text_at(run, "state"),
                      .problem = text_at(run, "problem"),
                      .failure = text_at(run, "failure"),
                      .started_at = time_at("started_at"),
                      .step_count = number_at(run, "step_count"),
                      .json = std::move(*reply)};
  if (!part(run, "begins_at").is_null()) out.begins_at = time_at("begins_at");
  if (!part(run, "ended_at").is_null()) out.ended_at = time_at("ended_at");
  if (const auto& attributes = part(run, "attributes"); attributes.is_object()) {
    for (const auto& one : attributes.get_object())
      out.attributes.emplace(one.key(), text_at(attributes, one.key()));
  }
  return out;
}

result<std::string> run_commands::result_json(const client_options& options) const {
  return detail::client_request{client_verb::join, name_, {}, options}.json(*link_);
}

result<void> run_commands::cancel(std::string_view reason, const client_options& options) const {
  return give_run_command(*link_, name_, requests::cancel_type, {{"reason", reason}}, options);
}

result<void> run_commands::terminate(std::string_view reason, const client_options& options) const {
  return give_run_command(*link_, name_, requests::terminate_type, {{"reason", reason}}, options);
}

result<void> run_commands::retry(const client_options& options) const {
  return give_run_command(*link_, name_, requests::retry_type, {}, options);
}

result<void> run_commands::skip(std::optional<std::uint32_t> step, const client_options& options) const {
  boost::json::object fields;
  if (step) fields["step"] = *step;
  return give_run_command(*link_, name_, requests::skip_type, fields, options);
}

result<reset_plan> run_commands::plan_reset(std::uint32_t step, const client_options& options) const {
  const auto reply =
      run_request_of(client_verb::query, name_, requests::reset_type, {{"step", step}}, options).json(*link_);
  if (!reply) return reply.error();
  return detail::reset_plan_in(*reply, name_, step);
}

result<void> run_commands::reset(const reset_plan& plan, const client_options& options) const {
  if (plan.token.empty() || plan.run != name_)
    return refused("the plan is not one of " + in_quotes(name_) + ": get it from plan_reset");
  return give_run_command(*link_, name_, requests::reset_type, {{"step", plan.step}, {"confirm", plan.token}},
                          options);
}

result<std::string> run_commands::export_history(const client_options& options) const {
  for (workflows::page_collector pages;;) {
    const detail::client_message query{std::string{requests::history_type}, pages.query()};
    auto reply = detail::client_request{client_verb::query, name_, query, options}.json(*link_);
    if (!reply) return reply;
    const auto is_complete = pages.add(*reply);
    if (!is_complete) return is_complete.error();
    if (*is_complete) return pages.take_export();
  }
}

// --- the client ---------------------------------------------------------------------------------------------------

result<service_client> service_client::connect(const client_settings& settings) {
  auto link = workers::call_link::connect(settings);
  if (!link) return link.error();
  return service_client{std::move(*link)};
}

result<std::string> service_client::call_json(std::string_view to, std::string_view type,
                                              std::string_view json, const client_options& options) const {
  if (!options.type.empty()) return refused("call_json takes the type as an argument, not as an option");
  return request{client_verb::call, to, {std::string{type}, std::string{json}}, options}.json(*link_);
}

actor_search service_client::find(std::string_view kind) const {
  const auto list = [link = link_, kind = std::string{kind}](
                        const actor_selection& which) -> result<std::vector<std::string>> {
    workers::item call{{{"do", "find"}, {"kind", kind}, {"after", which.after}, {"count", which.count_max}}};
    if (!which.index.empty()) call.head.insert({{"index", which.index}, {"value", which.value}});
    auto reply = await_harmless_call(*link, std::move(call));
    if (!reply) return reply.error();
    const boost::json::value head(std::move(reply->head));
    std::vector<std::string> out;
    for (const auto& name : items_at(head, "names")) {
      if (!name.is_string()) return corrupted("the node has sent a name that is not a string");
      out.emplace_back(name.get_string());
    }
    return out;
  };
  return {kind, list};
}

result<std::string> service_client::control(std::string_view operation, std::string_view arguments) const {
  std::string body{arguments};
  // The repetition of these two operations is harmless only with a key.
  if (operation == "schedules.run" || operation == "jobs.create") {
    const auto given = parse_json(arguments).value;
    const auto* const fields = given.if_object();
    // Writing the parsed value again could round a number in a signal.
    if (fields != nullptr && !fields->empty() && !fields->contains("key") && !fields->contains("id"))
      body.insert(body.rfind('}'), R"(,"key":")" + link_->new_key() + '"');
  }
  workers::item call{{{"do", "control"}, {"op", operation}, {"body", 0}}, {std::move(body)}};
  return workers::body_of_reply(await_harmless_call(*link_, std::move(call)), std::string{operation},
                                std::nullopt);
}

void service_client::close() const { link_->close(); }

}  // namespace posthorn
