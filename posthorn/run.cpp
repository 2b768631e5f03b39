#include "posthorn/run.hpp"

#include "base/exception_text.hpp"
#include "broker/broker.hpp"
#include "client/worker_main.hpp"
#include "node/config/added_settings.hpp"
#include "node/daemon.hpp"
#include "node/exit_code.hpp"
#include "node/worker_mode.hpp"
#include "posthorn/deploy_check.hpp"
#include "posthorn/node.hpp"

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <memory>

namespace posthorn {
namespace detail {

// Implements the functions of a `node_program` for a service.
class service_host {
public:
  service_host(const std::function<result<service>()>& make_service, const run_options& options)
      : make_service_{make_service}, options_{options} {}

  result<void> prepare(const settings& chosen) {
    for (const auto& own : options_.settings) {
      const auto name = added_setting{own.definition()}.name();
      own.assign(std::ranges::find(chosen.added, name, &added_setting::name)->value);
    }
    try {
      const auto made = make_service_();
      if (!made) return made.error();
      parts_ = collect(*made);
    } catch (...) {
      return refused("cannot create the service: " + current_exception_text());
    }
    return parts_.failure ? *parts_.failure : result<void>{};
  }

  result<void> start(const node_handles& handles) {
    if (!node_) node_.reset(new node{handles.part, handles.running, handles.ask_to_exit});
    if (auto added = is_added_ ? result<void>{} : node_->add_all(parts_); !added) return added;
    is_added_ = true;
    if (!options_.on_start) return {};
    try {
      const auto started = options_.on_start(*node_);
      return started ? started : with_context("on_start has failed: ", started.error());
    } catch (...) {
      return refused("on_start has failed: " + current_exception_text());
    }
  }

  void ready(node_ports ports) {
    try {
      if (options_.on_ready) options_.on_ready(ports);
    } catch (...) {
      node_->broker().context().log(log_severity::error, "on_ready has failed: " + current_exception_text());
    }
  }

  void stop() {
    try {
      if (is_added_ && options_.on_stop) options_.on_stop();
    } catch (...) {
      node_->broker().context().log(log_severity::error, "on_stop has failed: " + current_exception_text());
    }
    node_.reset();
  }

  [[nodiscard]] result<void> serve(const worker_settings& wanted) const {
    if (options_.on_start || options_.on_stop)
      wanted.warn("a worker has no node, so the program's on_start and on_stop do not run");
    return workers::serve_kinds(wanted, parts_.kinds);
  }

  [[nodiscard]] bool check(const std::string& source) const {
    const auto report = check_source(source, parts_, check_scope::both);
    std::cout << report.text();
    return report.passed();
  }

private:
  const std::function<result<service>()>& make_service_;
  const run_options& options_;
  additions parts_;
  std::unique_ptr<node> node_;
  bool is_added_ = false;
};

}  // namespace detail

int run(int argc, const char* const* argv, const service& all, const run_options& options) {
  const auto copy = [&all] { return all; };
  return run(argc, argv, copy, options);
}

int run(int argc, const char* const* argv, const std::function<result<service>()>& make_service,
        const run_options& options) {
  expects(argc > 0, "the arguments begin with the program's name");
  const auto name = std::filesystem::path{argv[0]}.filename().string();
  auto declared = worker_setting_table();
  for (const auto& own : options.settings) declared.push_back(own.definition());
  auto added = declare_settings(declared);
  if (!added) {
    std::cerr << name << ": " << added.error().text << '\n';
    return to_int(exit_code::internal);
  }
  detail::service_host host{make_service, options};
  const auto ready = [&host](std::uint16_t amqp, std::uint16_t http) { host.ready({amqp, http}); };
  return run_program(argc, argv,
                     {.description = {name, options.version, std::move(*added), options.defaults},
                      .start = [&host](const node_handles& handles) { return host.start(handles); },
                      .ready = ready,
                      .stop = [&host] { host.stop(); },
                      .prepare = [&host](const settings& chosen) { return host.prepare(chosen); },
                      .serve = [&host](const worker_settings& wanted) { return host.serve(wanted); },
                      .check = [&host](const std::string& source) { return host.check(source); }});
}

}  // namespace posthorn
