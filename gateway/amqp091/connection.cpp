#include "gateway/amqp091/connection.hpp"

#include "base/fault_injection.hpp"
#include "broker/connection_failures.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <iterator>
#include <limits>

namespace posthorn::amqp091 {

namespace {

// The memory for so many messages of the actor is kept between two bursts.
constexpr std::size_t inbox_capacity_max = 64;
// Input that waits for the check of a password is kept, so a client without a login is read in small pieces.
constexpr std::size_t read_size_before_login = 8192;
constexpr auto closing_timeout = std::chrono::seconds{5};
// How long a failed login without `authentication_failure_close` keeps its socket [amqp 69].
constexpr auto failed_login_delay = std::chrono::seconds{3};

// An exception may interrupt the encoding of a frame. Output that was written before ends with a complete frame.
void drop_incomplete_frame(buffer& out) {
  const auto all = std::as_bytes(std::span{out});
  constexpr auto any_size = std::numeric_limits<std::uint32_t>::max();
  std::size_t complete = 0;
  for (frame f; decode_frame(all.subspan(complete), any_size, f) == frame_status::complete;)
    complete += f.size;
  out.resize(complete);
}

}  // namespace

connection::connection(server_context& server, io_worker& worker, net::transport line, client_address from,
                       std::function<void(connection&)> on_gone)
    : server_{server},
      worker_{worker},
      id_{node_context::next_id<connection_id>(server.node.context().last_connection)},
      peer_{std::move(from.name)},
      path_name_{from.via.empty() ? peer_ : peer_ + " via " + from.via},
      from_loopback_{from.is_local},
      connected_at_{server.node.context().clock.date()},
      on_gone_{std::move(on_gone)},
      socket_{std::move(line), worker.io},
      phase_{std::in_place_type<handshake>, *this} {}

connection::~connection() = default;

void connection::start(std::string_view first, std::chrono::steady_clock::time_point deadline) {
  guarded([&] { begin(first, deadline); });
}

void connection::begin(std::string_view first, std::chrono::steady_clock::time_point deadline) {
  auto& system = server_.node.system();
  companion_ = system.spawn<caf::actor_companion>();
  server_.connections.fetch_add(1, std::memory_order_relaxed);
  server_.node.context().counters.connections_opened->inc();
  self_ = caf::actor_cast<connection_actor>(companion_);
  auto* companion = caf::actor_cast<caf::actor_companion*>(companion_);
  companion->on_enqueue([weak = weak_from_this()](caf::mailbox_element_ptr element) {
    if (const auto self = weak.lock()) self->enter_inbox(std::move(element));
  });
  const auto to_session = [this](auto& message) {
    if (auto* open = in<session>()) open->on(message);
  };
  companion->become(caf::message_handler{
      [to_session](deliver& message) { to_session(message); },
      [to_session](const settled& message) { to_session(message); },
      [this](reply& message) { on_reply(message); },
      [to_session](const consumer_cancelled& message) { to_session(message); },
      [to_session](const alarm_changed& message) { to_session(message); },
      [this](const close_connection& message) {
        const auto* last = in<closing>();
        if (last != nullptr && last->by_client) return end("the node is stopping");
        close(reply_code::connection_forced, message.reason, {});
      },
  });
  companion->set_exception_handler([this](caf::scheduled_actor*, std::exception_ptr& thrown) {
    thrown_ = thrown;
    return failure_of(thrown);
  });
  // On this thread, for messages are handled here. Its own end comes as `gone` before.
  companion->on_exit([this] { killed_ = !is_gone(); });
  child_definition child;
  child.spec.name = path_part(path_name_);
  child.spec.restart = restart_kind::temporary;
  child.kind = "connection";
  child.stop = [self = self_](const caf::actor&) {
    caf::anon_send(self, close_connection{"broker forced connection closure with reason 'shutdown'"});
  };
  server_.connections_supervisor->adopt(std::move(child), companion_);
  arm_timer(std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()));
  if (first.empty()) return arm_read();
  socket_.hears_client();
  begin_turn();
  consume_input(std::as_bytes(std::span{first}));
}

void connection::abandon() {
  end("the node is stopping");
  // The exit message of its actor is there.
  do {
    guarded([this] { drain_inbox(); });
  } while (drained_ < draining_.size());
}

void connection::alarm(const std::string& reason) {
  caf::anon_send(self_, alarm_changed{!reason.empty(), reason});
}

void connection::follow_permissions() {
  if (auto* open = in<session>()) guarded([open] { open->follow_permissions(); });
}

void connection::evict(const broker::eviction& who) {
  const auto* open = in<session>();
  if (open != nullptr && open->is_evicted_by(who)) caf::anon_send(self_, close_connection{who.reason});
}

void connection::log(node_context::severity level, const std::string& text) const {
  server_.node.context().log(level, text);
}

// --- exceptions ---------------------------------------------------------------------------------------------------

void connection::fail(const std::string& what) {
  report_connection_failure(server_.node.context(), "connection " + peer_, what);
  if (is_gone()) return;
  // The supervisor records the crash, and the queues that monitor the companion requeue its deliveries.
  if (companion_)
    caf::anon_send(companion_, caf::exit_msg{{}, caf::make_error(caf::sec::runtime_error, what)});
  if (const auto* who = std::get_if<admission>(&next_))
    server_.counts.leave(who->vhost->name(), who->terms.user);
  const auto* opening = in<handshake>();
  const bool expects_frames = in<closing>() == nullptr && (opening == nullptr || !opening->awaits_header());
  if (auto* open = in<session>()) open->abandon("its connection failed");
  phase_ = closing{};
  if (expects_frames) {
    drop_incomplete_frame(socket_.out());
    const auto text = reply_text(reply_code::internal_error, "see the node's log for the reason");
    send(0, method::connection_close{reply_code::internal_error, text, 0, 0});
  }
  end("an internal error", expects_frames);
  // The exception may have interrupted a drain, and the companion still has to handle its exit message.
  drain_inbox_soon();
}

// --- phases -------------------------------------------------------------------------------------------------------

bool connection::refuse(reply_code code, std::string_view why, method_id about) {
  log(node_context::severity::warning,
      "connection " + peer_ + " closed: " + std::string{reply_name(code)} + " - " + std::string{why});
  if (!is_leaving()) next_ = refused_by_us{code, std::string{why}, about};
  return false;
}

void connection::change_phase() {
  auto next = std::exchange(next_, {});
  if (auto* who = std::get_if<admission>(&next)) return enter_session(std::move(*who));
  if (const auto* refused = std::get_if<refused_by_us>(&next)) {
    return close(refused->code, refused->why, refused->about);
  }
  if (std::holds_alternative<login_failed>(next)) return enter_closing({}, failed_login_delay);
  // The end of our stream would overtake the answer to this close in clients whose threads close one connection together:
  // the first one has its answer, and the others, which wait for theirs, would hear of a lost connection. So the socket stays
  // until the client closes it. RabbitMQ waits as well, 30 s.
  if (auto* open = in<session>()) open->end(false, "it closed its connection");
  enter_closing({.by_client = true}, closing_timeout);
}

void connection::enter_session(admission who) {
  heartbeat_ = who.terms.heartbeat;
  is_admitted_ = true;
  // The handshake has counted the connection, and only a complete session takes that back.
  const std::string vhost{who.vhost->name()}, user{who.terms.user};
  try {
    phase_.emplace<session>(*this, std::move(who));
  } catch (...) {
    server_.counts.leave(vhost, user);
    throw;
  }
  send(0, method::connection_open_ok{});
  socket_.hears_client();
  socket_.cancel_timer();
  if (heartbeat_.count() != 0) arm_timer(heartbeat_ / 2);
  log(node_context::severity::debug, "connection " + peer_ + " opened by user '" + user + "'");
}

void connection::close(reply_code code, std::string_view text, method_id about) {
  if (is_gone() || in<closing>() != nullptr) return;
  const auto* opening = in<handshake>();
  if (opening != nullptr && opening->awaits_header()) return end("the node is stopping");
  closing how;
  // As with a close by the client, its exclusive queues are gone before it hears of it [amqp 6].
  if (auto* open = in<session>())
    how.removal = open->end(!killed_, "the node closed its connection: " + std::string{text});
  const auto full = reply_text(code, text);
  encode(0, method::connection_close{code, full, about.class_, about.method},
         how.removal != 0 ? how.withheld : socket_.out());
  enter_closing(std::move(how), closing_timeout);
  stalled_ = false;  // nothing keeps us from reading its answer
  write_out();
}

void connection::enter_closing(closing how, std::chrono::milliseconds timeout) {
  phase_ = std::move(how);
  next_ = {};
  arm_timer(timeout);
}

void connection::end(const std::string& why, bool with_last_words) {
  if (is_gone()) return;
  auto* open = in<session>();
  const auto* opening = in<handshake>();
  const bool is_early = opening != nullptr && !opening->awaits_header();
  log(is_early ? node_context::severity::info : node_context::severity::debug,
      "connection " + peer_ + " ended: " + why);
  if (open != nullptr) open->end(false, "its connection was lost: " + why);
  phase_ = gone{};
  next_ = {};
  if (with_last_words) {
    socket_.linger(worker_, closing_timeout);
  } else {
    socket_.close();
  }
  if (companion_) {
    // The queues that monitor it put back what it held.
    caf::anon_send_exit(companion_, caf::exit_reason::user_shutdown);
    server_.connections.fetch_sub(1, std::memory_order_relaxed);
    server_.node.context().counters.connections_closed->inc();
  }
  if (auto on_gone = std::exchange(on_gone_, nullptr)) on_gone(*this);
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
    broken->guarded([&one = *broken, &reason = why] { one.end(reason); });
  }
  if (!worker.broken.empty()) boost::asio::post(worker.io, [&worker] { end_broken(worker); });
}

// --- input --------------------------------------------------------------------------------------------------------

bool connection::may_read() noexcept {
  if (is_gone() || stalled_ || yielded_ || socket_.is_congested()) return false;
  const auto* open = in<session>();
  // A client without a login cannot make replies pile up by not reading them.
  return open != nullptr ? open->may_read() : is_admitted_ || !socket_.is_writing();
}

void connection::arm_read() {
  if (socket_.is_reading() || !may_read()) return;
  socket_.wait_to_read(
      [self = shared_from_this()](const auto& failed) { self->guarded([&] { self->on_readable(failed); }); });
}

void connection::on_readable(const boost::system::error_code& failed) {
  if (is_gone()) return;
  if (failed) return on_broken(failed.message());
  if (!may_read()) return;
  boost::system::error_code error;
  // While much is on its way to the queues, each publisher takes a little at a time, so that everybody else's turn comes soon.
  const auto& publishes = server_.node.context().publishes;
  const bool a_little = !socket_.has_input() && publishes.used() > publishes.max() / 4;
  const auto wanted = !is_admitted_ ? read_size_before_login : worker_.chunk.size() / (a_little ? 8 : 1);
  const auto size = socket_.read_some(std::span{worker_.chunk}.first(wanted), error);
  if (error == boost::asio::error::would_block) return arm_read();
  if (error) {
    return on_broken(error == boost::asio::error::eof ? "the client closed the socket" : error.message());
  }
  begin_turn();
  consume_input({worker_.chunk.data(), size});
}

void connection::consume_input(bytes chunk) {
  if (auto* open = in<session>()) open->begin_input(!chunk.empty());
  socket_.take_input(chunk, [this](bytes input) { return decode(input); });
  fault_site("amqp.input", peer_);
  if (auto* open = in<session>()) open->end_input(yielded_);
  write_out();
  if (is_gone()) return;
  if (!yielded_) return arm_read();
  server_.turns_cut.fetch_add(1, std::memory_order_relaxed);
  boost::asio::post(worker_.io, [self = shared_from_this()] {
    self->yielded_ = false;
    if (self->is_gone()) return;
    self->begin_turn();
    self->guarded([&] { self->consume_input({}); });
  });
}

void connection::resume_input() {
  if (std::exchange(stalled_, false)) return consume_input({});
  if (auto* open = in<session>()) {
    open->count_in_flight();
    if (!yielded_) open->send_gathered();
  }
  write_out();
  if (!is_gone()) arm_read();
}

std::size_t connection::decode(bytes input) {
  std::size_t used = 0;
  while (!is_gone()) {
    const auto rest = input.subspan(used);
    if (const auto* opening = in<handshake>(); opening != nullptr && opening->awaits_header()) [[unlikely]] {
      if (!decode_header(rest)) break;
      used += protocol_header_size;
      continue;
    }
    frame f;
    const auto status = decode_frame(rest, frame_max_, f);
    if (status == frame_status::incomplete) break;
    if (status != frame_status::complete) {
      if (in<closing>() != nullptr) {
        end("the data after its last frame is not AMQP", true);
      } else {
        refuse(reply_code::frame_error, to_string(status));
        change_phase();
        // Nothing behind a broken frame can be understood, the answer to our close included.
        used = input.size();
      }
      break;
    }
    on_frame(f);
    if (stalled_) break;
    used += f.size;
    worker_.turn.spend(1);
    if (worker_.turn.is_over() && used < input.size()) [[unlikely]] {
      yielded_ = !is_gone();
      break;
    }
  }
  return is_gone() ? input.size() : used;
}

bool connection::decode_header(bytes input) {
  const auto status = parse_protocol_header(input);
  if (status == protocol_header_status::incomplete) return false;
  if (status == protocol_header_status::refused) {
    socket_.out().append(protocol_header.data(), protocol_header.size());  // [amqp 68]
    write_out();
    end("its protocol header is not AMQP 0-9-1", true);
    return false;
  }
  in<handshake>()->on_header();
  return true;
}

void connection::on_frame(const frame& f) {
  if (auto* open = in<session>()) [[likely]] {
    open->on_frame(f);
  } else if (auto* opening = in<handshake>()) {
    opening->on_frame(f);
  } else {
    return on_last_frame(f);
  }
  if (!is_leaving()) [[likely]]
    return;
  const bool is_closed_by_client = std::holds_alternative<closed_by_client>(next_);
  change_phase();
  if (is_closed_by_client) on_last_frame(f);
}

void connection::on_last_frame(const frame& f) {
  if (f.type != frame_type::method) return;
  const auto what = method_id_of(f.payload);
  if (what == id_of<method::connection_close_ok>) {
    end("closed", true);
  } else if (what == id_of<method::connection_close>) {
    send(0, method::connection_close_ok{});  // each of them is answered
  }
}

void connection::on_heartbeat(const frame& f) {
  if (f.channel != 0) {
    refuse(reply_code::unexpected_frame, "heartbeat on channel " + std::to_string(f.channel));
  } else if (!f.payload.empty()) {
    refuse(reply_code::frame_error,
           "heartbeat with a payload of " + std::to_string(f.payload.size()) + " bytes");
  }
}

// --- output -------------------------------------------------------------------------------------------------------

void connection::write_out() {
  if (socket_.is_writing() || is_gone()) return;
  boost::system::error_code failed;
  socket_.write(failed);
  if (failed == boost::asio::error::would_block) {
    socket_.wait_to_write([self = shared_from_this()](const auto& error) {
      if (self->is_gone()) return;
      self->guarded([&] {
        if (error) return self->end(error.message());
        self->write_out();
        if (!self->is_gone()) self->arm_read();
      });
    });
    return;
  }
  if (failed) return end(failed.message());
  if (auto* open = in<session>()) open->grant_credit();
}

// --- the actor's messages -----------------------------------------------------------------------------------------

// On the sender's thread.
void connection::enter_inbox(caf::mailbox_element_ptr element) {
  {
    const std::lock_guard guard{inbox_mutex_};
    inbox_.push_back(std::move(element));
    if (std::exchange(inbox_scheduled_, true)) return;
  }
  drain_inbox_soon();
}

void connection::drain_inbox_soon() {
  boost::asio::post(worker_.io, [self = shared_from_this()] { self->guarded([&] { self->drain_inbox(); }); });
}

void connection::drain_inbox() {
  draining_.erase(draining_.begin(), draining_.begin() + static_cast<std::ptrdiff_t>(drained_));
  drained_ = 0;
  {
    const std::lock_guard guard{inbox_mutex_};
    if (draining_.empty()) {
      draining_.swap(inbox_);
    } else {
      std::move(inbox_.begin(), inbox_.end(), std::back_inserter(draining_));
      inbox_.clear();
    }
    inbox_scheduled_ = false;
  }
  if (!companion_) return;
  begin_turn();
  const auto keep = companion_;
  auto* companion = caf::actor_cast<caf::actor_companion*>(keep);
  while (drained_ < draining_.size() && !worker_.turn.is_over()) {
    const auto element = std::move(draining_[drained_++]);
    companion->activate(server_.node.system().dummy_execution_unit(), *element);
    if (thrown_) [[unlikely]]
      std::rethrow_exception(std::exchange(thrown_, nullptr));
    if (is_leaving()) [[unlikely]]
      change_phase();
    worker_.turn.spend(1);
  }
  if (drained_ < draining_.size()) {
    server_.turns_cut.fetch_add(1, std::memory_order_relaxed);
    const std::lock_guard guard{inbox_mutex_};
    if (!std::exchange(inbox_scheduled_, true)) drain_inbox_soon();
  } else {
    draining_.clear();
    drained_ = 0;
    if (draining_.capacity() > inbox_capacity_max) draining_.shrink_to_fit();
  }
  if (is_gone()) return;
  if (killed_ && in<closing>() == nullptr) {
    // The queues monitor the actor, and take back the messages that it held.
    log(node_context::severity::warning, "connection " + peer_ + " closed: its actor was killed");
    return close(reply_code::connection_forced, "the connection was killed", {});
  }
  resume_input();
}

void connection::on_reply(reply& message) {
  if (auto* open = in<session>()) [[likely]] {
    open->on(message);
  } else if (auto* opening = in<handshake>()) {
    opening->on_login(message);
  } else if (auto* last = in<closing>(); last != nullptr && message.token == last->removal) {
    // Its exclusive queues are gone: now the client may hear of our close.
    socket_.out().append(std::exchange(last->withheld, {}));
  }
}

// --- time ---------------------------------------------------------------------------------------------------------

void connection::begin_turn() { worker_.turn.begin(server_.settings.turn_max); }

void connection::arm_timer(std::chrono::milliseconds after) {
  socket_.call_after(after, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->guarded([&] { self->on_timer(); });
  });
}

void connection::on_timer() {
  if (is_gone()) return;
  if (in<handshake>() != nullptr) return end("the handshake was not finished in time");
  if (auto* last = in<closing>()) {
    if (last->withheld.empty()) {
      return end(last->by_client ? "the client left the socket open after connection.close"
                                 : "it did not reply to connection.close in time");
    }
    socket_.out().append(last->withheld);
    return end("its exclusive queues were not deleted in time", true);
  }
  if (heartbeat_.count() == 0) return;
  if (socket_.is_client_silent(may_read())) return end("no heartbeat was received for two intervals");
  if (socket_.add_heartbeat()) {
    write_out();
    if (is_gone()) return;
    socket_.forget_heartbeat();
  }
  socket_.shrink();
  arm_timer(heartbeat_ / 2);
}

void connection::continue_commit_later() {
  boost::asio::post(worker_.io, [self = shared_from_this()] {
    auto* open = self->in<session>();
    if (open == nullptr) return;
    self->begin_turn();
    self->guarded([&] {
      open->resume_commit();
      if (self->is_leaving()) self->change_phase();
      self->resume_input();
    });
  });
}

void connection::send_refusals_after(std::chrono::milliseconds delay) {
  const auto timer = std::make_shared<boost::asio::steady_timer>(worker_.io, delay);
  timer->async_wait([timer, weak = weak_from_this()](const auto&) {
    const auto self = weak.lock();
    auto* open = self ? self->template in<session>() : nullptr;
    if (open == nullptr) return;
    self->guarded([&] {
      open->send_refusals();
      self->write_out();
    });
  });
}

void connection::ask_quota_after(std::chrono::nanoseconds delay) {
  const auto timer = std::make_shared<boost::asio::steady_timer>(worker_.io, delay);
  timer->async_wait([timer, weak = weak_from_this()](const auto&) {
    const auto self = weak.lock();
    auto* open = self ? self->template in<session>() : nullptr;
    if (open == nullptr) return;
    open->on_quota_time();
    self->begin_turn();
    self->guarded([&] { self->resume_input(); });
  });
}

bool connection::wait_for_room(publish_budget& of) {
  return of.wait([weak = weak_from_this(), &of] {
    const auto self = weak.lock();
    if (!self) return false;
    boost::asio::post(self->worker_.io, [self, &of] { self->on_room(of); });
    return true;
  });
}

void connection::on_room(publish_budget& of) {
  if (auto* open = in<session>()) open->begin_room(of);
  if (!is_gone()) {
    begin_turn();
    guarded([this] { resume_input(); });
  }
  if (auto* open = in<session>()) open->end_room();
  of.done();
}

}  // namespace posthorn::amqp091
