#include "node/worker_mode.hpp"

#include "client/worker_settings.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/log.hpp"
#include "node/start_failure.hpp"
#include "node/start_watch.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <stop_token>
#include <thread>

namespace posthorn {
namespace {

template <class Value>
Value worker_value(const settings& chosen, const std::string& key) {
  const auto row =
      std::ranges::find(chosen.added, std::string{worker_table_name} + '.' + key, &added_setting::name);
  expects(row != chosen.added.end(), "a program with a service has the table [worker]");
  return std::get<Value>(row->value);
}

worker_settings worker_mode_settings_of(const std::string& url, const settings& chosen) {
  return {.url = url,
          .name = worker_value<std::string>(chosen, "name"),
          .release = worker_value<std::string>(chosen, "release"),
          .threads = static_cast<unsigned>(worker_value<std::int64_t>(chosen, "threads")),
          .concurrency = static_cast<unsigned>(worker_value<std::int64_t>(chosen, "concurrency")),
          .cached_runs_max = static_cast<std::size_t>(worker_value<std::int64_t>(chosen, "cached_runs_max")),
          .drain_timeout = worker_value<std::chrono::milliseconds>(chosen, "drain_timeout"),
          .stuck_limit = worker_value<std::chrono::milliseconds>(chosen, "stuck_limit"),
          .handles_signals = false};
}

class worker_mode {
public:
  worker_mode(const std::string& url, const settings& chosen, const settings_reader& read_again)
      : settings_{chosen}, read_again_{read_again}, wanted_{worker_mode_settings_of(url, chosen)} {
    wanted_.stop = stop_.get_token();
    wanted_.log = [this](const std::string& text) { log_.write(log_level::info, text); };
    wanted_.warn = [this](const std::string& text) { log_.write(log_level::warning, text); };
    wait_for_signal();
    signal_thread_ = std::thread{[this] { io_.run(); }};
  }
  ~worker_mode() {
    io_.stop();
    signal_thread_.join();
  }
  worker_mode(const worker_mode&) = delete;
  worker_mode& operator=(const worker_mode&) = delete;

  exit_code run(const node_program& program) {
    for (const auto& hint : settings_.hints) log_.write(log_level::info, hint);
    // A worker waits for its nodes without a limit, so its start does not depend on them.
    tell_service(log_, "READY=1\nSTATUS=running as a worker");
    const auto served = program.serve(wanted_);
    if (served) return exit_code::ok;
    report_failure(settings_, log_, served.error().text);
    return served.error().code == errc::refused ? exit_code::bad_config : exit_code::unavailable;
  }

private:
  void wait_for_signal() {
    signals_.async_wait([this](boost::system::error_code aborted, int signal) {
      if (aborted) return;
      wait_for_signal();
      signal == SIGHUP ? reload() : on_stop_signal(signal);
    });
  }

  void on_stop_signal(int signal) {
    const std::string name = signal == SIGINT ? "SIGINT" : "SIGTERM";
    if (!stop_.request_stop()) {
      log_.write(log_level::warning, name + " again: exiting immediately");
      std::_Exit(128 + signal);
    }
    log_.write(log_level::info, name + ": the worker finishes its tasks and stops");
    const std::chrono::microseconds needed = wanted_.drain_timeout.value() + std::chrono::seconds{5};
    tell_service(log_, "STOPPING=1\nSTATUS=draining\nEXTEND_TIMEOUT_USEC=" + std::to_string(needed.count()));
  }

  void reload() {
    const auto read = read_again_();
    if (!read) return log_.write(log_level::error, "SIGHUP: nothing was changed: " + read.error().text);
    log_.set_level(read->values.level);
    auto changed = changed_added_settings(settings_, read->values);
    if (read->values.format != settings_.format) changed.emplace_back("log.format");
    for (const auto& name : changed)
      log_.write(log_level::warning, "SIGHUP: a changed setting needs a restart", {{"key", name}});
    log_.write(log_level::info, "SIGHUP: settings reloaded",
               {{"log_level", std::string{to_string(read->values.level)}}});
  }

  const settings& settings_;
  const settings_reader& read_again_;
  worker_settings wanted_;
  node_log log_{std::cerr, settings_.level, settings_.format};
  std::stop_source stop_;
  boost::asio::io_context io_{1};
  boost::asio::signal_set signals_{io_, SIGTERM, SIGINT, SIGHUP};
  std::thread signal_thread_;
};

}  // namespace

std::vector<program_setting> worker_setting_table() {
  const std::string table{worker_table_name};
  const worker_settings usual;
  return {
      {table, "name", "name in the node's lists (default: host and PID)", usual.name},
      {table, "release", "name of the release (default: number and hash)", usual.release},
      {table, "threads", "handler threads; 0: by CPU count", std::int64_t{usual.threads}, 0, 1024},
      {table, "concurrency", "maximum open tasks per kind", std::int64_t{usual.concurrency}, 1, 1'000'000},
      {table, "cached_runs_max", "maximum waiting runs in memory",
       static_cast<std::int64_t>(usual.cached_runs_max), 0, 100'000'000},
      {table, "drain_timeout", "longest wait for handlers at a stop", usual.drain_timeout.value()},
      {table, "stuck_limit", "exit if an aborted handler runs this long", usual.stuck_limit.value()},
  };
}

exit_code run_as_worker(const std::string& url, const settings& chosen, const settings_reader& read_again,
                        const node_program& program) {
  std::signal(SIGPIPE, SIG_IGN);
  return worker_mode{url, chosen, read_again}.run(program);
}

}  // namespace posthorn
