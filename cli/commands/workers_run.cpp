// posthorn workers run: the node on this machine supervises a program for as long as the command runs.
#include "base/quantity.hpp"
#include "base/readable_text.hpp"
#include "cli/terminal/ending_signals.hpp"
#include "cli/verb.hpp"
#include "node/admin_token.hpp"
#include "node/config/process_setting.hpp"
#include "node/processes/run_protocol.hpp"

#include <unistd.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <cctype>
#include <csignal>
#include <filesystem>
#include <map>
#include <string>
#include <string_view>

namespace posthorn {
namespace {

// The shell may also have the node's settings. Its POSTHORN_URL is that of the management API.
bool is_variable_of_node(const std::string& name) {
  return name == "POSTHORN_URL" || name == "NOTIFY_SOCKET" || name.starts_with("RABBITMQ_DEFAULT_") ||
         std::ranges::any_of(setting_table(), [&name](const setting& row) { return row.variable() == name; });
}

std::map<std::string, std::string> variables_for_worker(const command_context& c) {
  std::map<std::string, std::string> out;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text{*entry};
    const std::string name{text.substr(0, text.find('='))};
    if (name.empty() || name == text || is_variable_of_node(name)) continue;
    if (is_utf8(text))
      out.emplace(name, text.substr(name.size() + 1));
    else
      c.err << "posthorn: warning: the variable " << printable(name) << " is not UTF-8, and is left out\n";
  }
  // The worker logs in as the command would. It reads a file itself, because secrets are rotated.
  const node_access usual;
  if (c.access.user != usual.user) out["POSTHORN_USER"] = c.access.user;
  if (c.access.password != usual.password && !out.contains("POSTHORN_PASSWORD_FILE"))
    out["POSTHORN_PASSWORD"] = c.access.password;
  if (!c.access.bearer_token.empty() && !out.contains("POSTHORN_TOKEN_FILE"))
    out["POSTHORN_TOKEN"] = c.access.bearer_token;
  return out;
}

result<std::string> run_request_of(const command_context& c, process_setting process) {
  if (process.name.empty()) {
    process.name = std::filesystem::path{process.command.front()}.stem().string().substr(0, 64);
    std::ranges::replace_if(
        process.name, [](unsigned char one) { return std::isalnum(one) == 0 && one != '_'; }, '-');
  }
  std::error_code failed;
  process.directory = std::filesystem::current_path(failed).string();
  if (failed) return refused("cannot find the current directory: " + failed.message());
  process.environment = variables_for_worker(c);
  auto line = process_as_inline_table(process) + '\n';
  if (!is_utf8(line)) return refused("the program, its arguments and the current directory must be UTF-8");
  return line;
}

error no_local_node() {
  return {errc::unreachable,
          "found no running node on this machine: start posthornd, and run the command as its user, with "
          "--data-dir DIR"};
}

result<admin_token> token_for_run(const node_access& access) {
  const auto token = access.data_dir.empty() ? std::nullopt : read_admin_token(access.data_dir);
  if (!token || !(access.is_url_default || is_url_of(*token, access.url))) return no_local_node();
  if (token->owner != ::geteuid()) {
    return refused(
        "only the user that runs the node can start a program: run the command as the user with id " +
        std::to_string(token->owner) + ", or add [[workers.process]] to the configuration file");
  }
  return *token;
}

// Prints the node's lines until its last one.
class attached_program {
public:
  attached_program(const command_context& context, int descriptor)
      : context_{context}, socket_{io_, boost::asio::local::stream_protocol{}, descriptor} {}

  result<void> run(const std::string& request) {
    // A node that refuses may close early. Its reason is read below.
    boost::system::error_code ignored;
    boost::asio::write(socket_, boost::asio::buffer(request), ignored);
    signals_.async_wait([this](boost::system::error_code aborted, int) {
      if (!aborted) ask_to_stop();
    });
    read_line();
    io_.run();
    return outcome_;
  }

private:
  // A second signal ends the command at once, and the node goes on draining.
  void ask_to_stop() {
    signals_.clear();
    end_on_signals();
    boost::system::error_code ignored;
    socket_.shutdown(boost::asio::socket_base::shutdown_send, ignored);
  }

  void read_line() {
    boost::asio::async_read_until(socket_, boost::asio::dynamic_buffer(received_, run_line_size_max), '\n',
                                  [this](boost::system::error_code failed, std::size_t size) {
                                    if (failed || size < 2) return io_.stop();
                                    on_line(size);
                                  });
  }

  void on_line(std::size_t size) {
    const auto kind = static_cast<run_reply>(received_.front());
    const auto text = received_.substr(1, size - 2);
    received_.erase(0, size);
    outcome_ = error{errc::unreachable, "the node has stopped, and so has the program"};
    if (kind == run_reply::stopped) outcome_ = {};
    if (kind == run_reply::refused) outcome_ = refused(text);
    if (kind != run_reply::output) return io_.stop();
    if (!context_.is_quiet) context_.out << printable(text) << '\n' << std::flush;
    read_line();
  }

  const command_context& context_;
  boost::asio::io_context io_{1};
  boost::asio::local::stream_protocol::socket socket_;
  boost::asio::signal_set signals_{io_, SIGINT, SIGTERM};
  std::string received_;
  result<void> outcome_ =
      error{errc::unreachable, "the node accepts no program: it is starting, or is stopped"};
};

exit_code run_worker_program(const command_context& c, const process_setting& process) {
  const auto token = token_for_run(c.access);
  if (!token) return c.fail(token.error());
  const auto request = run_request_of(c, process);
  if (!request) return c.fail(request.error());
  const auto connection = connect_to_admin_socket(*token);
  if (!connection) return c.fail(no_local_node());
  const auto outcome = attached_program{c, *connection}.run(token->run_secret() + *request);
  return outcome ? exit_code::ok : c.fail(outcome.error());
}

template <class Value, class Parse>
CLI::Option* add_quantity_option(CLI::App& command, const char* name, Value& target, Parse parse,
                                 const char* help) {
  const auto assign_parsed = [name, &target, parse](const std::string& given) {
    const auto value = parse(given);
    if (!value) throw CLI::ValidationError{name, "expected a number with a unit"};
    target = *value;
  };
  return command.add_option_function<std::string>(name, assign_parsed, help);
}

}  // namespace

void add_workers_run(CLI::App& app, command_context& context) {
  const auto [run, process] =
      add_verb(*app.get_subcommand("workers"), context, "run",
               "Let the local node supervise a worker until Ctrl+C", run_worker_program);
  run->add_option("PROGRAM", process->command, "After --: the program and its arguments")
      ->required()
      ->option_text("...");
  run->add_option("--name", process->name, "Its name in the tree (that of the program)")->option_text("NAME");
  run->add_option("--count", process->count, "Number of processes (1)")->option_text("N");
  add_quantity_option(*run, "--max-memory", process->max_memory, size_from,
                      "Restart a process that uses more (no limit)")
      ->option_text("SIZE");
  run->add_option("--max-restarts", process->max_restarts, "Restarts in a row before giving up (100)")
      ->option_text("N");
  add_quantity_option(*run, "--max-restart-delay", process->max_restart_delay, duration_from,
                      "Longest back-off (5s)")
      ->option_text("TIME");
  add_quantity_option(*run, "--stop-timeout", process->stop_timeout, duration_from,
                      "Time from SIGTERM to SIGKILL (30s)")
      ->option_text("TIME");
}

}  // namespace posthorn
