#include "cluster/links/connection.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "cluster/links/loop.hpp"
#include "cluster/links/non_peer_client.hpp"

#include <sys/socket.h>
#include <boost/asio/post.hpp>

namespace posthorn::cluster::linking {
namespace {

constexpr std::size_t handshake_size_max = std::size_t{64} << 10U;
constexpr std::chrono::seconds handshake_time_max{5};
// A faulty path may pass handshakes and nothing else. Its tunnel then still works for most of the time.
constexpr std::chrono::seconds tunnel_time_min{5};
// A smaller transfer is not worth two thread switches. Lending the others takes about two fifths off the cluster
// thread's time for a replicated message of 1 KiB.
constexpr std::size_t lent_size_min = std::size_t{64} << 10U;
constexpr unsigned size_check_count = 16;

bool would_block() noexcept { return errno == EAGAIN || errno == EINTR; }

std::string_view as_text(std::span<const std::byte> octets) {
  return {reinterpret_cast<const char*>(octets.data()), octets.size()};
}

}  // namespace

connection::connection(connection_context& context, tcp::socket socket,
                       std::optional<std::size_t> lane_wanted, outcome_handler on_outcome,
                       std::size_t key_index)
    : context_{context},
      socket_{std::move(socket)},
      lane_wanted_{lane_wanted},
      on_outcome_{std::move(on_outcome)},
      tls_{context.proof, lane_wanted.has_value(), key_index} {}

template <class Work>
void connection::guarded(direction during, Work&& work) {
  try {
    std::forward<Work>(work)();
  } catch (...) {
    // The owner failed while it cleaned up after this connection, so there is nothing left to close.
    if (phase_ == phase::closed) throw;
    if (phase_ != phase::carrying) return fail(refused("an internal error: " + current_exception_text()));
    close();
    context_.owner.on_exception(*this, during, arrived_);
  }
}

void connection::dial(const tcp::endpoint& to) {
  // The port that the system picks for this end may be one on which a node is about to listen.
  boost::system::error_code ignored;
  socket_.open(to.protocol(), ignored);
  socket_.set_option(tcp::socket::reuse_address{true}, ignored);
  socket_.async_connect(to, [self = shared_from_this(), to](boost::system::error_code failure) {
    self->guarded(direction::reading, [&] { self->on_connected(to, failure); });
  });
}

void connection::on_connected(const tcp::endpoint& to, boost::system::error_code failure) {
  if (phase_ == phase::closed) return;
  // TCP may connect a socket with itself where nobody listens.
  if (!failure && socket_.local_endpoint(failure) == to) failure = boost::asio::error::connection_refused;
  if (failure == boost::asio::error::connection_refused)
    return fail({errc::unreachable, nobody_listens, error_detail::connection_refused});
  if (failure) return fail({errc::unreachable, failure.message()});
  begin_handshake();
}

void connection::begin() {
  guarded(direction::reading, [this] { begin_handshake(); });
}

void connection::begin_in_tunnel(std::function<std::size_t(std::string_view)> send) {
  tunnel_ = std::move(send);
  guarded(direction::reading, [this] { hand_on(decode({})); });
}

void connection::on_tunnel_data(std::span<const std::byte> wire) {
  if (!is_closed() && !wire.empty()) guarded(direction::reading, [&] { on_received(wire); });
}

void connection::on_tunnel_room() {
  if (will_flush_) guarded(direction::writing, [this] { flush(); });
}

void connection::leave_tunnel() {
  const auto self = shared_from_this();
  fail({errc::unreachable, "its tunnel was closed"});
}

bool connection::yields_to_direct() const noexcept { return is_in_tunnel() && age_ >= tunnel_time_min; }

void connection::begin_handshake() {
  boost::system::error_code failure;
  socket_.non_blocking(true, failure);
  if (!failure) socket_.set_option(tcp::no_delay{true}, failure);
  if (failure) return fail({errc::unreachable, failure.message()});
  has_begun_ = true;
  silence_ = {};
  if (const auto begun = decode({}); !begun) return fail(begun.error());
  flush_soon();
  wait_for_octets();
}

// Each round of the loop reads once from each socket, so that bulk takes turns with small frames.
void connection::wait_for_octets() {
  if (phase_ == phase::closed) return;
  socket_.async_wait(tcp::socket::wait_read, [self = shared_from_this()](boost::system::error_code) {
    self->guarded(direction::reading, [&] { self->on_readable(); });
  });
}

void connection::on_readable() {
  is_read_deferred_ = is_lent_;
  if (is_lent_) return;
  if (size_checks_left_ != 0 && phase_ == phase::carrying && context_.link_threads) {
    --size_checks_left_;
    boost::system::error_code ignored;
    if (socket_.available(ignored) >= lent_size_min) return lend(direction::reading, 0);
  }
  receive();
  wait_for_octets();
}

void connection::receive() {
  if (phase_ == phase::closed) return;
  boost::system::error_code failure;
  const auto size = socket_.read_some(boost::asio::buffer(context_.wire), failure);
  if (failure == boost::asio::error::would_block) return;
  if (failure) {
    return fail(
        {errc::unreachable, handshake_size_ == 0
                                ? "it closed the connection without a response: is that its --cluster port?"
                                : "the connection was closed"});
  }
  on_received(std::span{context_.wire}.first(size));
}

void connection::on_received(std::span<const std::byte> wire) {
  silence_ = {};
  const auto size = wire.size();
  if (phase_ == phase::carrying) {
    counted_->received += size;
    if (size >= lent_size_min) size_checks_left_ = size_check_count;
  } else {
    handshake_size_ += size;
    if (handshake_size_ == size && turns_stranger_away(wire)) return;
    if (handshake_size_ > handshake_size_max) return fail(refused("its handshake is too long"));
  }
  hand_on(decode(wire));
}

connection::transferred connection::receive_and_decrypt(int descriptor) {
  thread_local std::vector<std::byte> buffer(connection_context::transfer_size);
  const auto received = ::recv(descriptor, buffer.data(), buffer.size(), MSG_DONTWAIT);
  if (received <= 0) return {.is_broken = received == 0 || !would_block()};
  transferred out{.wire_size = static_cast<std::size_t>(received)};
  for (std::span<const std::byte> wire{buffer.data(), out.wire_size}; !wire.empty();) {
    const auto size = tls_.read(wire, std::span{*plain_}.subspan(out.plain_size));
    if (!size) out.tls = size.error();
    if (!size || *size == 0) break;
    out.plain_size += *size;
  }
  return out;
}

void connection::on_decrypted(const transferred& done) {
  if (done.is_broken) return fail({errc::unreachable, "the connection was closed"});
  silence_ = {};
  size_checks_left_ = size_check_count;
  counted_->received += done.wire_size;
  fault_site("link.reading", other().node.name);
  const auto taken = lane_->read(std::span{*plain_}.first(done.plain_size), time_since_boot(), arrived_);
  hand_on(taken ? done.tls : taken);
  wait_for_octets();
}

void connection::hand_on(const result<void>& decoded) {
  // The flush is posted behind the work that these frames cause, so that all responses share a packet.
  const bool was_flush_due = std::exchange(will_flush_, true);
  // The lane has counted these frames, so they are delivered even if the connection has failed behind them.
  if (phase_ == phase::carrying) context_.owner.on_frames(*this, arrived_);
  will_flush_ = was_flush_due;
  arrived_.clear();
  if (!decoded) return is_shaking_hands() ? linger(decoded.error()) : fail(decoded.error());
  if (!tls_.output().empty() || (lane_ != nullptr && lane_->wants_to_write())) flush_soon();
}

bool connection::turns_stranger_away(std::span<const std::byte> first) {
  const auto who = non_peer_client_of(as_text(first));
  if (!who) return false;
  if (!lane_wanted_) tls_.output() = who->answer;
  linger(refused(
      "it speaks " + who->speaks +
      (lane_wanted_
           ? ": use that node's --cluster port"
           : ", but this port is for the nodes of the cluster: clients use the --amqp and --http ports")));
  return true;
}

result<void> connection::decode(std::span<const std::byte> wire) {
  const auto now = time_since_boot();
  while (phase_ != phase::lingering && phase_ != phase::closed) {
    const auto size = tls_.read(wire, context_.plain);
    if (!size) return size.error();
    if (phase_ == phase::securing && tls_.is_secure()) {
      phase_ = phase::agreeing;
      context_.owner.on_secure(*this);
    }
    if (*size == 0) break;
    const auto plain = std::span{context_.plain}.first(*size);
    if (phase_ == phase::carrying) fault_site("link.reading", other().node.name);
    auto taken = phase_ == phase::carrying ? lane_->read(plain, now, arrived_) : read_greetings(plain);
    if (!taken || wire.empty()) return taken;
  }
  return {};
}

result<void> connection::read_greetings(std::span<const std::byte> plain) {
  greetings_in_ += as_text(plain);
  while (phase_ == phase::agreeing) {
    const auto message = take_greeting(greetings_in_);
    if (!message) return message.error();
    if (!*message) break;
    const auto* first = std::get_if<hello>(&**message);
    if ((first != nullptr) == other_.has_value()) return refused("its handshake is out of order");
    if (first != nullptr) other_ = *first;
    context_.owner.on_greeting(*this, **message);
  }
  if (phase_ != phase::carrying) return {};
  const auto rest = std::exchange(greetings_in_, {});
  return lane_->read(std::as_bytes(std::span{rest}), time_since_boot(), arrived_);
}

void connection::say(const handshake_message& message) {
  greetings_out_ += encode(message);
  flush_soon();
}

void connection::flush_soon() {
  if (std::exchange(will_flush_, true)) return;
  boost::asio::post(socket_.get_executor(), [self = shared_from_this()] {
    self->guarded(direction::writing, [&] { self->flush(); });
  });
}

void connection::flush() {
  is_flush_deferred_ = is_lent_;
  if (is_lent_ || phase_ == phase::closed) return;
  if (const auto greetings = std::exchange(greetings_out_, {}); !greetings.empty()) {
    if (const auto written = tls_.write(std::as_bytes(std::span{greetings})); !written)
      return fail(written.error());
  }
  const auto now = time_since_boot();
  std::size_t size = 0;
  while (lane_ != nullptr && lane_->wants_to_write() &&
         tls_.output().size() + size < connection_context::transfer_size)
    size += lane_->write(std::span{*plain_}.subspan(size, tls_stream::record_size_max), now);
  if (lane_ != nullptr) fault_site("link.writing", other().node.name);
  if (size >= lent_size_min && context_.link_threads && !tunnel_) return lend(direction::writing, size);
  on_sent(encrypt_and_send(socket_.native_handle(), size));
}

connection::transferred connection::encrypt_and_send(int descriptor, std::size_t plain_size) {
  for (std::size_t at = 0; at < plain_size; at += tls_stream::record_size_max) {
    auto written =
        tls_.write(std::span{*plain_}.subspan(at, std::min(plain_size - at, tls_stream::record_size_max)));
    if (!written) return {.tls = std::move(written)};
  }
  const auto rest = std::string_view{tls_.output()}.substr(output_sent_);
  if (tunnel_) return {.wire_size = tunnel_(rest)};
  const auto sent =
      rest.empty() ? 0 : ::send(descriptor, rest.data(), rest.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent < 0) return {.is_broken = !would_block()};
  return {.wire_size = static_cast<std::size_t>(sent)};
}

// `will_flush_` stays set until all output is sent.
void connection::on_sent(const transferred& done) {
  if (!done.tls) return fail(done.tls.error());
  // The reading side finds a broken connection, too, after the last words that have come by it.
  if (done.is_broken) return;
  auto& output = tls_.output();
  if (counted_ != nullptr) counted_->sent += done.wire_size;
  output_sent_ += done.wire_size;
  if (output_sent_ < output.size()) {
    if (tunnel_) return;
    socket_.async_wait(tcp::socket::wait_write, [self = shared_from_this()](boost::system::error_code) {
      self->guarded(direction::writing, [&] { self->flush(); });
    });
    return;
  }
  output.clear();
  output_sent_ = 0;
  will_flush_ = false;
  boost::system::error_code ignored;
  if (phase_ == phase::lingering) socket_.shutdown(tcp::socket::shutdown_send, ignored);
  if (lane_ != nullptr && lane_->wants_to_write()) flush_soon();
}

void connection::lend(direction during, std::size_t plain_size) {
  expects(!is_lent_ && phase_ == phase::carrying,
          "one link thread at a time borrows an established connection");
  auto transfer = [self = shared_from_this(), back = socket_.get_executor(),
                   descriptor = socket_.native_handle(), during, plain_size]() mutable {
    transferred done;
    std::optional<std::string> thrown;
    try {
      done = during == direction::reading ? self->receive_and_decrypt(descriptor)
                                          : self->encrypt_and_send(descriptor, plain_size);
    } catch (...) {
      thrown = current_exception_text();
    }
    boost::asio::post(
        back, [owner = std::move(self), during, done, thrown] { owner->take_back(during, done, thrown); });
  };
  boost::asio::post(*context_.link_threads, std::move(transfer));
  is_lent_ = true;
}

void connection::take_back(direction during, const transferred& done,
                           const std::optional<std::string>& thrown) {
  is_lent_ = false;
  if (phase_ == phase::closed) return close();
  guarded(during, [&] {
    if (thrown) throw std::runtime_error{*thrown};
    during == direction::reading ? on_decrypted(done) : on_sent(done);
  });
  if (is_read_deferred_) guarded(direction::reading, [this] { on_readable(); });
  if (is_flush_deferred_) guarded(direction::writing, [this] { flush(); });
}

void connection::pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max) {
  const auto self = shared_from_this();
  age_ += passed;
  silence_ += passed;
  // The other side is not judged by what this side has not read yet.
  if (is_lent_) return;
  if (tunnel_) silence_max *= 2;  // It has two hops.
  if (silence_ > silence_max && has_begun_) guarded(direction::reading, [this] { receive(); });
  if (silence_ > silence_max || (is_shaking_hands() && age_ > handshake_time_max))
    fail({errc::unreachable, "it does not respond"});
}

void connection::tell(const result<store_id>& outcome) {
  if (const auto told = std::exchange(on_outcome_, nullptr)) told(outcome);
}

void connection::linger(const result<store_id>& outcome) {
  phase_ = phase::lingering;
  flush_soon();
  tell(outcome);
}

void connection::carry(lane& frames, traffic& counted) {
  plain_ = std::make_unique_for_overwrite<plain_buffer>();
  phase_ = phase::carrying;
  lane_ = &frames;
  counted_ = &counted;
  flush_soon();
  tell(other().node.store);
}

void connection::close() {
  phase_ = phase::closed;
  lane_ = nullptr;
  counted_ = nullptr;
  boost::system::error_code ignored;
  // The number of the descriptor must not be reused while a link thread has it.
  if (is_lent_) {
    socket_.shutdown(tcp::socket::shutdown_both, ignored);
  } else {
    socket_.close(ignored);
  }
}

void connection::fail(const error& why) {
  const auto before = phase_;
  close();
  if (before == phase::carrying)
    context_.owner.on_cut(*this, why);
  else if (before != phase::closed)
    tell(why);
}

}  // namespace posthorn::cluster::linking
