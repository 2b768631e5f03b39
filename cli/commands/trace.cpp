// posthorn trace shows where messages went, and posthorn exchanges route where one would go.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {
namespace {

namespace json = boost::json;

struct trace_options {
  std::string vhost = "/", exchange, key, queue, header, duration = "10 min", headers = "{}";
  std::uint64_t count = 1000, number = 0;
};

exit_code start_tracing(const command_context& c, const trace_options& o) {
  const auto duration = duration_from(o.duration);
  if (!duration || *duration < std::chrono::seconds{1} || *duration > std::chrono::minutes{10}) {
    c.err << "posthorn: --for must be a duration from 1s to 10min\n";
    return exit_code::wrong_usage;
  }
  json::object watch{{"vhost", o.vhost}, {"count", o.count}, {"seconds", duration->count() / 1000}};
  if (!o.exchange.empty()) watch["exchange"] = o.exchange;
  if (!o.key.empty()) watch["key"] = o.key;
  if (!o.queue.empty()) watch["queue"] = o.queue;
  if (!o.header.empty()) watch["header"] = o.header;
  return order(
      c, "POST", "/api/trace", watch,
      "the trace runs for " + duration_text(*duration) + ": `posthorn trace show` prints the results");
}

exit_code stop_tracing(const command_context& c, const trace_options&) {
  return order(c, "DELETE", "/api/trace", std::nullopt, "the trace is stopped");
}

void print_traced(const command_context& c, const json::value& message) {
  c.out << "\nmessage " << number_at(message, "number") << ", "
        << human_time(static_cast<std::int64_t>(number_at(message, "at"))) << ", key '"
        << printable(text_at(message, "routing_key")) << "', "
        << with_thousands(number_at(message, "payload_bytes")) << " bytes";
  if (const auto cause = number_at(message, "cause"); cause != 0) c.out << ", because of message " << cause;
  if (const auto parent = text_at(message, "traceparent"); !parent.empty())
    c.out << "\ntraceparent " << printable(parent);
  text_table table{{{"", text_table::align::right}, {""}, {""}, {""}}};
  for (const auto& station : items_at(message, "stations")) {
    auto name = text_at(station, "station");
    std::replace(name.begin(), name.end(), '_', ' ');
    const auto sent = number_at(station, "message");
    table.add_row({"  +" + with_thousands(number_at(station, "after_us")) + " µs", name,
                   text_at(station, "where"),
                   sent == 0 ? text_at(station, "detail") : "as message " + std::to_string(sent)});
  }
  c.out << '\n' << table.to_string(c.screen);
}

exit_code show_tracing(const command_context& c, const trace_options& o) {
  const auto found =
      http_get_json(c.access, "/api/trace?stations=" + (o.number == 0 ? "all" : std::to_string(o.number)));
  if (!found) return c.fail(found.error());
  const auto& messages = items_at(*found, "messages");
  if (o.number > messages.size())
    return c.fail(refused("the trace has no message " + std::to_string(o.number)));
  if (c.is_json) return show_json(c, *found);
  const auto state = text_at(*found, "state");
  if (state == "none") {
    c.out << "there is no trace: `posthorn trace start` starts one\n";
    return exit_code::ok;
  }
  c.out << with_thousands(messages.size()) << (messages.size() == 1 ? " message" : " messages")
        << "; the trace "
        << (state == "ended"
                ? "has ended"
                : "runs until " + human_time(static_cast<std::int64_t>(number_at(*found, "ends_at"))))
        << '\n';
  if (const auto lost = number_at(*found, "stations_lost"); lost != 0)
    c.out << "the oldest " << with_thousands(lost)
          << " trace events were dropped to make space for newer ones\n";
  for (const auto& message : messages) {
    if (part(message, "stations").is_array()) print_traced(c, message);
  }
  return exit_code::ok;
}

exit_code show_route(const command_context& c, const trace_options& o) {
  const auto headers = json_value(o.headers);
  if (!headers || !headers->is_object()) {
    c.err << "posthorn: --headers must be a JSON object, such as '{\"kind\": \"invoice\"}'\n";
    return exit_code::wrong_usage;
  }
  json::object message{{"routing_key", o.key}, {"payload", ""}, {"payload_encoding", "string"}};
  message["properties"].emplace_object()["headers"] = *headers;
  const auto path = "/api/exchanges/" + percent_encoded(o.vhost) + '/' +
                    percent_encoded(o.exchange.empty() ? "amq.default" : o.exchange) + "/publish?plan";
  const auto answer = http_order_ok(c.access, {"POST", path, json_text(message)});
  if (!answer) return c.fail(answer.error());
  const auto plan = json_value(answer->body);
  if (!plan) return c.fail(plan.error());
  if (c.is_json) return show_json(c, *plan);
  const auto tell = [&c, &plan](const char* words, const char* field) {
    if (!items_at(*plan, field).empty()) c.out << words << printable(cell_of(part(*plan, field))) << '\n';
  };
  if (part(*plan, "routed") != true) c.out << "no queue receives it: it is dropped\n";
  tell("it is routed to ", "queues");
  tell("each message is routed at random to one of ", "by_chance");
  tell("no binding matches, so it reaches the alternate exchange ", "alternates");
  const auto& bindings = items_at(*plan, "bindings");
  if (bindings.empty()) return exit_code::ok;
  return show_list(
      c, bindings,
      {{"FROM", "source"}, {"KEY", "routing_key"}, {"ARGUMENTS", "arguments"}, {"TO", "destination"}});
}

}  // namespace

void add_trace(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("trace", "Trace messages through the broker");
  group.require_subcommand(1);
  group.fallthrough();
  const auto [start, watch] =
      add_verb(group, context, "start", "Trace the next messages that match", start_tracing);
  start->add_option("--vhost", watch->vhost, "The virtual host (/)")->option_text("NAME");
  start->add_option("--exchange", watch->exchange, "Only messages published to this exchange")
      ->option_text("NAME");
  start->add_option("--routing-key", watch->key, "Only matching routing keys, such as order.*")
      ->option_text("PATTERN");
  start->add_option("--queue", watch->queue, "Only messages to this queue, actor, or KIND/")
      ->option_text("NAME");
  start->add_option("--header", watch->header, "Only messages with this header")->option_text("NAME[=VALUE]");
  start->add_option("--count", watch->count, "Maximum number of messages (1000)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");
  start->add_option("--for", watch->duration, "Duration of the trace (10min)")->option_text("TIME");
  const auto [show, shown] =
      add_verb(group, context, "show", "Show each message's trace events; --json to save them", show_tracing);
  show->add_option("NUMBER", shown->number, "Only this message")
      ->check(CLI::Range(1, 1000))
      ->option_text(" ");
  add_verb(group, context, "stop", "Stop the trace; its results stay available", stop_tracing);

  const auto [route, tried] = add_verb(*app.get_subcommand("exchanges"), context, "route",
                                       "Show where a message would go, without publishing", show_route);
  route->add_option("EXCHANGE", tried->exchange, "Exchange name, or amq.default")
      ->required()
      ->option_text(" ");
  route->add_option("KEY", tried->key, "Routing key (empty)")->option_text(" ");
  route->add_option("--headers", tried->headers, "Such as {\"kind\": \"invoice\"}")->option_text("JSON");
  route->add_option("--vhost", tried->vhost, "The virtual host (/)")->option_text("NAME");
}

}  // namespace posthorn
