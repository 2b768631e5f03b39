#include "gateway/core/server.hpp"

#include "actors/run_here.hpp"
#include "base/exception_text.hpp"
#include "base/processors.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "gateway/core/connection.hpp"
#include "gateway/core/link_actor.hpp"
#include "gateway/core/protocol_detector.hpp"

#include <boost/asio.hpp>
#include <caf/actor_companion.hpp>

#include <algorithm>
#include <atomic>
#include <future>
#include <thread>

namespace posthorn::gateway {

namespace {

using boost::asio::ip::tcp;

// A node alone gives its own name, and a cluster that of its oldest member.
std::string name_of_cluster(const broker& node) {
  const auto& context = node.context();
  for (node_number older{}; context.others != nullptr && older < context.number; ++older.value) {
    if (auto name = context.others->name_of(older); !name.empty()) return name;
  }
  return node.node_name();
}

// Accepting fails when the process has no descriptors left; trying again at once would keep a core busy.
constexpr auto accept_retry_delay = std::chrono::milliseconds{100};
constexpr std::uint16_t standard_shared_port = 5672;
constexpr int certificate_days_few = 14;

// An I/O thread. Whom a connection wakes it runs itself, behind each event, unless it had no rest for many events.
void serve(boost::asio::io_context& io, node_context& node) {
  // Finding out whether it is idle costs a system call, three for each message under light load. So it asks only
  // from the tenth event after a rest on.
  constexpr int unchecked = 10, many = unchecked + 16;
  for (int without_rest = 0; !io.stopped(); ++without_rest) {
    const run_here woken{node.system, without_rest < many};
    try {
      if (without_rest >= unchecked) {
        if (io.poll_one() != 0) continue;
        without_rest = 0;
      }
      if (io.run_one() == 0) return;
    } catch (...) {
      // Connections catch their own exceptions. This one came from a handler that owned a socket outside of a connection.
      report_connection_failure(node, "an AMQP connection", current_exception_text());
    }
  }
}

// A port that is in use may be free later; one that is not allowed stays so.
error listen_error(const std::string& what, const listener_role& role, bool is_forbidden) {
  auto flag = "--" + role.section();
  if (role.tls_only) flag += flag.ends_with('s') ? "-tls" : "s";
  std::ranges::replace(flag, '_', '-');
  const auto how = role.endpoint_index ? "in " + role.section() + ".endpoint" : "with " + flag + " HOST:PORT";
  return {is_forbidden ? errc::refused : errc::unreachable,
          what + (is_forbidden ? "; " : "; stop what uses the port, or ") + "choose another one " + how};
}

}  // namespace

struct server::impl {
  impl(broker& node, server_settings settings) : context{node, std::move(settings), name_of_cluster(node)} {
    auto& size_max = context.settings.message_size_max;
    size_max = std::min<std::uint64_t>(size_max, envelope::body_size_max);
    for (const auto& entry : context.settings.protocols)
      context.protocols.emplace_back(node.context(), entry);
    expects(!context.protocols.empty(), "a server has a protocol");
  }

  server_context context;

  struct worker {
    io_worker shared;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> guard{shared.io.get_executor()};
    std::thread thread;
    std::atomic<bool> is_access_stale{false};  // a pass over the connections is posted and has not begun
    // Only the thread touches these.
    std::unordered_map<protocol_detector*, std::shared_ptr<protocol_detector>> detectors;
    std::unordered_map<connection*, std::shared_ptr<connection>> connections;
    bool is_closed = false;  // nobody becomes a connection any more
  };
  std::vector<std::unique_ptr<worker>> workers;
  std::vector<io_worker*> shared_workers;
  std::size_t next_worker = 0;
  std::atomic<std::uint64_t> in_process_count{0};

  // The listening sockets stay when the listener's actor is killed: clients that come meanwhile wait in their backlog.
  boost::asio::io_context acceptor_io{1};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> acceptor_guard{
      acceptor_io.get_executor()};
  struct listening_socket {
    tcp::acceptor acceptor;
    listener_role role;
    // Each socket has its own timer: with a shared one, a socket would end another's wait, which would never accept again.
    boost::asio::steady_timer retry;
    bool is_failing = false;  // which is in the log
  };
  std::vector<listening_socket> acceptors;
  std::thread acceptor_thread;
  caf::actor listener;  // the acceptor thread's
  std::uint16_t port = 0, tls_port = 0;
  std::vector<listener_report> listeners;
  std::size_t started_count = 0;  // of the protocols

  std::shared_ptr<supervisor> amqp_tree;

  boost::system::error_code open(const tcp::endpoint& at, bool dual_stack, listener_role role) {
    boost::system::error_code failed;
    tcp::acceptor acceptor{acceptor_io};
    acceptor.open(at.protocol(), failed);
    if (failed) return failed;
    acceptor.set_option(tcp::acceptor::reuse_address{true}, failed);
    const bool mapped = at.address().is_v6() && at.address().to_v6().is_v4_mapped();
    if (at.protocol() == tcp::v6()) {
      acceptor.set_option(boost::asio::ip::v6_only{!dual_stack && !mapped}, failed);
    }
    if (failed) return failed;
    acceptor.bind(at, failed);
    if (failed) return failed;
    acceptor.listen(4096, failed);
    if (failed) return failed;
    if (role.only != nullptr && !role.tls_only && !http::is_loopback(at.address()))
      (role.is_websocket ? role.only->is_web_public : role.only->is_public) = true;
    acceptors.push_back({std::move(acceptor), role, boost::asio::steady_timer{acceptor_io}});
    return {};
  }

  boost::system::error_code open(const std::string& host, std::uint16_t wanted, listener_role role) {
    boost::system::error_code failed;
    if (host == "*") {
      failed = open({tcp::v6(), wanted}, true, role);
      // A machine without IPv6.
      if (failed == boost::asio::error::address_family_not_supported)
        failed = open({tcp::v4(), wanted}, false, role);
      return failed;
    }
    tcp::resolver resolver{acceptor_io};
    const auto found = resolver.resolve(host, std::to_string(wanted), tcp::resolver::passive, failed);
    if (failed) return failed;
    for (const auto& entry : found) {
      failed = open(entry.endpoint(), false, role);
      if (failed) break;
    }
    return failed;
  }

  result<void> open_listener(served_protocol& served, const listen_address& at, listener_role role) {
    const bool is_automatic = at.mode == listen_mode::automatic;
    if (at.mode == listen_mode::none || (is_automatic && port != standard_shared_port)) return {};
    const auto title = (role.is_websocket ? "Web " : "") + served.traits.title;
    if (role.tls_only && !context.tls.load()) {
      return refused("a TLS port for " + title +
                     " is configured, but no certificate: set tls.certificate and tls.key to their "
                     "files, or leave out " +
                     role.section() + ".tls_listen");
    }
    const std::string host = is_automatic ? "127.0.0.1" : at.host;
    if (const auto failed = open(host, at.port, role)) {
      const auto what = "cannot listen for " + title + " on " + host + ":" + std::to_string(at.port) + ": " +
                        failed.message();
      if (!is_automatic) return listen_error(what, role, failed == boost::asio::error::access_denied);
      context.node.context().log(node_context::severity::info,
                                 what + "; port " + std::to_string(port) + " still serves it");
      return {};
    }
    const auto opened = acceptors.back().acceptor.local_endpoint().port();
    // Some clients resolve localhost only to ::1, which not every machine has.
    if (is_automatic) (void)open({boost::asio::ip::address_v6::loopback(), opened}, false, role);
    if (role.only == nullptr) (role.tls_only ? tls_port : port) = opened;
    if (!role.is_websocket) (role.tls_only ? served.tls_port : served.port) = opened;
    listeners.push_back({served.traits.name, role.is_websocket, role.tls_only, host, opened});
    return {};
  }

  result<void> open_endpoints(served_protocol& served, listen_mode mode) {
    std::uint16_t index = 0;
    for (const auto& at : served.entry.endpoints) {
      const listener_role role{.only = &served, .endpoint_index = index++};
      if (at.mode != mode) continue;
      if (auto opened = open_listener(served, at, role); !opened) return opened;
    }
    return {};
  }

  result<void> open_listeners(listen_mode mode) {
    for (auto& served : context.protocols) {
      auto* const only = &served == &context.protocols.front() ? nullptr : &served;
      const auto& entry = served.entry;
      for (const auto* at : {&entry.listen, &entry.tls_listen, &entry.web_listen, &entry.web_tls_listen}) {
        if (at->mode != mode) continue;
        const listener_role role{.only = only,
                                 .is_websocket = at == &entry.web_listen || at == &entry.web_tls_listen,
                                 .tls_only = at == &entry.tls_listen || at == &entry.web_tls_listen};
        if (auto opened = open_listener(served, *at, role); !opened) return opened;
      }
      if (auto opened = open_endpoints(served, mode); !opened) return opened;
    }
    return {};
  }

  result<void> start_protocols() {
    const auto wanted = context.settings.threads;
    const unsigned threads = wanted != 0 ? wanted : std::max(1U, processors_at_hand() / 2);
    for (unsigned i = 0; i < threads; ++i) {
      shared_workers.push_back(&workers.emplace_back(std::make_unique<worker>())->shared);
      shared_workers.back()->index = i;
    }
    for (const auto& served : context.protocols) {
      if (auto started = served.entry.gateway->start(context, shared_workers); !started) {
        stop_protocols();
        return started;
      }
      ++started_count;
    }
    return {};
  }

  void stop_protocols() {
    while (started_count != 0) context.protocols[--started_count].entry.gateway->stop();
    for (auto& w : workers) w->shared.mailbox->close();
    workers.clear();
  }

  // Closes the clients that the supervisor does not know, and waits until they were told.
  void close_unsupervised(std::chrono::steady_clock::time_point deadline) {
    std::vector<std::future<void>> told;
    for (auto& w : workers) {
      told.push_back(boost::asio::post(w->shared.io, std::packaged_task<void()>{[own = w.get()] {
                                         own->is_closed = true;
                                         for (auto& [key, a] : own->detectors) a->abandon();
                                         for (auto& [key, c] : own->connections) c->shut_down();
                                       }}));
    }
    for (const auto& one : told) one.wait_until(deadline);
  }

  static std::string port_of(const listening_socket& from) {
    boost::system::error_code ignored;
    return std::to_string(from.acceptor.local_endpoint(ignored).port());
  }

  void accept(listening_socket& from) {
    auto& w = *workers[next_worker++ % workers.size()];
    from.acceptor.async_accept(
        w.shared.io, [this, &from, &w](const boost::system::error_code& failed, tcp::socket socket) {
          if (failed == boost::asio::error::operation_aborted || !listener) return;
          if (failed) {
            if (!std::exchange(from.is_failing, true)) {
              context.node.context().log(
                  node_context::severity::warning,
                  "cannot accept connections on port " + port_of(from) + ", retrying: " + failed.message());
            }
            from.retry.expires_after(accept_retry_delay);
            from.retry.async_wait([this, &from](const auto& cancelled) {
              if (!cancelled && listener) accept(from);
            });
            return;
          }
          if (std::exchange(from.is_failing, false)) {
            context.node.context().log(node_context::severity::info,
                                       "connections are accepted again on port " + port_of(from));
          }
          const auto limit = context.settings.connection_max;
          if (limit != 0 && context.connections.load(std::memory_order_relaxed) >= limit) {
            context.node.context().log(
                node_context::severity::warning,
                "a connection was refused: amqp.connection_max (" + std::to_string(limit) + ") is reached");
            boost::system::error_code ignored;
            socket.close(ignored);
          } else {
            boost::asio::post(w.shared.io, [this, &w, s = std::move(socket), role = from.role]() mutable {
              auto made = std::make_shared<protocol_detector>(context, w.shared, std::move(s), role,
                                                              [this, &w](protocol_detector& a, auto becomes) {
                                                                on_recognised(w, a, std::move(becomes));
                                                              });
              w.detectors.emplace(made.get(), made);
              made->start();
            });
          }
          accept(from);
        });
  }

  void on_recognised(worker& w, protocol_detector& a, std::optional<accepted_client> becomes) {
    // Its own functions are still on the stack, so it is destroyed later.
    boost::asio::post(w.shared.io, [&w, key = &a] { w.detectors.erase(key); });
    if (becomes) start_connection(w, *becomes);
  }

  bool serve_in_process(int socket, std::optional<link_login> link, std::string_view name) {
    const auto number = ++in_process_count;
    auto& w = *workers[number % workers.size()];
    tcp::socket owned{w.shared.io, tcp::v4(), socket};
    const auto served =
        std::find_if(context.protocols.begin(), context.protocols.end(),
                     [name](const served_protocol& one) { return name.empty() || one.traits.name == name; });
    if (served == context.protocols.end()) return false;
    accepted_client client{.line = net::transport{std::move(owned)},
                           .from = {"link-" + std::to_string(context.node.context().number.value) + '-' +
                                        std::to_string(number) + ":0",
                                    true},
                           .speaks = &*served,
                           .first = {},
                           .deadline = std::chrono::steady_clock::now() + context.settings.handshake_timeout,
                           .link = std::move(link)};
    boost::asio::post(w.shared.io,
                      [this, &w, client = std::move(client)]() mutable { start_connection(w, client); });
    return true;
  }

  void start_connection(worker& w, accepted_client& client) {
    if (w.is_closed) return;
    // With make_shared, it would have 1,032 bytes, which jemalloc rounds up to 1,280.
    const std::shared_ptr<connection> made{
        new connection{context, w.shared, client, [&w](connection& c) { on_gone(w, c); }}};
    w.connections.emplace(made.get(), made);
    made->start(client);
  }

  // The listener accepts connections as long as its actor lives. Called in the actor of its supervisor.
  caf::actor start_listener() {
    const auto made = context.node.system().spawn<caf::actor_companion>();
    auto* companion = caf::actor_cast<caf::actor_companion*>(made);
    companion->on_enqueue(
        [this, companion, kept = caf::actor_cast<caf::actor_addr>(made)](caf::mailbox_element_ptr element) {
          boost::asio::post(acceptor_io, [this, companion, kept, e = std::move(element)] {
            // The supervisor drops its handle as soon as the actor exits, which happens inside `activate`.
            if (const auto alive = caf::actor_cast<caf::actor>(kept)) {
              companion->activate(context.node.system().dummy_execution_unit(), *e);
            }
          });
        });
    companion->on_exit([this] {
      listener = nullptr;
      boost::system::error_code ignored;
      for (auto& from : acceptors) {
        from.retry.cancel();
        from.acceptor.cancel(ignored);
      }
    });
    boost::asio::post(acceptor_io, [this, made] {
      listener = made;
      for (auto& from : acceptors) accept(from);
    });
    return made;
  }

  static void on_gone(worker& w, connection& c) {
    // Its own functions are still on the stack, so it is destroyed later.
    boost::asio::post(w.shared.io, [&w, key = &c] { w.connections.erase(key); });
  }

  void join_tree() {
    auto& system = context.node.system();
    const auto& on_event = context.node.context().on_supervision_event;
    context.connections_supervisor =
        supervisor::make(system, {.how = strategy::dynamic}, {}, on_event).value();
    child_definition all;
    all.spec.name = "connections";
    all.as_supervisor = context.connections_supervisor;
    child_definition own;
    own.spec.name = "listener";
    own.kind = "listener";
    own.start = [this] { return start_listener(); };
    child_definition amqp;
    amqp.spec.name = "amqp";
    amqp.spec.restart = restart_kind::transient;
    amqp.as_supervisor = supervisor::make(system, {.intensity = node_context::restart_limit},
                                          {std::move(all), std::move(own)}, on_event)
                             .value();
    amqp_tree = amqp.as_supervisor;
    context.node.tree().add(std::move(amqp));
  }

  // A certificate may have faults and still be usable; the log names them.
  result<void> load_tls(const net::tls_settings& settings) {
    auto loaded = net::tls_context::load(settings);
    if (!loaded) return loaded.error();
    const auto days = (*loaded)->days_left();
    if (days < certificate_days_few) {
      context.node.context().log(node_context::severity::warning,
                                 "the certificate " + settings.certificate + " (" + (*loaded)->description() +
                                     ") " +
                                     (days < 0 ? "has expired: clients will reject it"
                                               : "expires soon: replace it, then send SIGHUP"));
    }
    if (!(*loaded)->gap().empty()) {
      context.node.context().log(node_context::severity::warning,
                                 "of the certificates in " + settings.certificate + ' ' + (*loaded)->gap());
    }
    context.node.context().certificate_ends_at = (*loaded)->ends_at();
    context.tls.store(std::move(*loaded));
    return {};
  }

  // An import makes many changes in a row, which share one pass over the connections.
  void on_access_changed() {
    if (context.link_kind.exists()) context.link_kind.add_soon();
    for (auto& w : workers) {
      if (w->is_access_stale.exchange(true)) continue;
      boost::asio::post(w->shared.io, [worker = w.get()] {
        worker->is_access_stale = false;
        for (auto& [key, c] : worker->connections)
          c->run([&session = c->session()] { session.follow_permissions(); });
      });
    }
  }

  template <class Visit>
  void each_connection(Visit visit) {
    for (auto& w : workers) {
      boost::asio::post(w->shared.io, [worker = w.get(), visit] {
        for (auto& [key, c] : worker->connections) visit(*c);
      });
    }
  }
};

result<void> server::start() {
  auto& node = impl_->context.node;
  if (const auto& wanted = impl_->context.settings.tls; wanted != net::tls_settings{}) {
    if (auto loaded = impl_->load_tls(wanted); !loaded) return loaded;
  }
  // An automatic listener must not take a port that is configured for another.
  for (const auto mode : {listen_mode::fixed, listen_mode::automatic}) {
    if (auto opened = impl_->open_listeners(mode); !opened) return opened;
  }
  // A further server of the node shares the first one's addresses for direct replies.
  const auto shared_replies = std::dynamic_pointer_cast<const reply_addresses>(node.context().answers.load());
  if (shared_replies) impl_->context.replies = std::const_pointer_cast<reply_addresses>(shared_replies);
  impl_->context.is_first_server = !shared_replies;
  impl_->context.serve_in_process = std::bind_front(&impl::serve_in_process, impl_.get());
  if (auto started = impl_->context.link_kind.start(make_link_kind(node)); !started) return started;
  if (auto started = impl_->start_protocols(); !started) return started;
  for (auto& w : impl_->workers) {
    w->thread = std::thread{[io = &w->shared.io, &shared = node.context()] { serve(*io, shared); }};
  }
  impl_->join_tree();
  impl_->acceptor_thread = std::thread{[io = &impl_->acceptor_io] { io->run(); }};
  if (impl_->context.is_first_server) node.context().answers = impl_->context.replies;
  node.on_eviction([self = impl_.get()](const broker::eviction& who) {
    self->each_connection([who](connection& c) {
      if (c.session().is_evicted_by(who)) c.request_close(end_cause::forced, who.reason);
    });
  });
  node.context().access->listen(impl_.get(), [self = impl_.get()] { self->on_access_changed(); });
  node.alarms().listen([self = impl_.get()](const std::string& reason) {
    self->each_connection([reason](connection& c) {
      c.run([&] { c.session().on(alarm_changed{!reason.empty(), reason}); });
    });
  });
  impl_->on_access_changed();
  for (const auto& served : impl_->context.protocols) served.entry.gateway->on_started(impl_->context);
  return {};
}

server::server(broker& node, server_settings settings)
    : impl_{std::make_unique<impl>(node, std::move(settings))} {}

server::~server() { stop(std::chrono::milliseconds{0}); }

std::uint16_t server::port() const noexcept { return impl_->port; }

const std::vector<listener_report>& server::listeners() const noexcept { return impl_->listeners; }

std::vector<std::pair<std::string, login_figures*>> server::logins() const {
  std::vector<std::pair<std::string, login_figures*>> out;
  for (const auto& served : impl_->context.protocols) out.emplace_back(served.traits.name, served.logins);
  return out;
}

std::uint16_t server::tls_port() const noexcept { return impl_->tls_port; }

std::optional<std::pair<std::string, int>> server::certificate() const {
  const auto tls = impl_->context.tls.load();
  if (!tls) return std::nullopt;
  return std::pair{tls->description(), tls->days_left()};
}

std::shared_ptr<const net::tls_context> server::tls() const { return impl_->context.tls.load(); }

result<void> server::reload_tls(const net::tls_settings& settings) { return impl_->load_tls(settings); }

namespace {

// Answers when the last I/O thread has told its part, or has ended.
struct gathered_clients {
  explicit gathered_clients(std::function<void(std::vector<client_report>)> when_all)
      : answer{std::move(when_all)} {}
  ~gathered_clients() { answer(std::move(all)); }
  gathered_clients(const gathered_clients&) = delete;
  gathered_clients& operator=(const gathered_clients&) = delete;

  std::function<void(std::vector<client_report>)> answer;
  std::mutex mutex;  // guards `all`
  std::vector<client_report> all;
};

// Some at a time, so that the clients themselves need not wait long.
void gather(boost::asio::io_context& io, std::shared_ptr<std::vector<std::weak_ptr<connection>>> left,
            std::shared_ptr<gathered_clients> to) {
  constexpr std::size_t some = 64;
  for (std::size_t n = 0; n < some && !left->empty(); ++n) {
    const auto next = left->back().lock();
    left->pop_back();
    auto report = next ? next->describe() : std::nullopt;
    if (!report) continue;
    const std::lock_guard guard{to->mutex};
    to->all.push_back(std::move(*report));
  }
  if (left->empty()) return;
  boost::asio::post(io, [&io, left = std::move(left), to = std::move(to)] { gather(io, left, to); });
}

}  // namespace

void server::describe_clients(std::function<void(std::vector<client_report>)> answer) const {
  const auto to = std::make_shared<gathered_clients>(std::move(answer));
  for (auto& w : impl_->workers) {
    boost::asio::post(w->shared.io, [worker = w.get(), to] {
      const auto all = std::make_shared<std::vector<std::weak_ptr<connection>>>();
      all->reserve(worker->connections.size());
      for (const auto& [key, each] : worker->connections) all->push_back(each);
      gather(worker->shared.io, all, to);
    });
  }
}

void server::close_client(std::uint64_t id, const std::string& reason) const {
  impl_->each_connection([id, reason](connection& c) {
    if (c.id().value == id) c.request_close(end_cause::forced, reason);
  });
}

connection_counts& server::limited_counts() const noexcept { return impl_->context.counts; }

server_counts server::counts() const noexcept {
  return {impl_->context.connections.load(std::memory_order_relaxed),
          impl_->context.channels.load(std::memory_order_relaxed),
          impl_->context.turns_cut.load(std::memory_order_relaxed)};
}

void server::stop(std::chrono::milliseconds timeout) {
  if (!impl_ || impl_->workers.empty()) return;
  for (const auto& served : impl_->context.protocols) served.entry.gateway->begin_stop();
  impl_->context.node.alarms().listen(nullptr);
  impl_->context.node.on_eviction(nullptr);
  impl_->context.node.context().access->listen(impl_.get(), nullptr);
  if (impl_->context.is_first_server) impl_->context.node.context().answers.store({});
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  impl_->close_unsupervised(deadline);
  // First the listener ends, then each connection, when its client has answered.
  impl_->amqp_tree->shut_down();
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  const bool in_time = impl_->amqp_tree->wait_until_finished(std::max(left, std::chrono::milliseconds{0}));
  for (auto& w : impl_->workers) w->shared.io.stop();
  for (auto& w : impl_->workers) w->thread.join();
  for (auto& w : impl_->workers) {
    for (auto& [key, a] : w->detectors) a->abandon();
    for (auto& [key, c] : w->connections) c->abandon();
  }
  if (!in_time) impl_->amqp_tree->wait_until_finished(std::chrono::seconds{1});
  impl_->acceptor_io.stop();
  impl_->acceptor_thread.join();
  impl_->acceptors.clear();
  // An accept that was cancelled holds a socket of a worker, which it lets go of in its handler.
  impl_->acceptor_io.restart();
  impl_->acceptor_io.poll();
  impl_->context.link_kind.stop();
  impl_->stop_protocols();
}

}  // namespace posthorn::gateway
