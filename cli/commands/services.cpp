// posthorn services and posthorn workers: services, their releases, and their workers.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/stack_trace.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <cstdint>
#include <string>

namespace posthorn {
namespace {

struct service_options {
  std::string service, release;
};

std::string path_of_service(const service_options& o) {
  return "/api/services/" + percent_encoded(o.service);
}

// The warnings name the nodes whose workers are missing.
exit_code show_with_warnings(const command_context& c, const std::string& path,
                             void (*print)(const command_context&, const boost::json::value&)) {
  const auto came = http_order_ok(c.access, {"GET", path});
  const auto found = came ? json_value(came->body) : came.error();
  if (!found) return c.fail(found.error());
  if (!came->warnings.empty()) c.err << "posthorn: warning: " << printable(came->warnings) << '\n';
  if (c.is_json) return show_json(c, *found);
  print(c, *found);
  return exit_code::ok;
}

void print_services(const command_context& c, const boost::json::value& services) {
  if (!services.is_array() || services.get_array().empty()) {
    c.out << "there are no services: a worker registers its service when it connects\n";
    return;
  }
  constexpr auto right = text_table::align::right;
  text_table table{{{"NAME"}, {"RELEASE"}, {"WORKERS", right}, {"BACKLOG", right}, {"KINDS"}}};
  for (const auto& one : services.get_array()) {
    table.add_row({text_at(one, "name"), text_at(one, "current"), with_thousands(number_at(one, "workers")),
                   with_thousands(number_at(one, "backlog")), cell_of(part(one, "kinds"))});
  }
  c.out << table.to_string(c.screen);
}

std::string handler_names(const boost::json::value& handlers) {
  boost::json::array names;
  if (const auto* const all = handlers.if_object()) {
    for (const auto& one : *all) names.emplace_back(one.key());
  }
  return cell_of(names);
}

std::string subscription_line(const boost::json::value& kind, const boost::json::value& subscription) {
  const auto topic = text_at(subscription, "topic");
  const auto source = topic.empty()
                          ? text_at(subscription, "pattern") + " on " + text_at(subscription, "exchange")
                          : "the topic " + topic;
  return printable(text_at(kind, "name") + " receives " + source + " as " +
                   text_at(subscription, "message")) +
         '\n';
}

void print_served_kinds(const command_context& c, const boost::json::value& manifest) {
  text_table table{{{"KIND"}, {"TYPE"}, {"MESSAGES"}, {"QUERIES"}, {"SIGNALS"}, {"UPDATES"}}};
  std::string subscriptions;
  for (const auto& kind : items_at(manifest, "kinds")) {
    table.add_row({text_at(kind, "name"), text_at(kind, "type"), handler_names(part(kind, "messages")),
                   handler_names(part(kind, "queries")), handler_names(part(kind, "signals")),
                   handler_names(part(kind, "updates"))});
    for (const auto& one : items_at(kind, "subscriptions")) subscriptions += subscription_line(kind, one);
  }
  c.out << table.to_string(c.screen) << '\n' << subscriptions << (subscriptions.empty() ? "" : "\n");
}

std::string can_stop_cell(const boost::json::value& release) {
  if (number_at(release, "workers") == 0) return "-";
  const auto* const verdict = part(release, "can_stop").if_bool();
  const auto reason = text_at(release, "stop_reason");
  if (verdict == nullptr) return reason.empty() ? "unknown" : "unknown: " + reason;
  return *verdict ? "yes" : "no: " + reason;
}

void print_releases(const command_context& c, const boost::json::value& service) {
  constexpr auto right = text_table::align::right;
  text_table table{
      {{"RELEASE"}, {"REGISTERED"}, {"WORKERS", right}, {"BACKLOG", right}, {"CURRENT"}, {"CAN STOP"}}};
  for (const auto& release : items_at(service, "releases")) {
    const bool is_current = part(release, "name") == part(service, "current");
    if (is_current) print_served_kinds(c, part(release, "manifest"));
    table.add_row(
        {text_at(release, "name"), human_time(static_cast<std::int64_t>(number_at(release, "registered_at"))),
         with_thousands(number_at(release, "workers")), with_thousands(number_at(release, "backlog")),
         is_current ? "yes" : "no", is_current ? "no" : can_stop_cell(release)});
  }
  c.out << table.to_string(c.screen);
  if (const auto former = text_at(service, "fell_back_from"); !former.empty())
    c.out << "\nthe release " << printable(former) << " was current until it had no worker for a minute\n";
}

void print_service(const command_context& c, const boost::json::value& service) {
  if (items_at(service, "releases").empty()) {
    c.out << "kinds: " << printable(cell_of(part(service, "kinds"))) << '\n';
  } else {
    print_releases(c, service);
  }
  text_table programs{{{"RUNS IN NODE"}, {"RELEASE"}, {"SHARDS LED", text_table::align::right}}};
  for (const auto& one : items_at(service, "programs"))
    programs.add_row(
        {text_at(one, "node"), text_at(one, "release"), with_thousands(number_at(one, "shards_led"))});
  if (!items_at(service, "programs").empty()) c.out << '\n' << programs.to_string(c.screen);
  for (const auto& one : items_at(service, "failing")) {
    auto text =
        printable(text_at(one, "name") + " (" + text_at(one, "state") + "): " + text_at(one, "reason"));
    for (auto at = text.find(frame_prefix); at != std::string::npos; at = text.find(frame_prefix, at))
      text.replace(at, frame_prefix.size(), "\n    at ");
    c.out << '\n' << text << '\n';
  }
}

void print_workers(const command_context& c, const boost::json::value& all) {
  if (!all.is_array() || all.get_array().empty()) {
    c.out << "no worker is connected\n";
    return;
  }
  constexpr auto right = text_table::align::right;
  text_table table{
      {{"SERVICE"}, {"RELEASE"}, {"WORKER"}, {"NODE"}, {"STATE"}, {"OPEN", right}, {"ENDED", right}}};
  for (const auto& one : all.get_array()) {
    const auto& open = part(one, "open");
    const auto name = text_at(one, "name");
    table.add_row(
        {text_at(one, "service"), text_at(one, "release"), name.empty() ? text_at(one, "address") : name,
         text_at(one, "node"), text_at(one, "state"),
         with_thousands(number_at(open, "turns") + number_at(open, "queries") + number_at(open, "steps")),
         with_thousands(number_at(one, "tasks_ended"))});
  }
  c.out << table.to_string(c.screen);
}

exit_code run_services_list(const command_context& c, const service_options&) {
  return show_with_warnings(c, "/api/services", print_services);
}

exit_code run_services_show(const command_context& c, const service_options& o) {
  return show_with_warnings(c, path_of_service(o), print_service);
}

exit_code run_services_use(const command_context& c, const service_options& o) {
  return order(c, "POST", path_of_service(o) + "/use", boost::json::object{{"release", o.release}},
               o.release + " is the current release of " + o.service);
}

exit_code run_services_delete(const command_context& c, const service_options& o) {
  return order(c, "DELETE", path_of_service(o), std::nullopt, "the service " + o.service + " is deleted");
}

exit_code run_workers(const command_context& c, const service_options& o) {
  const auto query = o.service.empty() ? "" : "?service=" + percent_encoded(o.service);
  return show_with_warnings(c, "/api/workers" + query, print_workers);
}

}  // namespace

void add_services(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("services", "Manage services and their releases");
  group.require_subcommand(1);
  group.fallthrough();
  add_verb(group, context, "list", "List services with their current releases", run_services_list);
  const auto add_named = [&](const char* name, const char* help, auto run) {
    const auto verb = add_verb(group, context, name, help, run);
    verb.first->add_option("SERVICE", verb.second->service, "As listed by `posthorn services list`")
        ->required()
        ->check([](const std::string& given) { return given.empty() ? "the name is empty" : ""; })
        ->option_text(" ");
    return verb;
  };
  add_named("show", "Show a service's kinds, releases and failures", run_services_show);
  const auto [use, used] = add_named("use", "Make a release current, as for a rollback", run_services_use);
  use->add_option("RELEASE", used->release, "As listed by `posthorn services show`")
      ->required()
      ->option_text(" ");
  add_named("delete", "Remove a service, its releases and its kinds", run_services_delete);

  const auto [listing, listed] =
      add_verb(app, context, "workers", "List the workers of all nodes, or run one", run_workers);
  listing->require_subcommand(0, 1);
  listing->add_option("--service", listed->service, "Only those of this service")->option_text("NAME");
}

}  // namespace posthorn
