// The verbs of posthorn actors that list durable actors, look inside of one, and send it messages.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/message_fields.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {
namespace {

namespace json = boost::json;

struct durable_options {
  std::string name, after, type, body = "{}", timeout = "5 s";
  std::uint64_t count = 100, events_before = 0;
};

std::string date_cell(const json::value& from, std::string_view key) {
  const auto at = number_at(from, key);
  return at == 0 ? "-" : human_time(static_cast<std::int64_t>(at));
}

std::string typed_line(const json::value& message) { return printable(message_text(message)); }

// Kinds and actors have the same columns.
void print_durable(const command_context& c, const json::array& rows, const char* size_title,
                   const char* size) {
  constexpr auto right = text_table::align::right;
  text_table table{{{"NAME"},
                    {"AWAKE", right},
                    {"WAITING", right},
                    {"LAST TURN"},
                    {"FAILURES", right},
                    {size_title, right}}};
  for (const auto& row : rows) {
    table.add_row({text_at(row, "name"), cell_of(part(row, "awake")),
                   with_thousands(number_at(row, "waiting")), date_cell(row, "last_turn_at"),
                   with_thousands(number_at(row, "failures")), cell_of(part(row, size))});
  }
  c.out << table.to_string(c.screen);
}

// Returns an empty text for a kind without shards.
std::string shards_line(const json::value& kind) {
  const auto count = number_at(kind, "shards");
  if (count == 0) return {};
  std::string nodes;
  for (const auto& one : items_at(kind, "nodes"))
    nodes += (nodes.empty() ? "" : ", ") + std::to_string(number_at(one, "shards_led")) + " on " +
             text_at(one, "node");
  return printable(text_at(kind, "name") + " has " + std::to_string(count) +
                   (count == 1 ? " shard: " : " shards: ") + nodes) +
         '\n';
}

exit_code show_kinds(const command_context& c, const durable_options&) {
  const auto kinds = http_get_list(c.access, "/api/actors/kinds");
  if (!kinds) return c.fail(kinds.error());
  if (c.is_json) return show_json(c, *kinds);
  if (kinds->empty()) {
    c.out << "this node has no durable actor kinds: workers and programs that use libposthorn define them\n";
    return exit_code::ok;
  }
  print_durable(c, *kinds, "BYTES IN MEMORY", "memory_bytes");
  for (const auto& kind : *kinds) {
    const auto& forms = part(kind, "messages");
    if (!forms.is_object()) continue;
    c.out << '\n'
          << shards_line(kind) << printable(text_at(kind, "name"))
          << (part(kind, "workflow") == true ? " is a workflow, and" : "") << " handles\n";
    for (const auto& form : forms.get_object()) {
      std::string fields = form.value().is_null() ? "..." : "";
      for (const auto& field : items_at(forms, form.key()))
        fields += (fields.empty() ? "" : ", ") + text_at(field, "name") + ": " + text_at(field, "type");
      c.out << "  " << printable(std::string{form.key()} + " {" + fields + '}') << '\n';
    }
  }
  return exit_code::ok;
}

exit_code list_durable(const command_context& c, const durable_options& o) {
  const auto found = http_get_json(
      c.access, "/api/actors/durable?prefix=" + percent_encoded(o.name) +
                    "&count=" + std::to_string(o.count) +
                    (o.after.empty() ? "&first=waiting" : "&after=" + percent_encoded(o.after)));
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  print_durable(c, items_at(*found, "actors"), "BYTES OF STATE", "state_bytes");
  if (const auto next = text_at(*found, "next"); !next.empty())
    c.out << "there are more: --after " << printable(next) << '\n';
  return exit_code::ok;
}

exit_code show_inside(const command_context& c, const durable_options& o) {
  const auto found = http_get_json(
      c.access, "/api/actors/inside?name=" + percent_encoded(o.name) +
                    (o.events_before == 0 ? "" : "&events_before=" + std::to_string(o.events_before)));
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  print_durable(c, json::array(1, *found), "BYTES OF STATE", "state_bytes");
  c.out << "\nstate";
  if (const auto as_of = number_at(*found, "state_event"); as_of < number_at(*found, "last_event"))
    c.out << " after event " << as_of;
  c.out << ": " << printable(cell_of(part(*found, "state"))) << '\n';
  for (const auto& event : items_at(*found, "events"))
    c.out << "event " << number_at(event, "number") << ": " << typed_line(event) << '\n';
  for (const auto* const which : {"reminder", "timer"}) {
    for (const auto& timer : items_at(*found, std::string{which} + 's')) {
      const std::chrono::milliseconds period{static_cast<std::int64_t>(number_at(timer, "period_ms"))};
      c.out << which << " '" << printable(text_at(timer, "name")) << "' at " << date_cell(timer, "due_at")
            << (period.count() == 0 ? "" : ", every " + human_duration(period)) << ": " << typed_line(timer)
            << '\n';
    }
  }
  return exit_code::ok;
}

json::object message_to_actor(const durable_options& o, const given_fields& fields) {
  return {{"name", o.name}, {"type", o.type}, {"body", fields.value}};
}

exit_code send_typed(const command_context& c, const durable_options& o) {
  const auto fields = message_fields(c, o.body);
  if (!fields) return exit_code::wrong_usage;
  return carry_out(c, {"POST", "/api/actors/send", fields->request_text(message_to_actor(o, *fields))},
                   o.name + " has received the message");
}

exit_code ask_typed(const command_context& c, const durable_options& o) {
  const auto fields = message_fields(c, o.body);
  if (!fields) return exit_code::wrong_usage;
  const auto timeout = duration_from(o.timeout);
  if (!timeout || timeout->count() == 0 || *timeout > std::chrono::seconds{20}) {
    c.err << "posthorn: --within must be a duration from 1ms to 20s\n";
    return exit_code::wrong_usage;
  }
  auto message = message_to_actor(o, *fields);
  message["timeout_ms"] = timeout->count();
  const auto came = http_order_ok(c.access, {"POST", "/api/actors/ask", fields->request_text(message)});
  if (!came) return c.fail(came.error());
  const auto answer = json_value(came->body);
  if (!answer) return c.fail(answer.error());
  if (part(*answer, "answered") != true) {
    const auto reason = text_at(*answer, "reason");
    return c.fail(overloaded(o.name + " did not reply within " + duration_text(*timeout) +
                             (reason.empty() ? "" : " (" + reason + ')') + "; the message was still sent"));
  }
  if (text_at(*answer, "type") == "posthorn.error")
    return c.fail(refused("the request to " + o.name + " failed: " + text_at(*answer, "body")));
  if (c.is_json) return show_json(c, *answer);
  c.out << typed_line(*answer) << '\n';
  return exit_code::ok;
}

}  // namespace

void add_durable(CLI::App& app, command_context& context) {
  auto& group = *app.get_subcommand("actors");
  add_verb(group, context, "kinds", "List durable actor kinds and their message types", show_kinds);
  const auto [listing, listed] =
      add_verb(group, context, "list", "List durable actors with stats, busiest first", list_durable);
  listing->add_option("PREFIX", listed->name, "Name prefix, such as order/2026 (all)")->option_text(" ");
  listing->add_option("--after", listed->after, "Continue the list after this actor")->option_text("NAME");
  listing->add_option("--count", listed->count, "Maximum number of actors (100)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");
  const auto [inside, whose] =
      add_verb(group, context, "inside", "Show an actor's state, events, reminders and timers", show_inside);
  inside->add_option("NAME", whose->name, "Actor name, such as order/7")->required()->option_text(" ");
  inside->add_option("--events-before", whose->events_before, "Show events before this event number")
      ->option_text("N");
  for (const bool asks : {false, true}) {
    const auto [command, message] =
        asks
            ? add_verb(group, context, "ask", "Send a durable actor a request and print the reply", ask_typed)
            : add_verb(group, context, "send", "Send a durable actor a message", send_typed);
    command->add_option("NAME", message->name, "Actor name, such as order/7")->required()->option_text(" ");
    command->add_option("TYPE", message->type, "Message type, as listed by `posthorn actors kinds`")
        ->required()
        ->option_text(" ");
    command->add_option("FIELDS", message->body, fields_help)->option_text(" ");
    if (asks) command->add_option("--within", message->timeout, "How long to wait (5s)")->option_text("TIME");
  }
}

}  // namespace posthorn
