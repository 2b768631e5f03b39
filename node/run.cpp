#include "node/run.hpp"

#include "actors/woken_together.hpp"
#include "base/allocator.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "broker/telemetry/node_events.hpp"
#include "gateway/amqp091/server.hpp"
#include "management/api/core/pages.hpp"
#include "management/api/management.hpp"
#include "management/live/live_server.hpp"
#include "management/local/node_administration.hpp"
#include "management/local/node_clients.hpp"
#include "management/local/node_cluster.hpp"
#include "management/local/node_durable.hpp"
#include "management/local/node_history.hpp"
#include "management/local/node_live.hpp"
#include "management/local/node_messages.hpp"
#include "management/local/node_oauth_client.hpp"
#include "management/local/node_publish_get.hpp"
#include "management/local/node_status.hpp"
#include "management/local/node_streams.hpp"
#include "management/local/node_topology.hpp"
#include "management/local/node_trace.hpp"
#include "net/event_loop.hpp"
#include "net/http/server.hpp"
#include "node/admin_socket.hpp"
#include "node/announcement.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/auth_config.hpp"
#include "node/config/log.hpp"
#include "node/config/otlp_config.hpp"
#include "node/config/part_settings.hpp"
#include "node/exit_code.hpp"
#include "node/first_definitions.hpp"
#include "node/first_start.hpp"
#include "node/key_reloader.hpp"
#include "node/membership.hpp"
#include "node/processes/worker_processes.hpp"
#include "node/start_failure.hpp"
#include "node/start_watch.hpp"
#include "node/stopped_node.hpp"
#include "persist/lmdb/damage_guard.hpp"

#include <sys/resource.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <iostream>
#include <thread>
#include <utility>

namespace posthorn {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;

// How often an idle node looks whether it keeps memory that nobody uses, and how much of it is worth giving back.
constexpr auto idle_interval = 1s;
constexpr std::size_t idle_memory_max = std::size_t{8} << 20;

// Stopping takes no longer: what is durable by then is durable, and nothing else was promised.
constexpr auto stop_time = 4500ms;
// How long clients may take to answer connection.close.
constexpr auto client_timeout = 1000ms;
constexpr auto program_retry_delay = 1s;

// Each connection is a file. What the administrator allows is there to be used.
void raise_file_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

// Everything of one node that runs. Built from top to bottom, and taken down from bottom to top.
class running_node {
public:
  running_node(const settings& chosen, const settings_reader& read_again, const fault_plan& faults,
               const node_program& program)
      : settings_{chosen},
        read_again_{read_again},
        faults_{faults},
        program_{program},
        log_{std::cerr, chosen.level, chosen.format},
        status_{chosen.node_name} {
    administration_.audit_by([this](const http::audit_entry& entry) { write_audit(log_, entry); });
  }

  ~running_node() {
    stop_program();
    outside_.stop();
    if (outside_thread_.joinable()) outside_thread_.join();
    if (http_ != nullptr) http_->stop();
    http_threads_.stop();
    key_reloader_.stop();
    processes_.stop();
    // After a start that has failed, the links still run, and have to end before those who listen to them.
    peers_.detach();
    amqp_.reset();
    if (broker_ != nullptr) broker_->stop();
  }
  running_node(const running_node&) = delete;
  running_node& operator=(const running_node&) = delete;

  int run() {
    for (const auto& hint : settings_.hints) log_.write(log_level::info, hint);
    raise_file_limit();
    std::signal(SIGPIPE, SIG_IGN);
    if (const auto why = prepare_data_directory(settings_.node_data_dir))
      return to_int(fail(why->code, why->text));
    if (const auto settled = membership_.settle_store(); !settled)
      return to_int(fail(exit_code_of(settled.error()), settled.error().text));
    // HTTP comes first: while the store is read, /healthz says so.
    if (const auto& folder = settings_.http_dashboard_dir)
      pages_ = std::make_unique<http::dashboard_pages>(*folder);
    else
      pages_ = std::make_unique<http::dashboard_pages>();
    http::node_parts shown{status_,    status_,    status_,   administration_, administration_,
                           &messages_, &topology_, &clients_, &mail_,          pages_.get()};
    shown.trace = &trace_;
    shown.history = &history_;
    shown.durable = &durable_;
    shown.streams = &streams_;
    shown.calls = &calls_;
    shown.cluster = &peers_;
    shown.membership = &membership_;
    shown.frame_max = static_cast<std::uint32_t>(settings_.amqp_frame_max);
    shown.is_mask_off = faults_.no_mask;
    if (const auto code = prepare_logins(); code != exit_code::ok) return to_int(code);
    shown.oauth = oauth_client_.get();
    live_door_ = std::make_unique<http::live_server>(outside_, shown, live_, pages_->version());
    shown.live = live_door_.get();
    if (const auto effective = read_again_()) status_.tell_settings(print_config(*effective));
    const http::allowed_origins origins{settings_.http_allow_origins.sites};
    const auto management = http::make_management(shown, later_, origins, &passed_);
    const auto limits = http_limits_of(settings_);
    auto http = http::server::listen(
        outside_, settings_.http_listen.host, settings_.http_listen.port, management, limits,
        http::make_body_gate(shown, later_, origins),
        [this](const std::string& text) { log_.write(log_level::warning, text); }, calls_);
    if (!http)
      return to_int(
          fail(exit_code_of_port(http.error()), http.error().text + "; choose another with --http"));
    http_ = std::move(*http);
    if (const auto code = start_https(); code != exit_code::ok) return to_int(code);
    if (const auto code = start_metrics(management); code != exit_code::ok) return to_int(code);
    wait_for_signal();
    start_.begin();
    http_threads_.start<woken_together>(
        [this](const std::string& what) { asio::post(outside_, [this, what] { on_http_exception(what); }); });
    outside_thread_ = std::thread{[this] {
      net::run_event_loop(outside_, [this](const std::string& what) { on_http_exception(what); });
    }};

    if (const auto code = start_broker(); code != exit_code::ok) return to_int(code);
    if (membership_.is_removed()) return to_int(stop());
    // The node has locked its directory by now.
    const auto on_run = [this](int descriptor) { processes_.serve_command(descriptor); };
    admin_ = open_admin_socket(outside_, {settings_.node_data_dir, *http_, management, limits, on_run}, log_);
    if (membership_.is_forgotten()) peers_.mark_forgotten();
    if (const auto code = start_program()) return to_int(*code);
    if (const auto code = start_amqp(); code != exit_code::ok) return to_int(code);
    announce();
    asio::post(outside_, [this] { watch_idle_memory(); });
    stop_request_.wait();
    return to_int(stop());
  }

  [[nodiscard]] bool starts_anew() const noexcept { return starts_anew_ && !must_exit_; }
  // Nothing: the program does not stay when the node has stopped.
  [[nodiscard]] std::optional<node_standing> stays_as() const {
    return must_exit_ ? std::nullopt : standing_;
  }

private:
  exit_code fail(exit_code code, const std::string& text) {
    report_failure(settings_, log_, text);
    return code;
  }

  exit_code prepare_logins() {
    auto auth = auth_settings_of(settings_);
    if (!auth) return fail(exit_code::bad_config, auth.error().text);
    auth_ = std::move(*auth);
    if (!settings_.http_oauth_client_id) return exit_code::ok;
    auto dashboard = oauth_client_settings_of(settings_);
    if (!dashboard) return fail(exit_code::bad_config, dashboard.error().text);
    auto made = make_oauth_client(std::move(*dashboard));
    if (!made) return fail(exit_code::bad_config, made.error().text);
    oauth_client_ = std::move(*made);
    return exit_code::ok;
  }

  // A file that is not what it should be is a wrong setting, and no trouble with a port.
  exit_code start_https() {
    const auto wanted = tls_settings_of(settings_);
    if (wanted != amqp091::tls_settings{}) {
      auto loaded = amqp091::tls_context::load(wanted);
      if (!loaded) return fail(exit_code::bad_config, loaded.error().text);
      http_->use_tls(std::move(*loaded));
    }
    const auto& at = settings_.http_tls_listen;
    if (!at) return exit_code::ok;
    if (wanted == amqp091::tls_settings{}) {
      return fail(exit_code::bad_config,
                  "an HTTPS port is set without a certificate: set tls.certificate and tls.key, or remove "
                  "http.tls_listen");
    }
    if (const auto listening = http_->listen_for_tls(at->host, at->port); !listening) {
      return fail(exit_code_of_port(listening.error()),
                  listening.error().text + "; choose another with --https");
    }
    return exit_code::ok;
  }

  // Several nodes on one machine cannot all have the usual port. What is there is at http.listen, too.
  exit_code start_metrics(const http::deferring_handler& management) {
    using enum metrics_address::where;
    const auto& wanted = settings_.http_metrics_listen;
    if (wanted.kind == nowhere) return exit_code::ok;
    constexpr std::uint16_t usual_port = 15692;
    const auto at =
        wanted.kind == elsewhere ? wanted.at : listen_address{settings_.http_listen.host, usual_port};
    // The series of each queue need a login, so this port has the rule for TLS of the address that it follows.
    http::server_limits limits;
    limits.allows_unencrypted_logins = wanted.kind == elsewhere || settings_.is_http_listen_explicit;
    limits.proxy_trusted = settings_.amqp_proxy_trusted.networks;
    auto listening = http::server::listen(outside_, at.host, at.port, http::metrics_of(management), limits,
                                          nullptr, nullptr, {.is_catching_up = calls_.is_catching_up});
    if (listening) {
      metrics_ = std::move(*listening);
    } else if (wanted.kind == elsewhere) {
      return fail(exit_code_of_port(listening.error()),
                  listening.error().text + "; choose another with --metrics");
    } else {
      log_.write(log_level::info,
                 "port " + std::to_string(usual_port) + " is in use: metrics are served only at http.listen");
    }
    return exit_code::ok;
  }

  exit_code start_broker() {
    auto wanted = broker_settings_of(settings_, log_);
    wanted.faults = faults_;
    wanted.auth = auth_;
    auto otlp = otlp_settings_of(settings_);
    if (!otlp) return fail(exit_code::bad_config, otlp.error().text);
    wanted.otlp = std::move(*otlp);
    wanted.on_progress = [this](const recovery_progress& now) {
      status_.reading(now);
      start_.on_progress(now.read, now.total);
    };
    if (const auto prepared = membership_.prepare(wanted); !prepared)
      return fail(exit_code::bad_config, prepared.error().text);
    if (auto* const part = membership_.part()) part->on_waiting = [this] { on_waiting_for_cluster(); };
    const auto first = first_definitions::prepare(settings_, membership_.has_changed_store());
    if (!first) return fail(exit_code::cannot_create, first.error().text);
    bool is_first_user_known = true;
    wanted.find_first_user = [&] {
      auto found = first_user_of(settings_);
      is_first_user_known = found.has_value();
      if (found && found->name == "guest" && first->may_bring_users()) found->name.clear();
      if (found && membership_.has_changed_store()) found->name.clear();
      // A node that joins a cluster gets that one's users.
      const bool joins =
          membership_.part() != nullptr && membership_.part()->group().members()->self != node_number{};
      if (found && !found->name.empty() && !joins)
        log_.write(log_level::info, "new node: creating the first user", {{"user", found->name}});
      return found;
    };
    const auto began = std::chrono::steady_clock::now();
    damage_guard_.emplace(settings_.program_name.c_str(), settings_.node_data_dir);
    auto started = broker::start(std::move(wanted));
    if (!started || (*started)->unread_queue_count() == 0) damage_guard_.reset();
    if (!started) {
      starts_anew_ = membership_.gives_up_joining(started.error().text);
      return fail(is_first_user_known ? exit_code_of(started.error()) : exit_code::bad_config,
                  started.error().text);
    }
    broker_ = std::move(*started);
    const auto took =
        std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() - began);
    log_.write(log_level::info, "the store is open",
               {{"directory", settings_.node_data_dir.string()},
                {"messages", std::to_string(broker_->message_count_at_start())},
                {"milliseconds", std::to_string(took.count())}});
    if (const auto unread = broker_->unread_queue_count(); unread != 0) {
      log_.write(log_level::info,
                 "loading queues in the background; queues that clients use are loaded first",
                 {{"queues", std::to_string(unread)}});
    }
    if (auto* const part = membership_.part()) peers_.attach(*broker_, *part);
    membership_.serve(*broker_);
    await_current_metadata();
    if (membership_.is_removed()) return exit_code::ok;
    node_administration loading;
    loading.attach(*broker_);
    if (const auto taken = first->load(loading, log_, membership_.part() != nullptr); !taken)
      return fail(exit_code::bad_config, taken.error().text);
    return exit_code::ok;
  }

  // A member that was stopped during its first start cannot tell from its own store whether the import is due.
  void await_current_metadata() const {
    const auto* const part = membership_.part();
    if (part == nullptr || !first_definitions::are_pending(*broker_->access())) return;
    while (part->schema_index() == 0 && !membership_.is_removed()) std::this_thread::sleep_for(20ms);
  }

  void on_waiting_for_cluster() {
    log_.write(log_level::info, "the node waits for its cluster");
    status_.tell_stage(node_status::stage::waiting_for_cluster);
    start_.on_waiting_for_cluster();
  }

  // Returns nullopt if the start goes on.
  std::optional<exit_code> start_program() {
    // A program begins on a standby when that is promoted, and on a forgotten node when that is reset.
    if (membership_.is_standby() || membership_.is_forgotten()) return std::nullopt;
    has_started_program_ = true;
    const node_handles handles{*broker_, membership_.shared_part(),
                               [this] { asio::post(outside_, [this] { on_exit_request(); }); }};
    std::string last_reason;
    do {
      const bool was_degraded = is_cluster_degraded();
      const auto started = program_.start(handles);
      if (started) return std::nullopt;
      const auto& why = started.error();
      // A declaration or a consumer that needs a missing node fails with `refused`.
      const bool may_pass = why.code == errc::overloaded || why.code == errc::unreachable || was_degraded ||
                            is_cluster_degraded();
      if (!handles.part || !may_pass) return fail(exit_code_of(why), why.text);
      if (last_reason.empty()) on_waiting_for_cluster();
      if (std::exchange(last_reason, why.text) != why.text)
        log_.write(log_level::warning, "the service cannot start yet, and is retried: " + why.text);
    } while (stop_request_.wait_for(program_retry_delay) == std::future_status::timeout);
    return stop();
  }

  [[nodiscard]] bool is_cluster_degraded() const {
    if (membership_.part() == nullptr) return false;
    const auto& context = broker_->context();
    const auto all = membership_.part()->group().members();
    const auto is_down = [&](const auto& one) {
      return one.number != all->self && !one.is_standby && !context.others->is_up(one.number);
    };
    return lease_of(context.schema) != lease_state::held || std::ranges::any_of(all->members, is_down);
  }

  void stop_program() {
    if (std::exchange(has_started_program_, false)) program_.stop();
  }

  // A request from the program's `stop` must not turn a restart into an exit.
  void on_exit_request() {
    if (is_stopping_) return;
    must_exit_ = true;
    ask_to_stop("its program");
  }

  exit_code start_amqp() {
    auto wanted = amqp_settings_of(settings_);
    if (membership_.is_standby())
      wanted.closed_because =
          "this node is a standby: connect to the main site, or see 'posthorn cluster promote'";
    if (membership_.is_forgotten()) wanted.closed_because = forgotten_reason;
    wanted.on_http = [this](asio::ip::tcp::socket from, const std::string& first,
                            const asio::ip::address& client, bool needs_tls) {
      http_->serve(std::move(from), first, client, needs_tls ? "amqp.listen" : "");
    };
    wanted.on_https = [this](net::transport from, const std::string& first, const asio::ip::address& client) {
      http_->serve(std::move(from), first, client);
    };
    wanted.on_token_http = [this, origins = http::allowed_origins{wanted.protocols.back().allow_origins}](
                               net::transport from, const std::string& first,
                               const asio::ip::address& client) {
      http_->serve_holder(std::move(from), first, client, origins);
    };
    if (wanted.tls != amqp091::tls_settings{}) {
      if (const auto loaded = amqp091::tls_context::load(wanted.tls); !loaded) {
        return fail(exit_code::bad_config, loaded.error().text);
      }
    }
    if (wanted.tls_port && wanted.tls == amqp091::tls_settings{}) {
      return fail(exit_code::bad_config,
                  "an AMQPS port is set without a certificate: set tls.certificate and tls.key, or remove "
                  "amqp.tls_listen");
    }
    auto listening = amqp091::server::listen(*broker_, wanted);
    if (!listening) return fail(exit_code_of_port(listening.error()), listening.error().text);
    amqp_ = std::move(*listening);
    processes_.open(*broker_, wanted.closed_because.empty() ? worker_url_of(settings_, *amqp_)
                                                            : refused(wanted.closed_because));
    processes_.configure(settings_.workers_processes);
    return exit_code::ok;
  }

  // Gives the HTTP ports the certificate of the AMQP port.
  void share_certificate() {
    http_->use_tls(amqp_->tls());
    if (metrics_ != nullptr) metrics_->use_tls(amqp_->tls());
  }

  void announce() {
    const open_doors doors{*amqp_, *http_, metrics_.get(), membership_.address()};
    status_.tell_listeners(listeners_of(settings_, doors));
    administration_.attach(*broker_);
    messages_.attach(*broker_);
    topology_.attach(*broker_);
    clients_.attach(amqp_.get(), &peers_);
    mail_.attach(*broker_);
    trace_.attach(*broker_);
    history_.attach(*broker_);
    durable_.attach(*broker_);
    live_.attach(*broker_);
    peers_.open({&status_, amqp_.get(), passed_});
    share_certificate();                             // The files may have changed during the start.
    status_.attach(*broker_, amqp_.get(), &peers_);  // /healthz says "ok" from here on
    is_starting_ = false;
    // Scripts may expect the output of the program first.
    if (has_started_program_) program_.ready(amqp_->port(), http_->endpoints().at(0).port());
    announce_ready(settings_, doors, log_);
    start_.end();
  }

  // After a burst of messages, the allocator keeps free memory between blocks that are still in use. A node that carried no
  // message and wrote nothing since the last look gives it back; a busy one would only ask for it again.
  void watch_idle_memory() {
    idle_.expires_after(idle_interval);
    idle_.async_wait([this](boost::system::error_code aborted) {
      if (aborted || !is_watching_) return;
      if (broker_->unread_queue_count() == 0) damage_guard_.reset();
      const auto totals = broker_->totals();
      const auto moved = totals.published + totals.delivered + totals.acknowledged + totals.commits;
      if (moved == std::exchange(moved_, moved)) release_free_memory(idle_memory_max);
      watch_idle_memory();
    });
  }

  void on_http_exception(const std::string& what) {
    const std::string which = "an HTTP connection";
    if (is_starting_ || !is_watching_)
      return log_.write(log_level::error, connection_failure_line(which, what));
    report_connection_failure(broker_->context(), which, what);
  }

  void wait_for_signal() {
    signals_.async_wait([this](boost::system::error_code aborted, int signal) {
      if (aborted) return;
      wait_for_signal();
      if (signal == SIGHUP)
        reload();
      else
        on_stop_signal(signal);
    });
  }

  void on_stop_signal(int signal) {
    const std::string name = signal == SIGINT ? "SIGINT" : "SIGTERM";
    if (is_signalled_.exchange(true)) {
      log_.write(log_level::warning, name + " again: exiting immediately");
      std::_Exit(128 + signal);
    }
    must_exit_ = true;
    log_.write(log_level::info, name + ": the node stops");
    // Nobody was promised anything yet, and the store is sound at every moment.
    if (is_starting_) std::_Exit(to_int(exit_code::ok));
    ask_to_stop(name);
  }

  void on_change_of_cluster() {
    if (membership_.stops_app()) {
      status_.tell_stage(node_status::stage::stopping_app);
      return ask_to_stop("stop_app");
    }
    status_.tell_stage(node_status::stage::changing_cluster);
    ask_to_stop("a change of its cluster");
  }

  void ask_to_stop(const std::string& cause) {
    if (std::exchange(is_stopping_, true)) return;
    stop_cause_ = cause;
    deadline_.expires_after(stop_time + processes_.stop_timeout());
    deadline_.async_wait([this](boost::system::error_code aborted) {
      if (aborted) return;
      log_.write(log_level::error,
                 "the node did not stop in time and is exiting; confirmed messages are safe");
      std::_Exit(to_int(exit_code::internal));
    });
    stop_asked_.set_value();
  }

  void keep_settings_event(std::string_view key, const std::string& what) {
    if (!is_starting_ && !is_stopping_) keep_event(broker_->context(), "settings", key, what);
  }

  void reload() {
    const auto read = read_again_();
    if (!read) {
      log_.write(log_level::error, "SIGHUP: nothing was changed: " + read.error().text);
      keep_settings_event("node", "reloading the settings failed: see the log");
      return;
    }
    bool has_change = reload_processes(read->values);
    for (const auto* row : changed_settings(settings_, read->values)) {
      has_change = true;
      keep_settings_event(row->name(), row->live ? "changed" : "changed, and needs a restart");
      if (row->live) continue;
      log_.write(log_level::warning, "SIGHUP: a changed setting needs a restart", {{"key", row->name()}});
    }
    for (const auto& name : changed_added_settings(settings_, read->values)) {
      has_change = true;
      keep_settings_event(name, "changed, and needs a restart");
      log_.write(log_level::warning, "SIGHUP: a changed setting needs a restart", {{"key", name}});
    }
    if (read->values.level != settings_.level) {
      settings_.level = read->values.level;
      log_.set_level(settings_.level);
      log_.write(log_level::info, "SIGHUP: log level changed",
                 {{"now", std::string{to_string(settings_.level)}}});
    }
    if (!has_change) log_.write(log_level::info, "SIGHUP: no settings changed");
    reload_certificates(read->values);
    if (is_starting_ || is_stopping_) return;
    membership_.reload_certificates();
    settings_.store_key_file = read->values.store_key_file;
    settings_.store_key_command = read->values.store_key_command;
    key_reloader_.reload(*broker_, key_sources_of(settings_));
  }

  // Returns true if the settings of the processes have changed.
  bool reload_processes(const settings& now) {
    const bool has_change = now.workers_processes != settings_.workers_processes;
    if (is_starting_) {
      if (has_change)
        log_.write(log_level::warning, "SIGHUP: workers.process cannot change during the start");
      return has_change;
    }
    if (has_change) keep_settings_event("workers.process", "changed");
    settings_.workers_processes = now.workers_processes;
    processes_.configure(now.workers_processes);
    return has_change;
  }

  // The files may be others behind the same names.
  void reload_certificates(const settings& now) {
    if (is_starting_) return;  // which reads them
    const auto wanted = tls_settings_of(now);
    if (wanted == amqp091::tls_settings{}) {
      if (amqp_->certificate()) {
        log_.write(log_level::warning,
                   "SIGHUP: keeping the current certificate: disabling TLS needs a restart");
      }
      return;
    }
    if (const auto loaded = amqp_->reload_tls(wanted); !loaded) {
      log_.write(log_level::error, "SIGHUP: keeping the current certificate: " + loaded.error().text);
      return;
    }
    keep_settings_event("tls.certificate", "reloaded: " + amqp_->certificate()->first);
    share_certificate();
    settings_.tls_certificate = now.tls_certificate;
    settings_.tls_key = now.tls_key;
    settings_.tls_ca = now.tls_ca;
    settings_.tls_verify = now.tls_verify;
    settings_.tls_login_from = now.tls_login_from;
    log_.write(log_level::info, "SIGHUP: certificate reloaded; new connections use it",
               {{"certificate", amqp_->certificate()->first}});
  }

  exit_code stop() {
    tell_service(log_, must_exit_ ? "STOPPING=1\nSTATUS=stopping" : "RELOADING=1\nSTATUS=restarting");
    drain_processes();
    stop_program();
    close_http();
    key_reloader_.stop();
    const auto has_changed = membership_.record_change();
    if (has_changed) standing_ = membership_.standing_if_stopped();
    if (amqp_ != nullptr) amqp_->stop(client_timeout);
    broker_->stop("by " + stop_cause_);
    log_.write(log_level::info, "the node has stopped");
    if (!has_changed) return fail(exit_code_of(has_changed.error()), has_changed.error().text);
    starts_anew_ = *has_changed;
    return exit_code::ok;
  }

  // The listeners are still open, so the workers can deliver their last results.
  void drain_processes() {
    if (processes_.stop_timeout() != 0ms) {
      const std::chrono::microseconds needed = processes_.stop_timeout() + 2 * stop_time;
      tell_service(log_, "EXTEND_TIMEOUT_USEC=" + std::to_string(needed.count()));
    }
    processes_.stop();
  }

  // After this no handler looks at the broker any more.
  void close_http() {
    peers_.detach();
    clients_.detach();
    durable_.detach();
    messages_.stop();
    live_door_->stop();
    if (admin_ != nullptr) admin_->stop();
    // The request that has caused the stop gets its response before its connection is closed.
    await_on_management_thread([this] { http_->stop(); });
    if (oauth_client_ != nullptr) oauth_client_->stop();
    if (metrics_ != nullptr) metrics_->stop();
    await_on_management_thread([this] {
      is_watching_ = false;
      idle_.cancel();
    });
    http_threads_.stop();
  }

  void await_on_management_thread(const std::function<void()>& work) {
    std::promise<void> is_done;
    asio::post(outside_, [&work, &is_done] {
      work();
      is_done.set_value();
    });
    is_done.get_future().wait();
  }

  settings settings_;  // from the start of `outside_thread_` on, its level is that thread's
  const settings_reader& read_again_;
  const fault_plan faults_;
  const node_program& program_;
  bool has_started_program_ = false;
  node_log log_;
  // These serve the HTTP connections and the calls of actors. They outlive all that may hold a connection.
  net::io_threads http_threads_{static_cast<unsigned>(settings_.threads_io)};
  worker_processes processes_{log_};
  node_status status_;
  node_administration administration_;
  node_messages messages_;
  node_topology topology_;
  node_clients clients_;
  node_publish_get mail_;
  node_trace trace_;
  node_history history_;
  node_durable durable_;
  node_streams streams_;
  node_live live_;
  const http::call_routing calls_{http::is_actor_call, &http_threads_, durable_.call_stats(),
                                  [this] { return status_.is_catching_up(); }};
  std::unique_ptr<http::dashboard_pages> pages_;

  // Management requests and signals: one thread, so that their handlers never meet.
  asio::io_context outside_{1};
  asio::signal_set signals_{outside_, SIGTERM, SIGINT, SIGHUP};
  asio::steady_timer deadline_{outside_}, idle_{outside_};
  bool is_watching_ = true;   // that thread's; what it is to do for the broker is done only as long
  std::uint64_t moved_ = 0;   // messages, when idle_ last fired
  bool is_stopping_ = false;  // that thread's
  // The guard stands until all queues are read. After the start it belongs to that thread.
  std::optional<damage_guard> damage_guard_;
  std::string stop_cause_ = "its program";  // is set before the stop is asked for
  std::atomic<bool> is_starting_ = true;
  std::atomic<bool> is_signalled_ = false;
  std::atomic<bool> must_exit_ = false;  // A signal or the program has asked for it.
  bool starts_anew_ = false;
  std::optional<node_standing> standing_;
  start_watch start_{outside_, log_};
  const http::run_later later_ = [this](std::function<void()> work) {
    asio::post(outside_, [this, kept = std::move(work)] {
      if (is_watching_) kept();
    });
  };
  node_membership membership_{settings_, log_, later_, [this] { on_change_of_cluster(); }};
  std::promise<void> stop_asked_;
  std::future<void> stop_request_ = stop_asked_.get_future();
  std::unique_ptr<http::live_server> live_door_;
  std::unique_ptr<http::server> http_, metrics_;
  std::unique_ptr<admin_socket> admin_;
  std::unique_ptr<broker> broker_;
  std::unique_ptr<amqp091::server> amqp_;
  http::passed_handler passed_;  // answers the calls that other nodes pass on
  node_cluster peers_;
  key_reloader key_reloader_{log_};
  std::shared_ptr<const auth_settings> auth_;
  std::unique_ptr<http::oauth_client> oauth_client_;
  std::thread outside_thread_;
};

}  // namespace

std::optional<int> run_node(const settings& chosen, const settings_reader& read_again,
                            const fault_plan& faults, const node_program& program) {
  std::optional<node_standing> standing;
  {
    running_node node{chosen, read_again, faults, program};
    const int code = node.run();
    if (node.starts_anew()) return std::nullopt;
    standing = node.stays_as();
    if (!standing) return code;
  }
  return stay_stopped(chosen, read_again, std::move(*standing));
}

}  // namespace posthorn
