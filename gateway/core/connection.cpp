#include "gateway/core/connection.hpp"

#include "base/fault_injection.hpp"
#include "broker/telemetry/connection_failures.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <caf/actor_companion.hpp>

#include <algorithm>
#include <exception>
#include <iterator>
#include <mutex>
#include <vector>

namespace posthorn::gateway {

namespace {

// The memory for so many messages of the actor is kept between two bursts.
constexpr std::size_t inbox_capacity_max = 64;
// Input that waits for the check of a password is kept, so a client without a login is read in small pieces.
constexpr std::size_t read_size_before_login = 8192;
constexpr auto linger_timeout = std::chrono::seconds{5};
constexpr const char* shutdown_reason = "broker forced connection closure with reason 'shutdown'";

}  // namespace

struct connection::actor_state {
  caf::actor companion;
  connection_actor self;      // the same, as queues see it
  std::exception_ptr thrown;  // CAF caught this exception in a handler of the companion

  // Other threads put messages of the companion here, which wait for the I/O thread.
  std::mutex inbox_mutex;
  std::vector<caf::mailbox_element_ptr> inbox;
  bool is_scheduled = false;
  // The I/O thread has taken these, and handles them from `drained` on.
  std::vector<caf::mailbox_element_ptr> draining;
  std::size_t drained = 0;

  void take_inbox() {
    draining.erase(draining.begin(),
                   draining.begin() + static_cast<std::ptrdiff_t>(std::exchange(drained, 0)));
    const std::lock_guard guard{inbox_mutex};
    is_scheduled = false;
    if (draining.empty()) return draining.swap(inbox);
    std::move(inbox.begin(), inbox.end(), std::back_inserter(draining));
    inbox.clear();
  }
};

void connection_handle::post(std::function<void()> work) const {
  mailbox->post([weak = target, work = std::move(work)] {
    if (const auto alive = weak.lock()) alive->run(work);
  });
}

connection::connection(server_context& server, io_worker& worker, accepted_client& client,
                       std::function<void(connection&)> on_gone)
    : server_{server},
      worker_{worker},
      served_{*client.speaks},
      id_{node_context::next_id<connection_id>(server.node.context().last_connection)},
      peer_{client.from.name},
      via_{client.from.via},
      connected_at_{server.node.context().clock.date()},
      on_gone_{std::move(on_gone)},
      endpoint_index_{client.endpoint_index},
      from_loopback_{client.from.is_local},
      needs_tls_{client.from.needs_tls},
      socket_{std::move(client.line), worker.io},
      session_{*this} {}

connection::~connection() = default;

std::string connection::login_refusal(std::string_view otherwise) const {
  return needs_tls_ ? http::tls_required_reason("amqp.listen") : std::string{otherwise};
}

void connection::start(accepted_client& client) {
  server_.connections.fetch_add(1, std::memory_order_relaxed);
  server_.node.context().counters.connections_opened->inc();
  served_.connections->inc();
  guarded([&] {
    if (!client.upgrade_response.empty())
      socket_.begin_websocket(client.upgrade_response, served_.traits.is_binary_only);
    if (client.link) link_ = std::make_unique<const link_login>(*client.link);
    if (client.credentials)
      credentials_ = std::make_unique<http::credentials>(std::move(*client.credentials));
    arm_timer(
        std::chrono::ceil<std::chrono::milliseconds>(client.deadline - std::chrono::steady_clock::now()));
    protocol_ = served_.entry.gateway->make_protocol(*this);
    on_chunk(std::as_writable_bytes(std::span{client.first}));
  });
}

void connection::on_session_opened() {
  is_admitted_ = true;
  credentials_.reset();
  if (awaits_login_) cancel_timer();
  log(node_context::severity::debug, "connection " + peer_ + " opened by user '" + session_.user() + "'");
}

void connection::log(node_context::severity level, const std::string& text) const {
  server_.node.context().log(level, text);
}

// --- events -------------------------------------------------------------------------------------------------------

void connection::begin_event() noexcept {
  is_in_event_ = true;
  if (worker_.event_depth++ == 0) worker_.turn.begin(server_.settings.turn_max);
  if (!served_.traits.keeps_buffers) socket_.borrow_buffer(worker_.spare_output);
}

void connection::end_event() noexcept {
  session_.forget_snapshot();
  if (!served_.traits.keeps_buffers) socket_.release_buffers(worker_.spare_output);
  --worker_.event_depth;
  is_in_event_ = false;
}

void connection::resume() {
  if (!is_closing()) protocol_->after_callbacks();
  if (stalled_ && !is_closing()) {
    if (worker_.event_depth == 1) {
      stalled_ = false;
      return consume_input({});
    }
    // Input may run events of further connections, so it is not handled inside another connection's event.
    handle().post([] {});
  }
  send_and_read();
}

void connection::send_and_read() {
  // Stalled input may wait for what the session has just reported.
  if (!is_closing() && session_.finish_event(yielded_) && stalled_) handle().post([] {});
  // Last words leave after the session has ended, so that a client that reconnects at once finds its limits free.
  if (!is_closing()) flush();
  if (is_closing()) return end(cause_, close_reason_, true);
  if (owes_drained_ && !socket_.is_writing()) {
    owes_drained_ = false;
    handle().post([this] { protocol_->on_drained(); });
  }
  arm_read();
}

void connection::call_after(std::chrono::nanoseconds delay, std::function<void()> work) {
  const auto timer = std::make_shared<boost::asio::steady_timer>(worker_.io, delay);
  timer->async_wait([timer, weak = weak_from_this(), work = std::move(work)](const auto&) {
    if (const auto alive = weak.lock()) alive->run(work);
  });
}

void connection::set_timer(std::chrono::milliseconds delay) {
  awaits_login_ = false;
  arm_timer(delay);
}

void connection::cancel_timer() {
  awaits_login_ = false;
  ++timer_number_;
  socket_.cancel_timer();
}

void connection::arm_timer(std::chrono::milliseconds delay) {
  socket_.call_after(delay, [this, weak = weak_from_this(), number = ++timer_number_] {
    const auto alive = weak.lock();
    if (!alive || number != timer_number_) return;
    run([this] {
      if (awaits_login_) return end(end_cause::lost, "the handshake was not finished in time", false);
      protocol_->on_timer();
    });
  });
}

// --- the end ------------------------------------------------------------------------------------------------------

void connection::close(std::string reason) {
  run([&] {
    close_reason_ = std::move(reason);
    phase_ = phase::closing;
  });
}

void connection::close_for_error(const std::string& reason) {
  if (is_closing()) return;
  served_.errors->inc();
  log(node_context::severity::warning, "connection " + peer_ + " closed: " + reason);
  close(reason);
}

void connection::request_close(end_cause cause, const std::string& reason) {
  run([&] {
    cause_ = cause;
    session_.excuse_deliveries();
    protocol_->on_close_request(cause, reason);
  });
}

void connection::shut_down() {
  if (!actor_) request_close(end_cause::shutdown, shutdown_reason);
}

void connection::abandon() {
  guarded([this] { end(end_cause::shutdown, "the node is stopping", false); });
  if (!actor_) return;
  // The exit message of its actor is there.
  do {
    guarded([this] { drain_inbox(); });
  } while (actor_->drained < actor_->draining.size());
}

void connection::end(end_cause cause, const std::string& reason, bool with_last_words) {
  if (phase_ >= phase::ending) return;
  phase_ = phase::ending;
  const bool is_early = awaits_login_ && cause == end_cause::lost && bytes_sent() != 0;
  log(is_early ? node_context::severity::info : node_context::severity::debug,
      "connection " + peer_ + " ended: " + reason);
  if (cause == end_cause::lost) session_.blame_prefetched();
  if (cause == end_cause::shutdown) session_.excuse_deliveries();
  try {
    if (protocol_) protocol_->on_end(cause, reason);
    session_.end((cause == end_cause::lost ? "its connection was lost: " : "its connection was closed: ") +
                 reason);
  } catch (...) {
    report_connection_failure(server_.node.context(), "connection " + peer_, current_exception_text());
    session_.abandon("its connection failed");
  }
  phase_ = phase::gone;
  if (with_last_words) {
    attempt([this] { socket_.linger(worker_, linger_timeout); });
  } else {
    socket_.close();
  }
  // The queues that monitor the actor put back what it held.
  if (actor_) caf::anon_send_exit(actor_->companion, caf::exit_reason::user_shutdown);
  server_.connections.fetch_sub(1, std::memory_order_relaxed);
  server_.node.context().counters.connections_closed->inc();
  served_.connections->dec();
  on_gone_(*this);
}

void connection::fail(const std::string& what) {
  report_connection_failure(server_.node.context(), "connection " + peer_, what);
  if (is_gone()) return;
  // The supervisor records the crash, and the queues that monitor the companion requeue its deliveries.
  if (actor_)
    caf::anon_send(actor_->companion, caf::exit_msg{{}, caf::make_error(caf::sec::runtime_error, what)});
  session_.drop_gathered();
  if (protocol_ && !is_closing()) {
    socket_.truncate_new_output(protocol_->complete_size(socket_.new_output()));
    attempt([this] { protocol_->on_close_request(end_cause::failure, "see the node's log for the reason"); });
  }
  end(end_cause::failure, "an internal error", true);
  // The exception may have interrupted a drain, and the companion still has to handle its exit message.
  if (actor_) drain_inbox_soon();
}

void connection::attempt(const std::function<void()>& step) const {
  try {
    step();
  } catch (...) {
    log(node_context::severity::debug,
        "connection " + peer_ + " failed again while it closed: " + current_exception_text());
  }
}

void connection::on_broken(std::string why) {
  auto& broken = worker_.broken;
  broken.emplace_back(shared_from_this(), std::move(why));
  if (broken.size() == 1) boost::asio::post(worker_.io, [&worker = worker_] { end_broken(worker); });
}

void connection::end_broken(io_worker& worker) {
  for (std::size_t n = 0; n < io_worker::broken_at_once && !worker.broken.empty(); ++n) {
    const auto [broken, why] = std::move(worker.broken.front());
    worker.broken.pop_front();
    broken->guarded([&one = *broken, &reason = why] { one.end(end_cause::lost, reason, false); });
  }
  if (!worker.broken.empty()) boost::asio::post(worker.io, [&worker] { end_broken(worker); });
}

// --- input and output ---------------------------------------------------------------------------------------------

bool connection::is_reading_suspended() const noexcept {
  if (is_closing() || stalled_ || yielded_ || socket_.is_congested()) return true;
  // A client without a login cannot make replies pile up by not reading them.
  return is_admitted_ ? !session_.may_read() : socket_.is_writing();
}

void connection::arm_read() {
  if (socket_.is_reading() || is_reading_suspended()) return;
  // Like the end of a TCP stream, the end of a WebSocket counts only after the input before it.
  if (const auto state = socket_.websocket_state(); state != net::websocket_decoder::state::open)
      [[unlikely]] {
    if (state == net::websocket_decoder::state::closed)
      return end(end_cause::lost, "the client closed the WebSocket", true);
    close_for_error("malformed WebSocket frame");
    return end(end_cause::lost, close_reason_, true);
  }
  socket_.wait_to_read([alive = shared_from_this()](const auto& failed) {
    alive->guarded([&] { alive->on_readable(failed); });
  });
}

void connection::on_readable(const boost::system::error_code& failed) {
  if (is_gone()) return;
  if (failed) return on_broken(failed.message());
  if (is_reading_suspended()) return;
  boost::system::error_code error;
  // While much is on its way to the queues, each publisher takes a little at a time, so that everybody else's turn comes soon.
  const auto& publishes = server_.node.context().publishes;
  const bool a_little = !socket_.has_input() && publishes.used() > publishes.max() / 4;
  auto wanted = !is_admitted_ ? read_size_before_login : worker_.chunk.size() / (a_little ? 8 : 1);
  // The rest of a frame that the protocol has admitted is read at once: one system call instead of eight.
  if (a_little && is_admitted_)
    wanted = std::clamp(protocol_->missing_size({}), wanted, worker_.chunk.size());
  if (!session_.is_logged_in()) wanted = std::min(wanted, size_before_login_max - socket_.input().size());
  const auto size = socket_.read_some(std::span{worker_.chunk}.first(wanted), error);
  if (error == boost::asio::error::would_block) return arm_read();
  if (error && protocol_->has_unplaced_messages()) return stall();
  if (error)
    return on_broken(error == boost::asio::error::eof ? "the client closed the socket" : error.message());
  on_chunk({worker_.chunk.data(), size});
}

void connection::on_chunk(std::span<std::byte> chunk) {
  consume_input(is_websocket() ? socket_.unwrap(chunk) : chunk);
}

void connection::consume_input(bytes chunk) {
  // The lease is read first, so that it also vouches for the permissions.
  if (session_.is_open()) session_.take_snapshot();
  session_.follow_permissions();
  const auto missing = socket_.has_input() && !chunk.empty() ? protocol_->missing_size(socket_.input()) : 0;
  socket_.take_input(chunk, missing, [this](bytes input) {
    return stalled_ || yielded_ || is_closing() ? 0 : protocol_->on_input(input);
  });
  fault_site("amqp.input", peer_);
  if (!session_.is_logged_in() && !stalled_ && socket_.input().size() >= size_before_login_max) [[unlikely]]
    close_for_error("it sent more than 64 KiB before its login");
  yielded_ = yielded_ && !stalled_ && socket_.has_input();
  send_and_read();
  if (yielded_ && !is_gone()) continue_input_later();
}

void connection::continue_input_later() {
  server_.turns_cut.fetch_add(1, std::memory_order_relaxed);
  boost::asio::post(worker_.io, [alive = shared_from_this()] {
    alive->yielded_ = false;
    if (!alive->is_gone()) alive->guarded([&] { alive->consume_input({}); });
  });
}

void connection::flush() {
  if (is_gone()) return;
  socket_.end_message(false);
  if (socket_.is_writing()) return;
  owes_drained_ |= socket_.is_congested();
  boost::system::error_code failed;
  socket_.write(failed);
  if (!failed) return session_.grant_credit();
  // The rest of a closing connection's output is left to its lingering close.
  if (is_closing()) return;
  if (failed != boost::asio::error::would_block) return end(end_cause::lost, failed.message(), false);
  owes_drained_ = true;
  socket_.wait_to_write([alive = shared_from_this()](const auto& error) {
    if (alive->is_gone()) return;
    alive->guarded(
        [&] { error ? alive->end(end_cause::lost, error.message(), false) : alive->send_and_read(); });
  });
}

// --- the actor ----------------------------------------------------------------------------------------------------

const connection_actor& connection::self() {
  if (!actor_) [[unlikely]]
    start_actor();
  return actor_->self;
}

void connection::start_actor() {
  expects(!is_gone(), "a connection that has ended starts no actor");
  auto made = std::make_unique<actor_state>();
  made->companion = server_.node.system().spawn<caf::actor_companion>();
  made->self = caf::actor_cast<connection_actor>(made->companion);
  actor_ = std::move(made);
  auto* companion = caf::actor_cast<caf::actor_companion*>(actor_->companion);
  companion->on_enqueue([weak = weak_from_this()](caf::mailbox_element_ptr element) {
    if (const auto alive = weak.lock()) alive->enter_inbox(std::move(element));
  });
  const auto to_session = [this](auto& message) {
    if (!is_closing()) session_.on(message);
  };
  companion->become(caf::message_handler{
      [to_session](deliver& message) { to_session(message); },
      [to_session](const settled& message) { to_session(message); },
      [to_session](reply& message) { to_session(message); },
      [to_session](const consumer_cancelled& message) { to_session(message); },
      [to_session](const alarm_changed& message) { to_session(message); },
      [this](const close_connection& message) {
        request_close(message.reason == shutdown_reason ? end_cause::shutdown : end_cause::forced,
                      message.reason);
      },
  });
  companion->set_exception_handler([this](caf::scheduled_actor*, std::exception_ptr& thrown) {
    actor_->thrown = thrown;
    return failure_of(thrown);
  });
  // On this thread, for messages are handled here.
  companion->on_exit([this] { killed_ = !is_gone(); });
  if (is_closing()) {
    // This may be the thread that stops the server. CAF keeps the system for a thread that spawns, and would wait for it.
    caf::logger::set_current_actor_system(nullptr);
    return;
  }
  child_definition child;
  // Two proxies may speak for the same address and port.
  child.spec.name = path_part(via_.empty() ? peer_ : peer_ + " via " + via_);
  child.spec.restart = restart_kind::temporary;
  child.kind = "connection";
  child.stop = [to = actor_->self](const caf::actor&) {
    caf::anon_send(to, close_connection{shutdown_reason});
  };
  server_.connections_supervisor->adopt(std::move(child), actor_->companion);
}

// On the sender's thread.
void connection::enter_inbox(caf::mailbox_element_ptr element) {
  {
    const std::lock_guard guard{actor_->inbox_mutex};
    actor_->inbox.push_back(std::move(element));
    if (std::exchange(actor_->is_scheduled, true)) return;
  }
  drain_inbox_soon();
}

void connection::drain_inbox_soon() {
  boost::asio::post(worker_.io,
                    [alive = shared_from_this()] { alive->guarded([&] { alive->drain_inbox(); }); });
}

void connection::drain_inbox() {
  auto& a = *actor_;
  a.take_inbox();
  const bool was_killed = killed_;
  auto* companion = caf::actor_cast<caf::actor_companion*>(a.companion);
  while (a.drained < a.draining.size() && !worker_.turn.is_over()) {
    const auto element = std::move(a.draining[a.drained++]);
    companion->activate(server_.node.system().dummy_execution_unit(), *element);
    if (a.thrown) [[unlikely]]
      std::rethrow_exception(std::exchange(a.thrown, nullptr));
    if (!is_closing()) protocol_->after_callbacks();
    worker_.turn.spend(1);
  }
  if (a.drained < a.draining.size()) {
    server_.turns_cut.fetch_add(1, std::memory_order_relaxed);
    const std::lock_guard guard{a.inbox_mutex};
    if (!std::exchange(a.is_scheduled, true)) drain_inbox_soon();
  } else {
    a.draining.clear();
    a.drained = 0;
    if (a.draining.capacity() > inbox_capacity_max) a.draining.shrink_to_fit();
  }
  if (killed_ && !was_killed && cause_ == end_cause::closed) [[unlikely]] {
    // The queues monitor the actor, and take back the messages that it held.
    log(node_context::severity::warning, "connection " + peer_ + " closed: its actor was killed");
    request_close(end_cause::forced, "the connection was killed");
  }
  resume();
}

}  // namespace posthorn::gateway
