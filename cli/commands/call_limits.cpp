// posthorn call-limits: the limits of activities and steps that hold for the whole cluster.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {
namespace {

struct call_bound_options {
  std::optional<std::int64_t> at_once;
  std::string rate;
};

struct call_limit_options {
  std::string name, lease;
  call_bound_options total, per_key;
  std::optional<std::string> after;
  bool if_missing = false, all_kinds = false;
};

std::string path_of_call_limit(const call_limit_options& o) {
  return "/api/call-limits/" + percent_encoded(o.name);
}

// Reads "10/s" or "500/15min".
std::optional<boost::json::object> call_rate_from(const std::string& text) {
  std::int64_t count = 0;
  const auto read = std::from_chars(text.c_str(), text.c_str() + text.size(), count);
  if (read.ec != std::errc{} || *read.ptr != '/') return std::nullopt;
  const std::string unit = read.ptr + 1;
  const auto period =
      duration_from(unit.find_first_of("0123456789") == std::string::npos ? '1' + unit : unit);
  if (!period) return std::nullopt;
  return boost::json::object{{"rate", count}, {"period", period->count()}};
}

boost::json::object json_of_bound_options(const call_bound_options& given) {
  auto out = call_rate_from(given.rate).value_or(boost::json::object{});
  if (given.at_once) out["at_once"] = *given.at_once;
  return out;
}

std::string call_bounds_text(const boost::json::value& bounds) {
  std::string out;
  if (const auto count = number_at(bounds, "at_once")) out = with_thousands(count) + " at once";
  if (const auto count = number_at(bounds, "rate")) {
    out += (out.empty() ? "" : ", ") + with_thousands(count) + " in " +
           duration_text(std::chrono::milliseconds{number_at(bounds, "period")});
  }
  return out.empty() ? "-" : out;
}

std::string call_scope_text(const boost::json::value& limit) {
  return items_at(limit, "kinds").empty() ? "all kinds" : "kinds of " + text_at(limit, "owner");
}

void print_call_scope(const command_context& c, const boost::json::value& limit) {
  const auto owner = printable(text_at(limit, "owner"));
  if (owner.empty()) return;
  std::string patterns;
  for (const auto& one : items_at(limit, "kinds"))
    patterns += (patterns.empty() ? "" : " or ") + printable(one.as_string());
  c.out << "\nits owner is " << owner << ", "
        << (patterns.empty() ? "who serves no kind yet: until then, it applies to all kinds"
                             : "so it applies to calls that name it, and to kinds that match " + patterns)
        << '\n';
}

result<boost::json::value> fetch_call_limits(const command_context& c, const std::string& path) {
  const auto came = http_order_ok(c.access, {"GET", path});
  return came ? json_value(came->body) : came.error();
}

void print_call_limits(const command_context& c, const boost::json::array& all) {
  constexpr auto right = text_table::align::right;
  text_table table{{{"NAME"},
                    {"STATE"},
                    {"IN TOTAL"},
                    {"PER KEY"},
                    {"RUNNING", right},
                    {"WAITING", right},
                    {"APPLIES TO"}}};
  for (const auto& one : all) {
    const auto why = text_at(one, "error");
    if (!why.empty()) c.err << "posthorn: warning: " << printable(why) << '\n';
    const auto count = [&](const char* field) {
      return why.empty() ? with_thousands(number_at(one, field)) : "?";
    };
    table.add_row({text_at(one, "name"), part(one, "paused") == true ? "paused" : "active",
                   call_bounds_text(one), call_bounds_text(part(one, "per_key")), count("running"),
                   count("waiting"), call_scope_text(one)});
  }
  c.out << (all.empty() ? "there are no call limits\n" : table.to_string(c.screen));
}

exit_code run_call_limits_list(const command_context& c, const call_limit_options&) {
  boost::json::array all;
  std::string after;
  do {
    const auto page = fetch_call_limits(c, "/api/call-limits?after=" + percent_encoded(after));
    if (!page) return c.fail(page.error());
    for (const auto& one : items_at(*page, "limits")) all.push_back(one);
    after = text_at(*page, "next");
  } while (!after.empty());
  if (c.is_json) return show_json(c, all);
  print_call_limits(c, all);
  return exit_code::ok;
}

exit_code run_call_limits_show(const command_context& c, const call_limit_options& o) {
  const auto limit =
      fetch_call_limits(c, path_of_call_limit(o) + (o.after ? "?after=" + percent_encoded(*o.after) : ""));
  if (!limit) return c.fail(limit.error());
  if (c.is_json) return show_json(c, *limit);
  print_call_limits(c, boost::json::array(1, *limit));
  print_call_scope(c, *limit);
  constexpr auto right = text_table::align::right;
  text_table table{{{"KEY"}, {"RUNNING", right}, {"WAITING", right}}};
  for (const auto& one : items_at(*limit, "keys")) {
    const auto key = text_at(one, "key");
    table.add_row({key.empty() ? "(none)" : key, with_thousands(number_at(one, "running")),
                   with_thousands(number_at(one, "waiting"))});
  }
  if (!items_at(*limit, "keys").empty()) c.out << '\n' << table.to_string(c.screen);
  if (part(*limit, "next").is_string()) c.out << "there are more keys: pass the last one to --after\n";
  return exit_code::ok;
}

exit_code run_call_limits_set(const command_context& c, const call_limit_options& o) {
  auto body = json_of_bound_options(o.total);
  body["per_key"] = json_of_bound_options(o.per_key);
  if (const auto lease = duration_from(o.lease)) body["lease"] = lease->count();
  body["if_missing"] = o.if_missing;
  if (o.all_kinds) body["all_kinds"] = true;
  return order(c, "PUT", path_of_call_limit(o), body,
               "the call limit " + o.name + (o.if_missing ? " exists" : " is set"));
}

exit_code run_call_limits_pause(const command_context& c, const call_limit_options& o) {
  const auto before = http_get(c.access, path_of_call_limit(o) + "?count=1");
  const bool is_new = before && before->status == 404;
  return order(
      c, "POST", path_of_call_limit(o) + "/pause", boost::json::object{},
      "the call limit " + o.name +
          (is_new ? " was created, and is paused: it holds back only the calls of this name" : " is paused"));
}

exit_code run_call_limits_resume(const command_context& c, const call_limit_options& o) {
  return order(c, "POST", path_of_call_limit(o) + "/resume", boost::json::object{},
               "the call limit " + o.name + " is active");
}

exit_code run_call_limits_delete(const command_context& c, const call_limit_options& o) {
  return order(c, "DELETE", path_of_call_limit(o), std::nullopt, "the call limit " + o.name + " is deleted");
}

void add_call_limit_options(CLI::App& verb, call_limit_options& o) {
  const auto is_rate = [](const std::string& given) {
    return call_rate_from(given) ? "" : "write a rate like 10/s or 500/15min";
  };
  verb.add_option("--at-once", o.total.at_once, "Attempts that may run at a time")->option_text("N");
  verb.add_option("--rate", o.total.rate, "Attempts that may start, such as 10/s")
      ->check(is_rate)
      ->option_text("N/TIME");
  verb.add_option("--key-at-once", o.per_key.at_once, "Like --at-once, for each key")->option_text("N");
  verb.add_option("--key-rate", o.per_key.rate, "Like --rate, for each key")
      ->check(is_rate)
      ->option_text("N/TIME");
  verb.add_option("--lease", o.lease, "How long a failed node keeps its permits (15s)")
      ->check(
          [](const std::string& given) { return duration_from(given) ? "" : "write a duration like 15s"; })
      ->option_text("TIME");
  verb.add_flag("--if-missing", o.if_missing, "Leave an existing limit as it is");
  verb.add_flag("--all-kinds", o.all_kinds, "Apply the limit to all kinds (administrators)");
}

}  // namespace

void add_call_limits(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("call-limits", "Limit or pause the calls of activities and steps");
  group.require_subcommand(1);
  group.fallthrough();
  add_verb(group, context, "list", "List limits with their running and waiting calls", run_call_limits_list);
  const auto add_named = [&](const char* name, const char* help, auto run) {
    const auto verb = add_verb(group, context, name, help, run);
    verb.first->add_option("NAME", verb.second->name, "An activity, a step, or the limit that calls name")
        ->required()
        ->check([](const std::string& given) { return given.empty() ? "the name is empty" : ""; })
        ->option_text(" ");
    return verb;
  };
  const auto [show, shown] =
      add_named("show", "Show a limit and the calls of each key", run_call_limits_show);
  show->add_option("--after", shown->after, "List the keys after this one")->option_text("KEY");
  const auto [set, wanted] =
      add_named("set", "Create a limit, or replace all its bounds", run_call_limits_set);
  add_call_limit_options(*set, *wanted);
  add_named("pause", "Let no further attempt start", run_call_limits_pause);
  add_named("resume", "End a pause", run_call_limits_resume);
  add_named("delete", "Remove a limit, and start its waiting calls", run_call_limits_delete);
}

}  // namespace posthorn
