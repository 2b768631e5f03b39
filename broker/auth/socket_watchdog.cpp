#include "broker/auth/socket_watchdog.hpp"

#include "net/connector.hpp"

#include <sys/socket.h>
#include <unistd.h>

namespace posthorn {
namespace {

constexpr std::chrono::milliseconds watchdog_tick{20};

}  // namespace

socket_watchdog::watched_socket::~watched_socket() {
  const std::lock_guard lock{owner_.mutex_};
  owner_.deadlines_.erase(descriptor_);
  ::close(descriptor_);
}

void socket_watchdog::watched_socket::expire_at(deadline until) {
  const std::lock_guard lock{owner_.mutex_};
  owner_.deadlines_[descriptor_] = until;
  owner_.changed_.notify_one();
}

socket_watchdog::socket_watchdog() : thread_{[this] { watch(); }} {}

socket_watchdog::~socket_watchdog() {
  {
    const std::lock_guard lock{mutex_};
    is_ending_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

result<std::unique_ptr<socket_watchdog::watched_socket>> socket_watchdog::connect(const std::string& host,
                                                                                  std::uint16_t port,
                                                                                  deadline until) {
  const auto connected = net::connect_blocking(
      host, std::to_string(port),
      {until - std::chrono::steady_clock::now(), [this] { return is_cancelled_.load(); }});
  if (!connected) {
    const auto [code, is_lookup] = connected.error();
    return error{errc::unreachable,
                 (is_lookup ? "cannot resolve the host name: " : "cannot connect: ") + code.message()};
  }
  auto made = std::make_unique<watched_socket>(*this, *connected);
  made->expire_at(until);
  return {std::move(made)};
}

void socket_watchdog::watch() {
  std::unique_lock lock{mutex_};
  while (!is_ending_) {
    const auto now = std::chrono::steady_clock::now();
    for (const auto& [descriptor, until] : deadlines_) {
      if (is_cancelled_ || now >= until) ::shutdown(descriptor, SHUT_RDWR);
    }
    if (deadlines_.empty())
      changed_.wait(lock);
    else
      changed_.wait_for(lock, watchdog_tick);
  }
}

}  // namespace posthorn
