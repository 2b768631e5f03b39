#include "client/broker_connection.hpp"

#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "net/connector.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

namespace posthorn {

namespace {

using namespace std::chrono_literals;

// How often whoever waits looks whether it still should.
constexpr std::chrono::milliseconds look_interval = 100ms;

std::string reason(int code) { return std::generic_category().message(code); }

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
  const auto is_interrupted = [this] { return ended_by_ != nullptr && ended_by_->is_wished(); };
  const auto connected = net::connect_blocking(address.host, address.port,
                                               {.timeout = address.answer_time,
                                                .is_cancelled = is_interrupted,
                                                .includes_lookup = false,
                                                .first_address = address.first_address});
  if (!connected) return unreachable(is_interrupted() ? "interrupted" : connected.error().code.message());
  fd_ = *connected;
  if (!address.cover) return {};
  auto covered = address.cover(fd_, address);
  if (!covered) return covered.error();
  cover_ = std::move(*covered);
  return {};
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
