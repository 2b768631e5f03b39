#include "client/broker_connection.hpp"

#include "base/typed_text.hpp"
#include "base/url.hpp"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <future>
#include <system_error>
#include <thread>
#include <utility>

namespace posthorn {

namespace {

using namespace std::chrono_literals;

// How often whoever waits looks whether it still should.
constexpr std::chrono::milliseconds look_interval = 100ms;

std::string reason(int code) { return std::generic_category().message(code); }

// Connects, but for no longer than `timeout`; 0, or what went wrong.
int connect_within(int fd, const addrinfo& to, std::chrono::milliseconds timeout,
                   const interruption* ended_by) {
  const int flags = ::fcntl(fd, F_GETFL);
  ::fcntl(fd, F_SETFL, flags | O_NONBLOCK);
  if (::connect(fd, to.ai_addr, to.ai_addrlen) != 0) {
    if (errno != EINPROGRESS) return errno;
    const auto give_up_at = std::chrono::steady_clock::now() + timeout;
    pollfd waiting{fd, POLLOUT, 0};
    while (true) {
      const auto left =
          std::chrono::ceil<std::chrono::milliseconds>(give_up_at - std::chrono::steady_clock::now());
      if (left.count() <= 0) return ETIMEDOUT;
      if (ended_by != nullptr && ended_by->is_wished()) return EINTR;
      const int ready = ::poll(&waiting, 1, static_cast<int>(std::min(left, look_interval).count()));
      if (ready > 0) break;
      if (ready == 0) continue;
      if (errno != EINTR) return errno;
    }
    int code = 0;
    socklen_t size = sizeof code;
    if (::getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &size) != 0) return errno;
    if (code != 0) return code;
  }
  ::fcntl(fd, F_SETFL, flags);
  return 0;
}

struct address_list {
  addrinfo* first = nullptr;
  int failure = 0;
  address_list() = default;
  ~address_list() {
    if (first != nullptr) ::freeaddrinfo(first);
  }
  address_list(const address_list&) = delete;
  address_list& operator=(const address_list&) = delete;
};

// A name server that does not answer is waited for by a thread that nobody waits for. Null: the wish to end came first.
std::shared_ptr<address_list> addresses_of(const amqp_address& address) {
  const auto found = std::make_shared<address_list>();
  const auto look_up = [found, host = address.host, port = address.port](int flags) {
    addrinfo hints{};
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = flags;
    found->failure = ::getaddrinfo(host.c_str(), port.c_str(), &hints, &found->first);
  };
  look_up(AI_NUMERICHOST);
  if (found->failure != EAI_NONAME) return found;
  std::promise<void> done;
  const auto is_done = done.get_future();
  std::thread{[look_up, d = std::move(done)]() mutable {
    look_up(0);
    d.set_value();
  }}.detach();
  while (is_done.wait_for(look_interval) != std::future_status::ready) {
    if (address.ended_by != nullptr && address.ended_by->is_wished()) return nullptr;
  }
  return found;
}

}  // namespace

result<amqp_address> parse_broker_uri(std::string_view uri, const uri_scheme& expected,
                                      const std::function<result<socket_cover::maker>()>& load_tls) {
  const std::string name{expected.name};
  const auto wrong = [&](std::string_view why) {
    return refused("the URI " + std::string{uri} + ' ' + std::string{why} + ": expected " + name +
                   "://USER:PASSWORD@HOST:PORT/VHOST");
  };
  const auto scheme = url_scheme(uri);
  const bool is_tls = scheme == name + 's';
  if (is_tls && !load_tls) return wrong("asks for TLS, which is not possible yet");
  if (!is_tls && scheme != name) return wrong("is not an " + in_capitals(name) + " URI");
  auto url = parse_url(uri);
  if (!url) {
    return wrong(url.error() == url_fault::port ? "has a port that is not a number"
                                                : "has a user that is not percent-encoded correctly");
  }
  amqp_address out;
  out.port = is_tls ? expected.tls_port : expected.port;
  // "amqp://host" leaves the virtual host open, "amqp://host/" too, as most clients read it.
  if (url->path.size() > 1) {
    auto vhost = percent_decode(std::string_view{url->path}.substr(1));
    if (!vhost) return wrong("has a virtual host that is not percent-encoded correctly");
    out.vhost = std::move(*vhost);
  }
  if (url->user) {
    out.user = std::move(*url->user);
    out.password = std::move(url->password);
  }
  if (!url->host.empty()) out.host = std::move(url->host);
  if (is_tls) {
    auto cover = load_tls();
    if (!cover) return cover.error();
    out.cover = std::move(*cover);
  }
  if (url->port) out.port = std::move(*url->port);
  return out;
}

result<void> broker_connection::connect(const amqp_address& address, std::string_view scheme) {
  answer_time_ = address.answer_time;
  ended_by_ = address.ended_by;
  const auto unreachable = [&](const std::string& why) {
    return error{errc::unreachable, "no broker answers at " + std::string{scheme} +
                                        (address.cover ? "s://" : "://") + address.host + ':' + address.port +
                                        ": is it running? (" + why + ')'};
  };
  const auto found = addresses_of(address);
  if (found == nullptr) return unreachable("interrupted");
  if (found->failure != 0) return unreachable(::gai_strerror(found->failure));
  std::string why = "it has no address";
  for (const auto* one = found->first; one != nullptr; one = one->ai_next) {
    const int fd = ::socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
      why = reason(errno);
      continue;
    }
    if (const int failure = connect_within(fd, *one, address.answer_time, address.ended_by); failure != 0) {
      why = reason(failure);
      ::close(fd);
      continue;
    }
    fd_ = fd;
    const int yes = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    if (address.cover) {
      auto covered = address.cover(fd, address);
      if (!covered) return covered.error();
      cover_ = std::move(*covered);
    }
    return {};
  }
  return unreachable(why);
}

broker_connection::~broker_connection() {
  if (fd_ >= 0) ::close(fd_);
}

error broker_connection::gone(std::string why) {
  return {errc::unreachable, "the broker closed the connection: " + std::move(why)};
}

result<void> broker_connection::may_wait() const {
  if (ended_by_ == nullptr || !ended_by_->is_overdue()) return {};
  return error{errc::unreachable, "interrupted while the broker did not answer"};
}

std::ptrdiff_t broker_connection::send_once(std::string_view bytes) {
  return cover_ ? cover_->send(bytes) : ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

std::string broker_connection::reason_of(int code) const { return cover_ ? cover_->failure() : reason(code); }

result<void> broker_connection::send(std::string_view bytes) {
  auto give_up_at = std::chrono::steady_clock::now() + answer_time_;
  while (!bytes.empty()) {
    const auto count = send_once(bytes);
    if (count > 0) {
      bytes.remove_prefix(static_cast<std::size_t>(count));
      give_up_at = std::chrono::steady_clock::now() + answer_time_;
      continue;
    }
    if (errno == EINTR) continue;
    if (errno != EAGAIN) return why_gone(errno);
    if (auto ok = may_wait(); !ok) return ok;
    if (std::chrono::steady_clock::now() > give_up_at) {
      return error{
          errc::unreachable,
          "the broker accepted no data for " + std::to_string(answer_time_.count()) + " ms" +
              (is_blocked_ ? ": it is blocking publishers (" + blocked_reason_ + ')' : std::string{})};
    }
    pollfd waiting{fd_, POLLIN | POLLOUT, 0};
    if (::poll(&waiting, 1, static_cast<int>(look_interval.count())) < 0 && errno != EINTR)
      return gone(reason(errno));
    if ((waiting.revents & (POLLIN | POLLHUP | POLLERR)) != 0) {
      if (auto received = fill(); !received) return received.error();
    }
  }
  return {};
}

result<bool> broker_connection::receive(std::chrono::milliseconds timeout) {
  pollfd waiting{fd_, POLLIN, 0};
  const int ready = ::poll(&waiting, 1, static_cast<int>(timeout.count()));
  if (ready < 0 && errno != EINTR) return gone(reason(errno));
  return ready > 0 ? fill() : result<bool>{false};
}

result<void> broker_connection::send_some(std::string_view& rest) {
  while (!rest.empty()) {
    const auto count = send_once(rest);
    if (count > 0) {
      rest.remove_prefix(static_cast<std::size_t>(count));
      continue;
    }
    if (errno == EAGAIN) return {};
    if (errno != EINTR) return why_gone(errno);
  }
  return {};
}

// Why the other side closed may stand in what it sent before.
error broker_connection::why_gone(int code) {
  if (auto received = fill(); received && *received) {
    if (auto read = discard_input(); !read) return read.error();
  }
  return gone(reason_of(code));
}

// Reads what there is behind what was received before. What was looked at makes room for it; a frame that needs more
// room gets it.
result<bool> broker_connection::fill() {
  if (at_ == end_) at_ = end_ = 0;
  if (capacity_ - end_ < receive_size_) {
    const auto kept = end_ - at_;
    if (capacity_ - kept < receive_size_) {
      const auto capacity = std::max(kept * 2, receive_size_ + kept);
      auto larger = std::make_unique_for_overwrite<char[]>(capacity);
      if (kept != 0) std::memcpy(larger.get(), received_.get() + at_, kept);
      received_ = std::move(larger);
      capacity_ = capacity;
    } else if (kept != 0) {
      std::memmove(received_.get(), received_.get() + at_, kept);
    }
    at_ = 0;
    end_ = kept;
  }
  const std::span room{received_.get() + end_, capacity_ - end_};
  const auto count = cover_ ? cover_->receive(room) : ::recv(fd_, room.data(), room.size(), MSG_DONTWAIT);
  if (count > 0) {
    end_ += static_cast<std::size_t>(count);
    return true;
  }
  if (count == 0) return gone("without a word");
  if (errno == EAGAIN || errno == EINTR) return false;
  return gone(reason_of(errno));
}

void broker_connection::shrink() {
  if (at_ != end_) return;
  received_.reset();
  capacity_ = at_ = end_ = 0;
}

result<void> broker_connection::await(std::string_view awaited, std::chrono::steady_clock::time_point since) {
  if (std::chrono::steady_clock::now() > since + answer_time_) {
    return error{errc::unreachable, "the broker did not answer with " + std::string{awaited} + " within " +
                                        std::to_string(answer_time_.count()) + " ms"};
  }
  if (auto ok = may_wait(); !ok) return ok;
  if (auto received = receive(std::min(look_interval, answer_time_)); !received) return received.error();
  return {};
}

}  // namespace posthorn
