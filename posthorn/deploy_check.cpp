#include "posthorn/deploy_check.hpp"

#include "base/answer_field.hpp"
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "base/url.hpp"
#include "broker/telemetry/problems.hpp"
#include "client/open_runs.hpp"
#include "client/saved_stream.hpp"
#include "client/state_check.hpp"
#include "durable/workflows/replay_check.hpp"
#include "net/http/authorization.hpp"
#include "net/http_client.hpp"
#include "posthorn/stored_states.hpp"

#include <algorithm>
#include <fstream>
#include <iostream>
#include <map>
#include <set>
#include <utility>

namespace posthorn {

namespace {

using detail::check_scope;

// The line of a run has no such field.
bool is_line_of_actor(std::string_view line) {
  constexpr std::size_t depth_max = 1000;
  if (line.starts_with(R"({"actor":)")) return true;
  if (line.starts_with(R"({"name":)")) return false;
  const auto members = json_members(line, depth_max);
  return members && std::ranges::count(*members, "actor", &json_member::name) != 0;
}

void add_state_finding(std::vector<state_check_report::finding>& all, const std::string& actor,
                       const std::string& reason) {
  constexpr std::size_t findings_max = 100;
  const auto kernel = kernel_of(reason);
  const auto same = std::ranges::find_if(all, [&](const auto& one) {
    return one.actor.substr(0, one.actor.find('/')) == actor.substr(0, actor.find('/')) &&
           kernel_of(one.reason) == kernel;
  });
  if (same != all.end()) {
    ++same->count;
  } else if (all.size() < findings_max) {
    all.push_back({actor, reason});
  }
}

// Lists what the check cannot know about maps. C++ code names a map and its type only in its handlers, which
// the check does not run.
class unchecked_maps {
public:
  void add(const std::string& kind, const actor_line& line) {
    constexpr std::size_t names_max = 100;
    if (!line.maps) return unread_[kind].add(line.actor);
    std::set<std::string_view> names;
    for (const auto& one : *line.maps) names.insert(one.map);
    auto& known = stored_[kind];
    bool has_further = false;
    for (const auto name : names) {
      if (known.size() < names_max || known.contains(name)) {
        known[std::string{name}].add(line.actor);
      } else {
        has_further = true;
      }
    }
    if (has_further) further_[kind].add(line.actor);
  }

  void describe(std::vector<std::string>& to) const {
    for (const auto& [kind, maps] : stored_) {
      for (const auto& [name, with_map] : maps)
        to.push_back("the map " + in_quotes(name) + " has entries in " + with_map.in_words(kind) +
                     ". Its name and the type of its values were not checked: compare them with the code");
    }
    for (const auto& [kind, which] : further_)
      to.push_back("further maps have entries in " + which.in_words(kind) + ". The same holds for them");
    for (const auto& [kind, which] : unread_)
      to.push_back("the maps of " + which.in_words(kind) +
                   ", were not checked: the source lacks them, or they exceed 3 MiB");
  }

private:
  struct counted_actors {
    void add(const std::string& actor) {
      if (count++ == 0) first = actor;
    }
    [[nodiscard]] std::string in_words(const std::string& kind) const {
      return std::to_string(count) + (count == 1 ? " actor of " : " actors of ") + in_quotes(kind) +
             ", such as " + first;
    }

    std::size_t count = 0;
    std::string first{};
  };

  // The first key is the kind.
  std::map<std::string, std::map<std::string, counted_actors, std::less<>>> stored_;
  std::map<std::string, counted_actors> further_, unread_;
};

// Takes an export in pieces of any size, and checks each run and each state as soon as it is complete.
class export_checker {
public:
  explicit export_checker(const detail::additions& program, check_scope scope) : scope_{scope} {
    for (const auto& kind : program.kinds) {
      if (kind->workflow && scope != check_scope::states) workflows_.emplace(kind->name, kind.get());
      if (!kind->workflow && !kind->is_activity() && scope != check_scope::runs)
        actors_.emplace(kind->name, kind.get());
    }
    report_.has_runs = !workflows_.empty() || actors_.empty();
  }

  [[nodiscard]] result<void> check_has_code() const {
    if (!workflows_.empty() || !actors_.empty()) return {};
    return refused(scope_ == check_scope::states ? "the code has no kind of actors to check"
                                                 : "the code has no workflow to check");
  }
  [[nodiscard]] bool has_actors() const noexcept { return !actors_.empty(); }
  void leave_out(std::string sentence) { report_.states.left_out.push_back(std::move(sentence)); }

  [[nodiscard]] result<void> add_states(const stored_states& source) {
    const auto write = [this](std::string_view line) { return check_state(line), result<void>{}; };
    for (const auto& [name, kind] : actors_) {
      const auto not_checked = "the states of " + in_quotes(name) + " were not checked: ";
      if (kind->journal.on()) {
        leave_out(not_checked + "the kind is event-sourced");
        continue;
      }
      const auto exported = source.export_lines(name + '/', write);
      if (!exported && exported.error().code != errc::refused) return exported.error();
      // A kind that the node does not know is new, and has no states.
      if (!exported && exported.error().detail != error_detail::not_found) {
        leave_out(not_checked + exported.error().text);
        continue;
      }
      report_.states.was_made = true;
      if (!exported || exported->failed.empty()) continue;
      if (auto added = add_states_without_maps(source, name, *exported); !added) return added;
    }
    return {};
  }

  [[nodiscard]] const auto& workflows() const noexcept { return workflows_; }

  [[nodiscard]] result<void> add(std::string_view piece) {
    while (!piece.empty()) {
      const auto end = piece.find('\n');
      line_ += piece.substr(0, end);
      if (end == std::string_view::npos) break;
      if (auto added = end_line(); !added) return added;
      piece.remove_prefix(end + 1);
    }
    if (line_.size() > workflows::export_reader::run_size_max)
      return refused("a line of the export is too long");
    return {};
  }

  [[nodiscard]] deploy_report finish(result<void> outcome) {
    if (outcome) outcome = end_line();
    const bool has_only_states = report_.states.was_made && !has_run_lines_;
    if (outcome && !workflows_.empty() && !has_only_states) outcome = reader_.finish();
    if (outcome && workflows_.empty() && !report_.states.was_made) outcome = refused("no states were read");
    if (has_only_states && !workflows_.empty()) {
      leave_out("the open runs were not checked: the source has only states");
      report_.has_runs = false;
    }
    maps_.describe(report_.states.left_out);
    if (!outcome) report_.failure = outcome.error().text;
    return std::move(report_);
  }

private:
  // An actor may be too large for a line, or change too often, only because of its maps and reminders.
  result<void> add_states_without_maps(const stored_states& source, const std::string& kind,
                                       const state_report& first) {
    std::set<std::string> names;
    for (const auto& one : first.failed) names.insert(one.actor);
    const auto write = [&](std::string_view text) {
      if (const auto line = actor_line::read(text); line && names.contains(line->actor)) check_state(text);
      return result<void>{};
    };
    const auto exported = source.export_lines(kind + '/', write, /*state_only=*/true);
    if (!exported) return exported.error();
    for (const auto& one : exported->failed) {
      if (names.contains(one.actor)) fail_state(one.actor, "it could not be read: " + one.reason);
    }
    return {};
  }

  result<void> end_line() {
    ++line_count_;
    auto line = std::exchange(line_, {});
    const bool is_blank = line.find_first_not_of(" \t\r") == std::string::npos;
    if (!is_blank && has_actors() && (scope_ == check_scope::states || is_line_of_actor(line))) {
      check_state(line);
      line.clear();  // The reader of runs counts the lines, too.
    } else if (!is_blank) {
      has_run_lines_ = true;
    }
    auto run = reader_.add_line(line);
    if (!run) return run.error();
    if (*run) check(std::move(**run));
    return {};
  }

  void fail_state(const std::string& actor, const std::string& reason) {
    ++report_.states.failed_count;
    add_state_finding(report_.states.failures, actor, without_stack(reason));
  }

  void check_state(std::string_view text) {
    report_.states.was_made = true;
    const auto line = actor_line::read(text);
    if (!line) return fail_state("line " + std::to_string(line_count_), line.error().text);
    const auto name = line->actor.substr(0, line->actor.find('/'));
    const auto kind = actors_.find(name);
    if (kind == actors_.end()) return fail_state(line->actor, "the code has no kind " + in_quotes(name));
    maps_.add(name, *line);
    const auto warning = check_exported_state(*kind->second, *line);
    if (!warning) return fail_state(line->actor, warning.error().text);
    if (!warning->empty()) add_state_finding(report_.states.warnings, line->actor, *warning);
    ++report_.states.passed_count;
  }

  void check(workflows::exported_run run) {
    const auto name = run.name, kind = name.substr(0, name.find('/'));
    const bool is_open = workflows::is_open_state(run.state);
    if (!run.failure.empty()) return report_.unchecked.push_back({name, run.failure});
    const auto workflow = workflows_.find(kind);
    if (workflow == workflows_.end())
      return report_.unchecked.push_back({name, "the code has no workflow " + in_quotes(kind)});
    const auto verdict = workflows::check_replay(*workflow->second->workflow, std::move(run));
    if (!verdict) return report_.unchecked.push_back({name, verdict.error().text});
    for (const auto& text : verdict->warnings) report_.warnings.push_back({name, text});
    if (is_open) {
      for (const auto& [change, number] : verdict->versions) ++report_.versions[kind][change][number];
    }
    if (!verdict->stop_reason.empty()) return report_.stopping.push_back({name, verdict->stop_reason});
    ++report_.passed_count;
  }

  check_scope scope_;
  std::map<std::string, const actor_kind*> workflows_, actors_;
  std::size_t line_count_ = 0;
  bool has_run_lines_ = false;
  workflows::export_reader reader_;
  std::string line_;
  unchecked_maps maps_;
  deploy_report report_;
};

result<void> check_file(const std::string& name, export_checker& checker) {
  std::ifstream file;
  if (name != "-") file.open(name, std::ios::binary);
  auto& in = name == "-" ? std::cin : file;
  return read_saved_text(in, name, [&checker](std::string_view piece) { return checker.add(piece); });
}

// A request with a body is a POST. Errors name only the host, because the URL may contain a password.
result<net::http_response> send_to_node(const url_parts& url, boost::asio::ssl::context* tls,
                                        const std::string& path, std::string_view body = "") {
  const auto port = url.port.value_or(tls != nullptr ? "443" : "80");
  const auto login =
      url.user ? http::credentials{*url.user, url.password} : http::credentials{"guest", "guest"};
  const net::http_request request{.method = body.empty() ? "GET" : "POST",
                                  .target = url.path + path,
                                  .headers = {{"Host", url.host},
                                              {"Authorization", http::basic_authorization(login)},
                                              {"Content-Type", "application/json"}},
                                  .body = std::string{body},
                                  .response_size_max = workflows::export_reader::run_size_max};
  net::http_client client{std::chrono::minutes{1}};
  auto ready = client.connect(url.host, port);
  if (ready && tls != nullptr) ready = client.start_tls(*tls, url.host);
  auto response = ready ? client.send(request) : net::http_result<net::http_response>{ready.error()};
  if (response) return std::move(*response);
  const bool is_late = response.error().what == net::http_failure::cause::deadline;
  return error{errc::unreachable, "no node answers at " + url.host + ':' + port + ": " +
                                      (is_late ? "timed out" : response.error().code.message())};
}

// The HTTP API of a node.
struct checked_node {
  const url_parts& url;
  boost::asio::ssl::context* tls;

  [[nodiscard]] result<std::string> body_of(result<net::http_response> response) const {
    if (!response) return response.error();
    if (response->status == 200) return std::move(response->body);
    const auto address = url.host + ':' + url.port.value_or(tls != nullptr ? "443" : "80");
    return error{response->status >= 500 ? errc::overloaded : errc::refused,
                 "the server at " + address + " answered " + std::to_string(response->status) + ": " +
                     text_at(parse_json(response->body).value, "reason"),
                 response->status == 404 ? error_detail::not_found : error_detail::none};
  }
  [[nodiscard]] result<std::string> get(const std::string& path) const {
    return body_of(send_to_node(url, tls, path));
  }
  // The check makes no other control call than an export.
  [[nodiscard]] result<std::string> control(std::string_view, std::string_view arguments) const {
    return body_of(send_to_node(url, tls, "/api/states/export", arguments));
  }
};

result<void> check_open_runs(const checked_node& node, export_checker& checker) {
  open_run_export runs{[&node](const std::string& path) { return node.get(path); },
                       [&checker](std::string_view lines) { return checker.add(lines); }};
  // After this request, a 404 means that a workflow is new, and not that the URL is wrong.
  if (const auto listed = runs.get("/api/workflows"); !listed) return listed.error();
  for (const auto& [kind, workflow] : checker.workflows()) {
    const auto count_before = runs.run_count;
    auto added = runs.add_workflow(kind);
    if (!added && (added.error().detail != error_detail::not_found || runs.run_count != count_before))
      return added;
  }
  return runs.finish();
}

result<void> check_stored_states(const checked_node& node, export_checker& checker) {
  // A node that lets this user export refuses an empty request with 400. After that, a 404 means that a kind is new.
  const auto probe = send_to_node(node.url, node.tls, "/api/states/export", "{}");
  if (!probe) return probe.error();
  if (probe->status == 400) return checker.add_states(stored_states{node});
  const auto answer = node.body_of(probe);
  if (!answer && answer.error().code != errc::refused) return answer.error();
  checker.leave_out("the states were not checked, which needs the tag management" +
                    (answer ? "" : ": " + answer.error().text));
  return {};
}

result<void> check_cluster(const std::string& address, export_checker& checker) {
  const auto scheme = url_scheme(address);
  auto url = parse_url(address);
  if (!url || url->host.empty() || url->port_or(80) == 0 || (scheme != "http" && scheme != "https"))
    return refused("the URL of a node is such as http://USER:PASSWORD@HOST:15672");
  if (url->path.ends_with('/')) url->path.pop_back();
  const auto tls = scheme == "https" ? net::https_context("") : nullptr;
  if (scheme == "https" && !tls) return refused("cannot load the system's CA certificates");
  const checked_node node{*url, tls.get()};
  auto checked = checker.workflows().empty() ? result<void>{} : check_open_runs(node, checker);
  return checked && checker.has_actors() ? check_stored_states(node, checker) : checked;
}

deploy_report check_program(const detail::additions& program, check_scope scope,
                            const std::function<result<void>(export_checker&)>& read) {
  export_checker checker{program, scope};
  if (program.failure) return checker.finish(*program.failure);
  const auto has_code = checker.check_has_code();
  return checker.finish(has_code ? read(checker) : has_code);
}

std::string state_finding_text(const state_check_report::finding& one, const char* verb) {
  return one.actor + (one.count == 1 ? "" : " and " + std::to_string(one.count - 1) + " more") + verb +
         one.reason;
}

}  // namespace

std::string deploy_report::text() const {
  std::string out;
  const auto add_line = [&out](const std::string& line) { out += one_line(line) + '\n'; };
  for (const auto& one : stopping) add_line(one.run + " would stop: " + one.reason);
  for (const auto& one : warnings) add_line(one.run + " would go on, but " + one.reason);
  for (const auto& one : unchecked) add_line(one.run + " was not checked: " + one.reason);
  for (const auto& [workflow, guards] : versions) {
    for (const auto& [change, counts] : guards) {
      for (const auto& [number, count] : counts)
        add_line(workflow + ": version " + std::to_string(number) + " of " + in_quotes(change) +
                 " is used by " + std::to_string(count) + (count == 1 ? " open run" : " open runs"));
    }
  }
  for (const auto& one : states.failures) add_line(state_finding_text(one, " would fail: "));
  for (const auto& one : states.warnings) add_line(state_finding_text(one, " passed with a warning: "));
  for (const auto& one : states.left_out) add_line(one);
  if (states.was_made)
    add_line("states: " + std::to_string(states.passed_count) + " passed, " +
             std::to_string(states.failed_count) + " would fail");
  if (has_runs)
    add_line(std::to_string(passed_count) + " passed, " + std::to_string(stopping.size()) + " would stop, " +
             std::to_string(unchecked.size()) + " not checked");
  if (!failure.empty()) add_line("the check has failed: " + failure);
  return out;
}

deploy_report detail::check_source(const std::string& source, const additions& program, check_scope scope) {
  return check_program(program, scope, [&source](export_checker& checker) {
    return url_scheme(source) ? check_cluster(source, checker) : check_file(source, checker);
  });
}

deploy_report detail::check_export(std::string_view text, const additions& program, check_scope scope) {
  return check_program(program, scope, [text](export_checker& checker) { return checker.add(text); });
}

deploy_report detail::check_stored(const stored_states& source, const additions& program) {
  return check_program(program, check_scope::states,
                       [&source](export_checker& checker) { return checker.add_states(source); });
}

}  // namespace posthorn
