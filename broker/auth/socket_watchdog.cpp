#include "broker/auth/socket_watchdog.hpp"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <future>
#include <system_error>

namespace posthorn {
namespace {

constexpr std::chrono::milliseconds watchdog_tick{20};

using host_addresses = result<std::shared_ptr<addrinfo>>;

host_addresses look_up_host(const std::string& host, std::uint16_t port, int flags) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (const int code = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found); code != 0)
    return error{errc::unreachable, std::string{"cannot resolve the host name: "} + ::gai_strerror(code)};
  return std::shared_ptr<addrinfo>{found, &::freeaddrinfo};
}

// getaddrinfo cannot be interrupted, so it runs on a thread that the caller can abandon. The resolver's timeout ends that thread.
host_addresses look_up_host_until(const std::string& host, std::uint16_t port,
                                  socket_watchdog::deadline until, const std::atomic<bool>& is_cancelled) {
  if (auto numeric = look_up_host(host, port, AI_NUMERICHOST)) return numeric;
  std::packaged_task<host_addresses()> lookup{[host, port] { return look_up_host(host, port, 0); }};
  auto found = lookup.get_future();
  try {
    std::thread{std::move(lookup)}.detach();
  } catch (const std::system_error& failure) {
    return overloaded(std::string{"cannot start a thread: "} + failure.what());
  }
  while (found.wait_for(watchdog_tick) != std::future_status::ready) {
    if (is_cancelled || std::chrono::steady_clock::now() >= until)
      return error{errc::unreachable, "cannot resolve the host name"};
  }
  return found.get();
}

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
  const auto addresses = look_up_host_until(host, port, until, is_cancelled_);
  if (!addresses) return addresses.error();
  int failure = ECANCELED;
  for (const auto* at = addresses->get(); at != nullptr && !is_cancelled_; at = at->ai_next) {
    const int descriptor = ::socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (descriptor < 0) {
      failure = errno;
      continue;
    }
    auto made = std::make_unique<watched_socket>(*this, descriptor);
    // A silent address must leave time for the next one.
    const auto now = std::chrono::steady_clock::now();
    made->expire_at(at->ai_next == nullptr ? until : now + (until - now) / 3);
    if (::connect(descriptor, at->ai_addr, at->ai_addrlen) == 0) {
      made->expire_at(until);
      const int on = 1;
      ::setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      return {std::move(made)};
    }
    failure = errno;
  }
  return error{errc::unreachable, "cannot connect: " + std::generic_category().message(failure)};
}

// A shutdown has no effect before connect() has begun, so it is repeated at each tick.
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
