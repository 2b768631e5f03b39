#include "cli/migrate/migrate.hpp"

#include "base/answer_field.hpp"
#include "base/secret_file.hpp"
#include "cli/api_request.hpp"
#include "cli/migrate/record.hpp"
#include "cli/migrate/report.hpp"
#include "cli/migrate/steps.hpp"
#include "cli/terminal/password_prompt.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <utility>

namespace posthorn::migration {
namespace {

struct command_options {
  std::string verb;  // empty for `migrate` itself
  source_address source;
  std::string password_file;
  std::vector<std::string> vhosts;
  bool only_plans = false, lists_all = false;
  finish_options allowed;
  unsigned settle_seconds = 10;  // two of RabbitMQ's statistics intervals
};

result<source_address> given_address(const command_options& given) {
  if (given.only_plans && !given.verb.empty())
    return refused("`migrate " + given.verb + "` does not accept --plan");
  auto out = checked_address(given.source);
  if (!out) return out;
  for (auto* const file : {&out->ca, &out->certificate, &out->key}) {
    std::error_code failure;
    if (!file->empty()) *file = std::filesystem::absolute(*file, failure).string();
    if (failure) return refused("cannot find the current directory: " + failure.message());
  }
  if (!given.password_file.empty()) {
    const auto read = read_secret_file(given.password_file);
    if (!read) return read.error();
    out->password = read->reveal();
  }
  const char* const variable = std::getenv("POSTHORN_FROM_PASSWORD");
  if (out->password.empty() && variable != nullptr) out->password = variable;
  return out;
}

result<source_address> complete_address(const command_context& context, const source_address& given,
                                        const records& stored) {
  auto out = given;
  for (const auto& [vhost, state] : stored) {
    out = with_defaults(std::move(out), state.source);
    if (given.url.empty() && out.url != state.source.url)
      return refused("virtual hosts are being migrated from several sources: choose with --vhost");
  }
  if (out.user.empty()) out.user = "guest";
  if (out.password.empty() && out.user == "guest") out.password = "guest";
  if (out.password.empty()) {
    if (&context.out != &std::cout || !has_somebody_to_ask())
      return refused("the source's user '" + out.user +
                     "' needs a password: use --from-password-file or POSTHORN_FROM_PASSWORD");
    auto typed = ask_for_password("Password for " + out.user + " at " + out.url + ": ");
    if (!typed) return typed.error();
    out.password = std::move(*typed);
  }
  return checked_address(std::move(out));
}

result<void> check_same_source(const session& run, const records& stored) {
  for (const auto& [vhost, state] : stored) {
    if (run.vhosts.contains(vhost) && state.source.url != run.source.address().url &&
        state.cluster_name != run.source.cluster_name())
      return refused("the virtual host '" + vhost + "' is being migrated from " + state.source.url +
                     ": finish or cancel that first");
  }
  return {};
}

result<exit_code> start(const session& run, const command_options& given, const snapshot& source,
                        const snapshot& target) {
  const auto& context = run.context;
  auto planned = plan_migration(run.vhosts, source, target);
  if (planned.obstacles.empty()) {
    if (const auto open = run.source.check_amqp(run.vhosts, run.target.access()); !open)
      planned.obstacles.push_back(open.error().text);
  }
  if (!context.is_json && (given.only_plans || !context.is_quiet))
    context.out << '\n' << plan_text(planned, context.screen, given.lists_all) << '\n' << std::flush;
  if (given.only_plans || !planned.obstacles.empty()) {
    if (context.is_json) show_json(context, plan_json(planned));
    for (const auto& each : planned.obstacles) context.err << "posthorn: " << printable(each) << '\n';
    announce(context, "Nothing was changed.");
    return planned.obstacles.empty() ? exit_code::ok : exit_code::check_failed;
  }
  const auto warnings = copy_definitions(run, planned);
  if (!warnings) return warnings.error();
  for (const auto& each : *warnings) context.err << "posthorn: warning: " << printable(each) << '\n';
  planned.warnings.insert(planned.warnings.end(), warnings->begin(), warnings->end());
  // The shovels of an interrupted `finish` would take messages from consumers that are still on the source.
  if (const auto done = run.target.delete_own_parameters("shovel", run.vhosts); !done) return done.error();
  if (const auto done = link(run, source); !done) return done.error();
  const auto down = await_links(run, source);
  if (!down) return down.error();
  planned.obstacles = *down;
  if (context.is_json) show_json(context, plan_json(planned));
  context.err << titled_list("Links that do not run yet, and keep trying", *down, given.lists_all);
  if (!down->empty())
    return refused(
        "not all queues are linked; if the nodes need another address for the source, give --from-amqp");
  announce(context, "Next: move the consumers, then the publishers, and watch `posthorn migrate status`.");
  return exit_code::ok;
}

result<exit_code> show_status(const session& run, const command_options& given) {
  const auto now = read_backlog(run);
  if (!now) return now.error();
  if (run.context.is_json) {
    show_json(run.context, backlog_json(*now));
  } else {
    run.context.out << '\n' << backlog_text(*now, run.context.screen, given.lists_all);
  }
  const bool is_well =
      std::ranges::all_of(now->queues, [](const auto& each) { return each.link_error.empty(); });
  return is_well ? exit_code::ok : exit_code::check_failed;
}

bool is_drained(const result<drain_step>& step, const tally& counts) {
  return step && !step->is_refused && step->awaited.empty() && counts.sum().vanished.empty();
}

// If it does not succeed, the queues are federated as before.
result<drain_step> drain_and_unlink(const session& run, const command_options& given, const snapshot& source,
                                    tally& counts) {
  const std::chrono::seconds settle_time{given.settle_seconds};
  if (const auto done = link(run, source); !done) return done.error();
  auto step = drain(run, {given.allowed, settle_time}, counts);
  if (is_drained(step, counts)) {
    announce(run.context, "Removing the links.");
    if (const auto done = unlink(run.target, run.vhosts); !done) return done.error();
    // The source requeues whatever a link had not acknowledged when it closed.
    step = drain(run, {.allowed = given.allowed, .awaits_disconnect = true}, counts);
  }
  auto done = is_drained(step, counts) ? forget(run.target, run.vhosts)
                                       : run.target.delete_own_parameters("shovel", run.vhosts);
  if (done && !is_drained(step, counts)) done = link(run, source);
  if (done && step && !step->is_refused && !step->awaited.empty())
    done = await_returns(run, settle_time, counts);
  if (step && !done) return done.error();
  return step;
}

result<exit_code> finish(const session& run, const command_options& given, const snapshot& source,
                         const snapshot& target) {
  const auto& context = run.context;
  tally counts;
  const auto step = drain_and_unlink(run, given, source, counts);
  if (!step) return step.error();
  const auto moved = counts.sum();
  announce(context, counted(moved.left, "message") + " left the source, and " +
                        with_thousands(moved.arrived) + " arrived here.");
  // They are not copied now, because they may have been deleted here on purpose.
  std::vector<std::string> missing;
  for (const auto& each : plan_migration(run.vhosts, source, target).objects) {
    if (each.what == outcome::copied) missing.push_back(each.section + ": " + each.name.shown());
  }
  if (context.is_json) {
    show_json(context, json::object{{"finished", is_drained(step, counts)},
                                    {"left", moved.left},
                                    {"arrived", moved.arrived},
                                    {"vanished", json_list(moved.vanished)},
                                    {"clients", json_list(step->clients)},
                                    {"cannot_be_moved", json_list(step->stuck)},
                                    {"not_moved_yet", json_list(step->awaited)},
                                    {"not_copied", json_list(missing)}});
  }
  context.err << titled_list("Definitions that only the source has", missing, given.lists_all)
              << titled_list("Still using the source", step->clients, given.lists_all)
              << titled_list("Cannot be moved", step->stuck, given.lists_all)
              << titled_list("Expired or consumed on the source, or moved by a link that has restarted",
                             moved.unexplained, given.lists_all)
              << titled_list("Vanished from the source after a link returned messages", moved.vanished,
                             given.lists_all);
  if (!step->is_refused) context.err << titled_list("Not moved yet", step->awaited, given.lists_all);
  if (!moved.vanished.empty())
    return refused(
        "not finished: messages have vanished; check the delivery limit, the TTL and the dead letters of "
        "these queues on the source, then run this again");
  if (is_drained(step, counts)) {
    announce(context, step->clients.empty() && step->stuck.empty()
                          ? "The migration is finished: the source's queues are empty."
                          : "The migration is finished. What is listed above stays on the source.");
    return exit_code::ok;
  }
  if (!step->clients.empty() && !given.allowed.ignores_clients)
    return refused("not finished: move these clients, or pass --ignore-clients");
  if (step->is_refused)
    return refused("not finished: consume these messages on the source, or pass --leave-messages");
  return refused(
      "not finished: the backlog has stopped shrinking; run this again, or wait longer with --timeout");
}

result<exit_code> cancel(const command_context& context, const target_broker& target,
                         const vhost_names& vhosts) {
  if (const auto done = unlink(target, vhosts); !done) return done.error();
  if (const auto done = forget(target, vhosts); !done) return done.error();
  if (context.is_json)
    show_json(context, json::object{{"cancelled", json::array(vhosts.begin(), vhosts.end())}});
  announce(context, "Removed the links. Copied definitions and moved messages stay here.");
  return exit_code::ok;
}

// Returns the virtual hosts of a migration that has begun.
result<vhost_names> vhosts_in_progress(const vhost_names& chosen, const records& stored) {
  const std::string advice = ": start one with `posthorn migrate --from URL`";
  for (const auto& vhost : chosen) {
    if (!stored.contains(vhost))
      return refused("no migration of the virtual host '" + vhost + "' is in progress" + advice);
  }
  if (stored.empty()) return refused("no migration is in progress" + advice);
  vhost_names out;
  for (const auto& each : stored) out.insert(each.first);
  return out;
}

result<exit_code> run_verb(const command_context& context, const command_options& given,
                           const source_address& from) {
  const target_broker target{context.access};
  const auto here = target.read_definitions();
  if (!here) return here.error();
  result<vhost_names> vhosts = vhost_names{given.vhosts.begin(), given.vhosts.end()};
  auto stored = records_in(here->parameters);
  std::erase_if(stored, [&](const auto& each) { return !vhosts->empty() && !vhosts->contains(each.first); });
  if (from.url.empty() || !given.verb.empty()) vhosts = vhosts_in_progress(*vhosts, stored);
  if (!vhosts) return vhosts.error();
  if (given.verb == "cancel") return cancel(context, target, *vhosts);

  const auto address = complete_address(context, from, stored);
  if (!address) return address.error();
  const auto source = source_broker::open(*address, *target.access().timeout);
  if (!source) return source.error();
  announce(context, "Source: " + source->shown());
  const auto there = given.verb == "status" ? snapshot{} : source->read_definitions();
  if (!there) return there.error();
  if (vhosts->empty()) {
    for (const auto& each : there->section("vhosts")) vhosts->insert(text_at(each, "name"));
  }
  const session run{context, *source, target, *vhosts};
  if (const auto same = check_same_source(run, stored); !same) return same.error();
  if (given.verb.empty()) return start(run, given, *there, *here);
  if (const auto open = source->check_amqp(run.vhosts, target.access()); !open) return open.error();
  return given.verb == "status" ? show_status(run, given) : finish(run, given, *there, *here);
}

exit_code run_migrate(const command_context& context, const command_options& given) {
  const auto from = given_address(given);
  if (!from) {
    context.err << "posthorn: " << printable(from.error().text) << '\n';
    return exit_code::wrong_usage;
  }
  const auto code = run_verb(context, given, *from);
  return code ? *code : context.fail(code.error());
}

void add_source_options(CLI::App& command, command_options& given) {
  auto& source = given.source;
  command.add_option("--from", source.url, "RabbitMQ's management URL; later runs remember it")
      ->option_text("URL");
  command.add_option("--from-user", source.user, "An administrator there (guest)")->option_text("NAME");
  command.add_option("--from-password-file", given.password_file, "Or POSTHORN_FROM_PASSWORD, or a prompt")
      ->option_text("FILE");
  command.add_option("--from-amqp", source.amqp, "amqp[s]://HOST:PORT, if not on the host of --from")
      ->option_text("URI");
  command.add_option("--from-ca", source.ca, "CA certificate that verifies the source")->option_text("FILE");
  command.add_option("--from-certificate", source.certificate, "Client certificate, with --from-key FILE")
      ->option_text("FILE");
  command.add_option("--from-key", source.key)->group("");
}

}  // namespace
}  // namespace posthorn::migration

namespace posthorn {

void add_migrate(CLI::App& app, command_context& context) {
  const auto given = std::make_shared<migration::command_options>();
  auto* const command = app.add_subcommand("migrate", "Move a running RabbitMQ here, with its messages");
  command->require_subcommand(0, 1)->fallthrough();
  migration::add_source_options(*command, *given);
  command->add_option("--vhost", given->vhosts, "Only this virtual host; repeatable")
      ->allow_extra_args(false)
      ->option_text("NAME");
  command->add_flag("--plan", given->only_plans, "Show what would be copied, and change nothing");
  command->add_flag("--all", given->lists_all, "List every object, and do not cut long lists");
  command->add_subcommand("status", "Show the messages and clients left on the source");
  auto* const finish = command->add_subcommand("finish", "Move the remaining messages, and remove the links");
  finish->add_flag("--ignore-clients", given->allowed.ignores_clients,
                   "Even if clients or links still use the source");
  finish->add_flag("--leave-messages", given->allowed.leaves_messages,
                   "Even if messages cannot be moved, as in streams");
  finish->add_option("--settle", given->settle_seconds, "How long the source must stay empty (10)")
      ->option_text("SECONDS")
      ->check(CLI::Range(0U, 86400U));
  command->add_subcommand("cancel", "Remove the links, and move nothing more");
  command->callback([&context, command, given] {
    for (const auto* verb : command->get_subcommands()) given->verb = verb->get_name();
    context.action = [&context, given] { return migration::run_migrate(context, *given); };
  });
}

}  // namespace posthorn
