#include "cli/commands/moves.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/terminal.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/terminal/work_progress.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct move_options {
  std::string vhost = "/", queue, id;
  std::optional<std::string> filter, to_queue, to_exchange, key, body;
  std::optional<std::uint64_t> count, place, rate;
  std::vector<std::string> set_fields, remove_fields, set_headers, remove_headers;
  bool wants_plan = false, is_trial = false, erases = false, all = false;
};

std::string counted_messages(std::uint64_t count) {
  return with_thousands(count) + (count == 1 ? " message" : " messages");
}

// Writes NAME=VALUE as members of an object. A value that is JSON stays as it was typed, and any other is a text.
result<std::string> assignments_as_json(const std::vector<std::string>& assignments) {
  std::string out;
  for (const auto& each : assignments) {
    const auto sign = each.find('=');
    if (sign == std::string::npos) return refused("'" + each + "' has no value: write NAME=VALUE");
    const auto value = each.substr(sign + 1);
    const bool is_text = parse_json(value).failure.failed();
    if (!out.empty()) out += ',';
    out += json::serialize(json::string{each.substr(0, sign)}) + ':';
    out += is_text ? json::serialize(json::string{value}) : value;
  }
  return '{' + out + '}';
}

result<std::string> move_body_of(const move_options& o) {
  json::object fields;
  fields["erase"] = o.erases;
  if (o.is_trial) fields["try"] = true;
  for (const auto& [name, text] : {std::pair{"filter", &o.filter},
                                   {"queue", &o.to_queue},
                                   {"exchange", &o.to_exchange},
                                   {"routing_key", &o.key},
                                   {"body", &o.body}}) {
    if (*text) fields[name] = **text;
  }
  for (const auto& [name, number] :
       {std::pair{"count", &o.count}, {"from", &o.place}, {"up_to", &o.place}, {"rate", &o.rate}}) {
    if (*number) fields[name] = **number;
  }
  for (const auto& [name, all] :
       {std::pair{"remove_fields", &o.remove_fields}, {"remove_headers", &o.remove_headers}}) {
    if (!all->empty()) fields[name] = json::array(all->begin(), all->end());
  }
  auto text = json::serialize(fields);
  for (const auto& [name, all] : {std::pair{"set_fields", &o.set_fields}, {"set_headers", &o.set_headers}}) {
    const auto members = assignments_as_json(*all);
    if (!members) return members.error();
    if (!all->empty()) text.insert(text.size() - 1, std::string{",\""} + name + "\":" + *members);
  }
  return text;
}

// Actors are named by their kind, unless each is the only one of its kind.
void print_move_targets(std::ostream& out, const json::value& plan) {
  auto left = number_at(plan, "to_others");
  for (const auto& each : items_at(plan, "targets")) left += number_at(each, "count");
  bool is_grouped = false;
  for (const auto& each : items_at(plan, "grouped_targets"))
    is_grouped = is_grouped || number_at(each, "actors") > 1;
  for (const auto& each : items_at(plan, is_grouped ? "grouped_targets" : "targets")) {
    const auto count = number_at(each, "count"), actors = number_at(each, "actors");
    out << "  " << with_thousands(count) << " to ";
    if (actors != 0) out << with_thousands(actors) << (actors == 1 ? " actor" : " actors") << " of the kind ";
    out << printable(text_at(each, actors != 0 ? "kind" : "queue")) << '\n';
    left -= count < left ? count : left;
  }
  if (left != 0) out << "  " << with_thousands(left) << " to others\n";
}

void print_move_plan(std::ostream& out, const json::value& plan) {
  out << (part(plan, "complete") == true ? "" : "at least ") << counted_messages(number_at(plan, "count"))
      << " would be moved, " << with_thousands(number_at(plan, "bytes")) << " bytes\n";
  print_move_targets(out, plan);
  if (const auto before = number_at(plan, "moved_before"))
    out << with_thousands(before) << " of them were moved before\n";
  if (const auto kept = number_at(plan, "kept"))
    out << with_thousands(kept) << " would stay: " << printable(text_at(plan, "why")) << '\n';
}

void print_fate(std::ostream& out, const json::value& fate) {
  const auto what = text_at(fate, "what"), reason = printable(text_at(fate, "reason"));
  if (what.empty() || what == "unknown") return;
  out << (what == "taken"   ? "it was consumed from "
          : what == "waits" ? "it is waiting in "
          : what == "held"  ? "it is unacked in "
          : what == "fails" ? "it is failing in "
                            : "it was dead-lettered again in ")
      << printable(text_at(fate, "queue")) << (reason.empty() ? "" : ": " + reason) << '\n';
}

void print_move(std::ostream& out, const json::value& move) {
  const auto action = text_at(move, "action"), queue = printable(text_at(move, "queue"));
  const auto messages = counted_messages(number_at(move, "sent"));
  out << (action == "send-back" ? messages + " sent back to the original queue"
          : action == "park"    ? messages + " moved to the queue 'parked'"
          : action == "delete"  ? "queue '" + queue + "' is deleted, with " + messages
          : action == "undo"    ? messages + " restored to '" + queue + "'"
                                : messages + " left '" + queue + "'")
      << '\n';
  print_fate(out, part(move, "fate"));
  const auto state = text_at(move, "state"), why = printable(text_at(move, "why"));
  if (state == "stopped") out << "then it was stopped\n";
  const auto kept = number_at(move, "kept");
  if (!why.empty())
    out << (state == "failed" ? "then it failed: "
            : kept != 0       ? with_thousands(kept) + " stayed: "
                              : "")
        << why << '\n';
}

// Follows a move to its end.
result<json::value> follow_move(const command_context& context, json::value move) {
  constexpr std::chrono::milliseconds look_interval{200};
  const auto goes_on = [&] {
    return text_at(move, "state") == "running" || text_at(move, "state") == "paused";
  };
  const auto id = std::to_string(number_at(move, "id"));
  if (goes_on() && !context.is_quiet)
    context.err << "the move continues in the background; to stop it: posthorn moves stop " << id << '\n';
  work_progress progress{context.err, "messages", number_at(move, "total"), context.is_quiet};
  while (goes_on()) {
    progress.show(number_at(move, "read"));
    std::this_thread::sleep_for(look_interval);
    auto now = http_get_json(context.access, "/api/moves/" + id);
    if (!now) return now;
    move = std::move(*now);
  }
  progress.clear();
  return move;
}

exit_code start_move(const command_context& context, const std::string& path, const std::string& body,
                     bool wants_plan) {
  const auto answer =
      http_order_ok(context.access, {"POST", path + (wants_plan ? "?plan" : "?wait_ms=1000"), body});
  if (!answer) return context.fail(answer.error());
  const auto move = follow_move(context, parse_json(answer->body).value);
  if (!move) return context.fail(move.error());
  if (context.is_json) {
    context.out << json::serialize(*move) << '\n';
  } else if (wants_plan) {
    print_move_plan(context.out, *move);
  } else if (!context.is_quiet) {
    print_move(context.out, *move);
    if (part(*move, "can_undo") == true)
      context.err << "to undo within 24 hours: posthorn bin undo " << number_at(*move, "id") << '\n';
  }
  const auto fate = text_at(part(*move, "fate"), "what");
  const bool went_well =
      text_at(*move, "state") == "done" && number_at(*move, "kept") == 0 && fate != "fails" && fate != "died";
  return wants_plan || went_well ? exit_code::ok : exit_code::check_failed;
}

exit_code move_from_queue(const command_context& context, const move_options& o, const std::string& action) {
  if (action == "move" && o.to_queue.has_value() == o.to_exchange.has_value())
    return context.fail(refused("no destination: give either --to QUEUE or --exchange NAME"));
  const auto body = move_body_of(o);
  if (!body) return context.fail(body.error());
  return start_move(context,
                    "/api/queues/" + percent_encoded(o.vhost) + '/' + percent_encoded(o.queue) + '/' + action,
                    *body, o.wants_plan);
}

// An id is typed again as it is printed, so it stands without commas.
exit_code list_with_ids(const command_context& context, const char* path,
                        const std::vector<listed_column>& columns) {
  auto all = http_get_list(context.access, path);
  if (!all) return context.fail(all.error());
  for (auto& each : *all) {
    if (context.is_json || !each.is_object()) continue;
    each.get_object()["id"] = std::to_string(number_at(each, "id"));
    each.get_object()["until"] = human_time(static_cast<std::int64_t>(number_at(each, "until")));
  }
  return show_list(context, *all, columns);
}

// One command is run at a time, so all of them share their options.
class move_commands {
public:
  explicit move_commands(command_context& context) : context_{context} {}

  void add_to_messages(CLI::App& messages) {
    add_changes(add_choice(add_for_queue(messages, "send-back",
                                         "Send dead letters back to their original queues", "send-back")));
    auto& move = add_for_queue(messages, "move", "Move messages to another queue or to an exchange", "move");
    move.add_option("--to", o_->to_queue, "Destination queue or durable actor")->option_text("QUEUE");
    move.add_option("--exchange", o_->to_exchange, "Destination exchange, instead of --to")
        ->option_text("NAME");
    move.add_option("--key", o_->key, "Routing key for the exchange (each message's own)")
        ->option_text("KEY");
    add_changes(add_choice(move));
    add_choice(
        add_for_queue(messages, "park", "Move messages to the queue 'parked', to resend later", "park"));
    add_choice(add_for_queue(messages, "empty", "Move messages to the trash (see `posthorn bin`)", "empty"));
  }

  void add_moves_group(CLI::App& app) {
    auto& group = *app.add_subcommand("moves", "List, pause, resume and stop message moves")
                       ->require_subcommand(1)
                       ->fallthrough();
    add(group, "list", "List running and recent moves", [](const auto& c, const auto&) {
      return list_with_ids(c, "/api/moves",
                           {{"ID", "id"},
                            {"ACTION", "action"},
                            {"QUEUE", "queue"},
                            {"STATE", "state"},
                            {"SENT", "sent"},
                            {"STAYED", "kept"},
                            {"USER", "user"}});
    });
    for (const auto& verb :
         {std::pair{"pause", "Pause a move"}, {"resume", "Resume a paused move"}, {"stop", "Stop a move"}}) {
      const std::string name = verb.first;
      add_id(add(group, verb.first, verb.second, [name](const auto& c, const auto& o) {
        return order(c, "POST", "/api/moves/" + percent_encoded(o.id) + '/' + name, std::nullopt,
                     "move " + o.id + " was asked to " + name);
      }))->required();
    }
  }

  void add_bin_group(CLI::App& app) {
    auto& group = *app.add_subcommand("bin", "Trash: undo emptying, moving or deleting a queue")
                       ->alias("trash")
                       ->require_subcommand(1)
                       ->fallthrough();
    add(group, "list", "List what can be undone, newest first", [](const auto& c, const auto&) {
      return list_with_ids(c, "/api/bin",
                           {{"ID", "id"},
                            {"VHOST", "vhost"},
                            {"QUEUE", "queue"},
                            {"ACTION", "action"},
                            {"MESSAGES", "messages"},
                            {"USER", "user"},
                            {"UNTIL", "until"}});
    });
    add_for_queue(group, "put", "Delete a queue and keep it in the trash", "delete");
    add_id(add(group, "undo", "Restore the messages of an entry", [](const auto& c, const auto& o) {
      return start_move(c, "/api/bin/" + percent_encoded(o.id) + "/undo", {}, false);
    }))->required();
    auto& erase = add(group, "erase", "Erase entries permanently", [](const auto& c, const auto& o) {
      if (o.all != o.id.empty()) return c.fail(refused("give the id of one entry, or --all"));
      if (const auto may = confirm_loss(c, [&] { return loss_of_trash(c.access, o.id); }); !may)
        return c.fail(may.error());
      return order(c, "DELETE", o.all ? "/api/bin" : "/api/bin/" + percent_encoded(o.id), std::nullopt,
                   o.all ? "the trash is empty" : "entry " + o.id + " is erased");
    });
    add_id(erase);
    erase.add_flag("--all", o_->all, "Erase all entries");
    add_yes_flag(erase, context_);
  }

private:
  using action = std::function<exit_code(const command_context&, const move_options&)>;

  CLI::App& add(CLI::App& group, const char* name, const char* help, const action& run) {
    return *group.add_subcommand(name, help)->callback([&context = context_, o = o_, run] {
      context.action = [&context, o, run] { return run(context, *o); };
    });
  }
  CLI::Option* add_id(CLI::App& command) {
    return command.add_option("ID", o_->id, "Id, as shown by `list`")->option_text(" ");
  }

  CLI::App& add_for_queue(CLI::App& group, const char* name, const char* help, const char* route) {
    auto& command = add(group, name, help,
                        [route](const auto& c, const auto& o) { return move_from_queue(c, o, route); });
    command.add_option("QUEUE", o_->queue, "Queue name")->required()->option_text(" ");
    command.add_option("--vhost", o_->vhost, "The virtual host (/)")->option_text("VHOST");
    return command;
  }

  CLI::App& add_choice(CLI::App& command) {
    const CLI::Range positive{std::uint64_t{1}, std::uint64_t{1} << 62};
    command.add_option("--filter", o_->filter, "Only matching messages: 'key:order.* /amount<0'")
        ->option_text("WORDS");
    command.add_option("--count", o_->count, "Maximum number of messages, oldest first")
        ->check(positive)
        ->option_text("N");
    command.add_option("--place", o_->place, "Only the message at this position")
        ->check(positive)
        ->option_text("PLACE");
    command.add_option("--rate", o_->rate, "Maximum messages per second (no limit)")
        ->check(positive)
        ->option_text("N");
    command.add_flag("--plan", o_->wants_plan, "Dry run: show what would happen");
    command.add_flag("--erase", o_->erases, "Do not keep a copy in the trash");
    return command;
  }

  void add_changes(CLI::App& command) {
    const auto many = [&](const char* name, std::vector<std::string>& into, const char* help,
                          const char* text) {
      command.add_option(name, into, help)->allow_extra_args(false)->option_text(text);
    };
    many("--set", o_->set_fields, "Set a field of the JSON body", "/FIELD=VALUE");
    many("--remove", o_->remove_fields, "Remove a field of the JSON body", "/FIELD");
    many("--set-header", o_->set_headers, "Set a header", "NAME=VALUE");
    many("--remove-header", o_->remove_headers, "Remove a header", "NAME");
    command.add_option("--body", o_->body, "New body for the message at --place")
        ->needs("--place")
        ->option_text("TEXT");
    command.add_flag("--try", o_->is_trial, "Send one message and wait for the outcome");
  }

  command_context& context_;
  std::shared_ptr<move_options> o_ = std::make_shared<move_options>();
};

}  // namespace

void add_moves(CLI::App& app, CLI::App& messages, command_context& context) {
  move_commands commands{context};
  commands.add_to_messages(messages);
  commands.add_moves_group(app);
  commands.add_bin_group(app);
}

}  // namespace posthorn
