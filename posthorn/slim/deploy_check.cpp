#include "posthorn/slim/deploy_check.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "client/open_runs.hpp"
#include "durable/workflows/replay_check.hpp"
#include "net/http/authorization.hpp"
#include "net/http_client.hpp"

#include <array>
#include <cerrno>
#include <fstream>
#include <iostream>
#include <system_error>

namespace posthorn {

namespace {

// Takes an export in pieces of any size, and replays each run as soon as it is complete.
class export_checker {
public:
  explicit export_checker(const detail::additions& program) {
    for (const auto& kind : program.kinds) {
      if (kind->workflow) workflows_.emplace(kind->name, kind.get());
    }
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
    if (outcome) outcome = reader_.finish();
    if (!outcome) report_.failure = outcome.error().text;
    return std::move(report_);
  }

private:
  result<void> end_line() {
    auto run = reader_.add_line(line_);
    line_.clear();
    if (!run) return run.error();
    if (*run) check(std::move(**run));
    return {};
  }

  void check(workflows::exported_run run) {
    const auto name = run.name, kind = name.substr(0, name.find('/'));
    const bool is_open = workflows::is_open_state(run.state);
    if (!run.failure.empty()) return report_.unchecked.push_back({name, run.failure});
    const auto workflow = workflows_.find(kind);
    if (workflow == workflows_.end())
      return report_.unchecked.push_back({name, "the code has no workflow " + in_quotes(kind)});
    const auto verdict =
        workflows::check_replay(*workflow->second->workflow, std::move(run), workflow->second->is_strict);
    if (!verdict) return report_.unchecked.push_back({name, verdict.error().text});
    for (const auto& text : verdict->warnings) report_.warnings.push_back({name, text});
    if (is_open) {
      for (const auto& [change, number] : verdict->versions) ++report_.versions[kind][change][number];
    }
    if (!verdict->stop_reason.empty()) return report_.stopping.push_back({name, verdict->stop_reason});
    ++report_.passed_count;
  }

  std::map<std::string, const actor_kind*> workflows_;
  workflows::export_reader reader_;
  std::string line_;
  deploy_report report_;
};

result<void> check_file(const std::string& name, export_checker& checker) {
  std::ifstream file;
  if (name != "-") file.open(name, std::ios::binary);
  auto& in = name == "-" ? std::cin : file;
  for (std::array<char, 65536> piece{}; in;) {
    in.read(piece.data(), piece.size());
    if (auto added = checker.add({piece.data(), static_cast<std::size_t>(in.gcount())}); !added) return added;
  }
  const int code = errno;
  if (in.eof() && !in.bad()) return {};
  return refused("cannot read " + name + ": " + std::generic_category().message(code));
}

// Errors name only the host, because the URL may contain a password.
result<std::string> get_from_node(const url_parts& url, boost::asio::ssl::context* tls,
                                  const std::string& path) {
  const auto port = url.port.value_or(tls != nullptr ? "443" : "80");
  const auto login =
      url.user ? http::credentials{*url.user, url.password} : http::credentials{"guest", "guest"};
  const net::http_request request{
      .method = "GET",
      .target = url.path + path,
      .headers = {{"Host", url.host}, {"Authorization", http::basic_authorization(login)}},
      .response_size_max = workflows::export_reader::run_size_max};
  net::http_client client{std::chrono::minutes{1}};
  auto ready = client.connect(url.host, port);
  if (ready && tls != nullptr) ready = client.start_tls(*tls, url.host);
  auto response = ready ? client.send(request) : net::http_result<net::http_response>{ready.error()};
  const auto address = url.host + ':' + port;
  if (!response) {
    const bool is_late = response.error().what == net::http_failure::cause::deadline;
    return error{errc::unreachable, "no node answers at " + address + ": " +
                                        (is_late ? "timed out" : response.error().code.message())};
  }
  if (response->status == 200) return std::move(response->body);
  auto out = refused("the server at " + address + " answered " + std::to_string(response->status) + ": " +
                     text_at(parse_json(response->body).value, "reason"));
  if (response->status == 404) out.detail = error_detail::not_found;
  return out;
}

result<void> check_cluster(const std::string& address, export_checker& checker) {
  const auto scheme = url_scheme(address);
  auto url = parse_url(address);
  if (!url || url->host.empty() || url->port_or(80) == 0 || (scheme != "http" && scheme != "https"))
    return refused("the URL of a node is such as http://USER:PASSWORD@HOST:15672");
  if (url->path.ends_with('/')) url->path.pop_back();
  const auto tls = scheme == "https" ? net::https_context("") : nullptr;
  if (scheme == "https" && !tls) return refused("cannot load the system's CA certificates");
  open_run_export runs{[&](const std::string& path) { return get_from_node(*url, tls.get(), path); },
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

deploy_report check_program(const detail::additions& program,
                            const std::function<result<void>(export_checker&)>& read) {
  export_checker checker{program};
  if (program.failure) return checker.finish(*program.failure);
  if (checker.workflows().empty()) return checker.finish(refused("the code has no workflow to check"));
  return checker.finish(read(checker));
}

}  // namespace

std::string deploy_report::text() const {
  std::string out;
  const auto add_line = [&out](const std::string& line) { out += one_line(line) + '\n'; };
  for (const auto& one : stopping) add_line(one.run + " would stop: " + one.reason);
  for (const auto& one : warnings) add_line(one.run + " may give a wrong result: " + one.reason);
  for (const auto& one : unchecked) add_line(one.run + " was not checked: " + one.reason);
  for (const auto& [workflow, guards] : versions) {
    for (const auto& [change, counts] : guards) {
      for (const auto& [number, count] : counts)
        add_line(workflow + ": version " + std::to_string(number) + " of " + in_quotes(change) +
                 " is used by " + std::to_string(count) + (count == 1 ? " open run" : " open runs"));
    }
  }
  add_line(std::to_string(passed_count) + " passed, " + std::to_string(stopping.size()) + " would stop, " +
           std::to_string(unchecked.size()) + " not checked");
  if (!failure.empty()) add_line("the check has failed: " + failure);
  return out;
}

deploy_report detail::check_source(const std::string& source, const additions& program) {
  return check_program(program, [&source](export_checker& checker) {
    return url_scheme(source) ? check_cluster(source, checker) : check_file(source, checker);
  });
}

deploy_report detail::check_export(std::string_view text, const additions& program) {
  return check_program(program, [text](export_checker& checker) { return checker.add(text); });
}

}  // namespace posthorn
