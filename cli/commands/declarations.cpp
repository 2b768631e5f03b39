// posthorn queues, exchanges and bindings: declares and deletes them, as a client would.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

struct declaration_options {
  std::string vhost = "/", name, type, exchange, key, arguments;
  bool is_transient = false, if_unused = false, if_empty = false, to_exchange = false;
};

class command_maker {
public:
  command_maker(CLI::App& app, command_context& context, const char* group, const char* help)
      : context_{context}, app_{app.add_subcommand(group, help)} {
    app_->require_subcommand(1);
    app_->fallthrough();
  }

  using run_function = exit_code (*)(const command_context&, const declaration_options&);
  std::pair<CLI::App*, std::shared_ptr<declaration_options>> add(const char* name, const char* help,
                                                                 run_function run) {
    auto* command = app_->add_subcommand(name, help);
    const auto options = std::make_shared<declaration_options>();
    command->fallthrough();
    command->add_option("--vhost", options->vhost, "The virtual host (/)")->option_text("NAME");
    command->callback([&context = context_, options, run] {
      context.action = [&context, options, run] { return run(context, *options); };
    });
    return {command, options};
  }

private:
  command_context& context_;
  CLI::App* app_;
};

std::string path_of(const char* kind, const declaration_options& o) {
  return std::string{"/api/"} + kind + '/' + percent_encoded(o.vhost) + '/' + percent_encoded(o.name);
}

std::string conditions_of(const declaration_options& o) {
  return std::string{"?if-unused="} + (o.if_unused ? "true" : "false") +
         "&if-empty=" + (o.if_empty ? "true" : "false");
}

// Nothing: --arguments is no JSON object, and the user was told.
std::optional<json::object> body_of(const command_context& c, const declaration_options& o) {
  const auto arguments = o.arguments.empty() ? json::value(json::object{}) : parse_json(o.arguments).value;
  if (!arguments.is_object()) {
    c.err << "posthorn: --arguments must be a JSON object, such as '{\"x-max-length\": 1000}'\n";
    return std::nullopt;
  }
  return json::object{{"durable", !o.is_transient}, {"arguments", arguments}};
}

exit_code declare_queue_of(const command_context& c, const declaration_options& o) {
  auto body = body_of(c, o);
  if (!body) return exit_code::wrong_usage;
  if (!o.type.empty()) (*body)["arguments"].get_object()["x-queue-type"] = o.type;
  return order(c, "PUT", path_of("queues", o), body, "the queue " + o.name + " is declared");
}

exit_code declare_exchange_of(const command_context& c, const declaration_options& o) {
  auto body = body_of(c, o);
  if (!body) return exit_code::wrong_usage;
  (*body)["type"] = o.type;
  return order(c, "PUT", path_of("exchanges", o), body, "the exchange " + o.name + " is declared");
}

exit_code purge_queue_of(const command_context& c, const declaration_options& o) {
  if (const auto may = confirm_loss(c,
                                    [&] {
                                      return loss_of_queue(c.access, {o.vhost, o.name}, queue_erasure::purge);
                                    });
      !may)
    return c.fail(may.error());
  return order(c, "DELETE", path_of("queues", o) + "/contents", std::nullopt, "purged the queue " + o.name);
}

exit_code delete_queue_of(const command_context& c, const declaration_options& o) {
  const auto how = o.if_empty ? queue_erasure::deletion_if_empty : queue_erasure::deletion;
  if (const auto may = confirm_loss(c, [&] { return loss_of_queue(c.access, {o.vhost, o.name}, how); }); !may)
    return c.fail(may.error());
  return order(c, "DELETE", path_of("queues", o) + conditions_of(o), std::nullopt,
               "deleted the queue " + o.name);
}

exit_code delete_exchange_of(const command_context& c, const declaration_options& o) {
  if (const auto may = confirm_loss(c,
                                    [&] {
                                      return loss_of_exchange(c.access, {o.vhost, o.name}, o.if_unused);
                                    });
      !may)
    return c.fail(may.error());
  return order(c, "DELETE", path_of("exchanges", o) + conditions_of(o), std::nullopt,
               "deleted the exchange " + o.name);
}

std::string path_between(const declaration_options& o) {
  return "/api/bindings/" + percent_encoded(o.vhost) + "/e/" + percent_encoded(o.exchange) +
         (o.to_exchange ? "/e/" : "/q/") + percent_encoded(o.name);
}

exit_code bind_to(const command_context& c, const declaration_options& o) {
  auto body = body_of(c, o);
  if (!body) return exit_code::wrong_usage;
  (*body)["routing_key"] = o.key;
  return order(c, "POST", path_between(o), body, o.exchange + " routes to " + o.name);
}

// All that have this key, whatever their arguments.
exit_code unbind_from(const command_context& c, const declaration_options& o) {
  const auto found = http_get_list(c.access, path_between(o));
  if (!found) return c.fail(found.error());
  std::size_t gone = 0;
  for (const auto& each : *found) {
    if (text_at(each, "routing_key") != o.key) continue;
    const auto path = path_between(o) + '/' + percent_encoded(text_at(each, "properties_key"));
    if (const auto done = http_order_ok(c.access, {"DELETE", path, {}, {}}); !done)
      return c.fail(done.error());
    ++gone;
  }
  if (gone == 0)
    return c.fail(refused(o.exchange + " does not route to " + o.name + " with the key '" + o.key + "'"));
  if (!c.is_json)
    c.out << printable(o.exchange + " no longer routes to " + o.name + " with that key") << '\n';
  return exit_code::ok;
}

void add_queues(CLI::App& app, command_context& context) {
  command_maker queues{app, context, "queues", "List, declare, purge and delete queues"};
  const auto [declared, how] =
      queues.add("declare", "Declare it, unless it already exists", declare_queue_of);
  declared->add_option("NAME", how->name, "Queue name")->required()->option_text(" ");
  declared->add_option("--type", how->type, "classic, quorum or stream")->option_text("TYPE");
  declared->add_flag("--transient", how->is_transient, "The queue and its messages do not survive a restart");
  declared->add_option("--arguments", how->arguments, "Such as {\"x-max-length\": 1000}")
      ->option_text("JSON");
  const auto [purged, whose] =
      queues.add("purge", "Erase all ready messages in a queue; asks first", purge_queue_of);
  purged->add_option("NAME", whose->name, "Queue name")->required()->option_text(" ");
  add_yes_flag(*purged, context);
  const auto [deleted, when] =
      queues.add("delete", "Delete a queue with its messages; asks first", delete_queue_of);
  deleted->add_option("NAME", when->name, "Queue name")->required()->option_text(" ");
  deleted->add_flag("--if-empty", when->if_empty, "Only if it has no ready messages");
  deleted->add_flag("--if-unused", when->if_unused, "Only if it has no consumer");
  add_yes_flag(*deleted, context);
}

void add_exchanges(CLI::App& app, command_context& context) {
  command_maker exchanges{app, context, "exchanges", "List, declare and delete exchanges"};
  exchanges.add(
      "list", "List the exchanges of a virtual host",
      [](const command_context& c, const declaration_options& o) {
        return list(c, "/api/exchanges/" + percent_encoded(o.vhost),
                    {{"NAME", "name"}, {"TYPE", "type"}, {"DURABLE", "durable"}, {"ARGUMENTS", "arguments"}});
      });
  const auto [declared, how] =
      exchanges.add("declare", "Declare it, unless it already exists", declare_exchange_of);
  declared->add_option("NAME", how->name, "Exchange name")->required()->option_text(" ");
  declared->add_option("TYPE", how->type, "direct, fanout, topic, headers, …")->required()->option_text(" ");
  declared->add_flag("--transient", how->is_transient, "The exchange does not survive a restart");
  declared->add_option("--arguments", how->arguments, "Such as {\"alternate-exchange\": \"rest\"}")
      ->option_text("JSON");
  const auto [deleted, when] =
      exchanges.add("delete", "Delete an exchange and its bindings", delete_exchange_of);
  deleted->add_option("NAME", when->name, "Exchange name")->required()->option_text(" ");
  deleted->add_flag("--if-unused", when->if_unused, "Only if it has no bindings");
  add_yes_flag(*deleted, context);
}

void add_bindings(CLI::App& app, command_context& context) {
  command_maker bindings{app, context, "bindings", "List, add and delete bindings"};
  bindings.add("list", "List the bindings of a virtual host",
               [](const command_context& c, const declaration_options& o) {
                 return list(c, "/api/bindings/" + percent_encoded(o.vhost),
                             {{"FROM", "source"},
                              {"KEY", "routing_key"},
                              {"TO", "destination"},
                              {"KIND", "destination_type"},
                              {"ARGUMENTS", "arguments"}});
               });
  for (const bool is_new : {true, false}) {
    const auto [command, which] = is_new ? bindings.add("add", "Bind a queue to an exchange", bind_to)
                                         : bindings.add("delete", "Delete a binding", unbind_from);
    command->add_option("EXCHANGE", which->exchange, "Source exchange")->required()->option_text(" ");
    command->add_option("QUEUE", which->name, "Destination queue")->required()->option_text(" ");
    command->add_option("KEY", which->key, "Routing key or pattern (empty)")->option_text(" ");
    command->add_flag("--to-exchange", which->to_exchange, "QUEUE is an exchange");
    if (is_new)
      command
          ->add_option("--arguments", which->arguments, "Binding arguments, such as for a headers exchange")
          ->option_text("JSON");
  }
}

}  // namespace

void add_declarations(CLI::App& app, command_context& context) {
  add_queues(app, context);
  add_exchanges(app, context);
  add_bindings(app, context);
}

}  // namespace posthorn
