#include "net/connector.hpp"

#include <sys/socket.h>
#include <unistd.h>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <cerrno>
#include <deque>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn::net {

class connector::attempts : public std::enable_shared_from_this<attempts> {
public:
  attempts(boost::asio::io_context& io, handler on_done, std::size_t first_address)
      : io_{io}, on_done_{std::move(on_done)}, timer_{io}, first_address_{first_address} {}

  void start(const std::string& host, const std::string& port) {
    // Only a pending wait keeps `io_` running during the lookup.
    timer_.expires_at(std::chrono::steady_clock::time_point::max());
    timer_.async_wait([](error_code) {});
    const auto deliver = [gate = gate_, io = &io_, weak = weak_from_this()](const lookup& found) {
      const std::lock_guard lock{gate->mutex};
      if (!gate->is_open) return;
      boost::asio::post(*io, [weak, found] {
        if (const auto self = weak.lock()) self->on_resolved(found);
      });
    };
    if (const auto numeric = look_up(host, port, tcp::resolver::numeric_host)) return deliver(numeric);
    try {
      std::thread{[deliver, host, port] { deliver(look_up(host, port, {})); }}.detach();
    } catch (const std::system_error& failure) {
      deliver(error_code{failure.code().value(), boost::system::system_category()});
    }
  }

  // Returns the handler, or null if the attempts have ended before.
  handler end() {
    const std::lock_guard lock{gate_->mutex};
    gate_->is_open = false;
    error_code ignored;
    timer_.cancel();
    for (auto& socket : sockets_) socket.close(ignored);
    return std::exchange(on_done_, nullptr);
  }

  [[nodiscard]] bool is_resolving() const noexcept { return addresses_.empty(); }

private:
  using tcp = boost::asio::ip::tcp;
  using error_code = boost::system::error_code;
  using lookup = boost::system::result<std::vector<tcp::endpoint>>;
  static constexpr std::chrono::milliseconds attempt_delay{250};

  // getaddrinfo cannot be interrupted, so its thread may outlive `io_`. It posts only while this is open.
  struct lookup_gate {
    std::mutex mutex;
    bool is_open = true;
  };

  // IPv6 and IPv4 alternate in the result, because a broken route silences all addresses of one family.
  static lookup look_up(const std::string& host, const std::string& port, tcp::resolver::flags flags) {
    boost::asio::io_context unused;
    error_code failed;
    std::vector<tcp::endpoint> out;
    for (const auto& one : tcp::resolver{unused}.resolve(host, port, flags, failed))
      out.push_back(one.endpoint());
    if (out.empty()) return failed ? failed : error_code{boost::asio::error::host_not_found};
    for (auto at = out.begin() + 1; at != out.end(); ++at) {
      const auto previous = (at - 1)->protocol();
      const auto other =
          std::find_if(at, out.end(), [&](const auto& one) { return one.protocol() != previous; });
      if (other == out.end()) break;
      std::rotate(at, other, other + 1);
    }
    return out;
  }

  static error_code open(tcp::socket& socket, tcp protocol) {
    const int descriptor = ::socket(protocol.family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0) return {errno, boost::system::system_category()};
    error_code failed;
    socket.assign(protocol, descriptor, failed);
    if (failed)
      ::close(descriptor);
    else
      socket.set_option(tcp::no_delay{true}, failed);
    return failed;
  }

  void on_resolved(const lookup& found) {
    if (!found) return finish(connect_failure{found.error(), true});
    addresses_ = *found;
    const auto first = static_cast<std::ptrdiff_t>(first_address_ % addresses_.size());
    std::rotate(addresses_.begin(), addresses_.begin() + first, addresses_.end());
    try_next();
  }

  void try_next() {
    if (!on_done_ || sockets_.size() == addresses_.size()) return;
    const auto& address = addresses_[sockets_.size()];
    auto& socket = sockets_.emplace_back(io_);
    if (const auto failed = open(socket, address.protocol())) return on_attempted(socket, failed);
    const auto self = shared_from_this();
    socket.async_connect(address, [self, &socket](error_code failed) { self->on_attempted(socket, failed); });
    timer_.expires_after(attempt_delay);
    timer_.async_wait([self](error_code cancelled) {
      if (!cancelled) self->try_next();
    });
  }

  void on_attempted(tcp::socket& socket, error_code failed) {
    if (!failed) return finish(std::move(socket));
    // A host that refuses says more than an address family without a route.
    if (failure_ != boost::asio::error::connection_refused) failure_ = failed;
    socket.close(failed);
    if (++failed_count_ == addresses_.size()) return finish(connect_failure{failure_});
    try_next();
  }

  void finish(outcome how) {
    if (const auto on_done = end()) on_done(std::move(how));
  }

  boost::asio::io_context& io_;
  handler on_done_;
  boost::asio::steady_timer timer_;
  const std::size_t first_address_;
  const std::shared_ptr<lookup_gate> gate_ = std::make_shared<lookup_gate>();
  std::vector<tcp::endpoint> addresses_;
  std::deque<tcp::socket> sockets_;  // one for each address that was tried
  std::size_t failed_count_ = 0;
  error_code failure_;
};

connector::connector(boost::asio::io_context& io, const std::string& host, const std::string& port,
                     handler on_done, std::size_t first_address)
    : attempts_{std::make_shared<attempts>(io, std::move(on_done), first_address)} {
  attempts_->start(host, port);
}

connector::~connector() { attempts_->end(); }

bool connector::is_resolving() const noexcept { return attempts_->is_resolving(); }

boost::system::result<int, connect_failure> connect_blocking(const std::string& host, const std::string& port,
                                                             const connect_limits& limits) {
  using clock = std::chrono::steady_clock;
  constexpr std::chrono::milliseconds poll_interval{20};
  // Asio throws when the process has no file descriptors left.
  try {
    boost::asio::io_context io{1};
    std::optional<connector::outcome> done;
    const connector running{io, host, port, [&done](connector::outcome how) { done.emplace(std::move(how)); },
                            limits.first_address};
    for (auto since = clock::now();;) {
      const bool is_timed = limits.includes_lookup || !running.is_resolving();
      const bool was_idle = io.run_one_for(poll_interval) == 0;
      if (done) break;
      if (!is_timed) since = clock::now();
      if (limits.is_cancelled && limits.is_cancelled())
        return connect_failure{boost::asio::error::operation_aborted, running.is_resolving()};
      if (was_idle && clock::now() - since >= limits.timeout)
        return connect_failure{boost::asio::error::timed_out, running.is_resolving()};
    }
    if (done->has_error()) return done->error();
    auto& socket = **done;
    socket.native_non_blocking(false);
    return socket.release();
  } catch (const boost::system::system_error& failure) {
    return connect_failure{failure.code()};
  }
}

}  // namespace posthorn::net
