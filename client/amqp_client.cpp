#include "client/amqp_client.hpp"

#include "base/url.hpp"
#include "mailbox/message/field_table.hpp"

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

namespace amqp = amqp091;

namespace {

using namespace std::chrono_literals;

// How often whoever waits looks whether it still should.
constexpr std::chrono::milliseconds look_interval = 100ms;

std::string reason(int code) { return std::generic_category().message(code); }

error gone(std::string why) {
  return {errc::unreachable, "the broker closed the connection: " + std::move(why)};
}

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

result<amqp_address> parse_amqp_uri(std::string_view uri) { return parse_amqp_uri(uri, nullptr); }

result<amqp_address> parse_amqp_uri(std::string_view uri,
                                    const std::function<result<socket_cover::maker>()>& load_tls) {
  const auto wrong = [&](std::string_view why) {
    return refused("the URI " + std::string{uri} + ' ' + std::string{why} +
                   ": expected amqp://USER:PASSWORD@HOST:PORT/VHOST");
  };
  const auto scheme = url_scheme(uri);
  const bool is_tls = scheme == "amqps";
  if (is_tls && !load_tls) return wrong("asks for TLS, which is not possible yet");
  if (!is_tls && scheme != "amqp") return wrong("is not an AMQP URI");
  auto url = parse_url(uri);
  if (!url) {
    return wrong(url.error() == url_fault::port ? "has a port that is not a number"
                                                : "has a user that is not percent-encoded correctly");
  }
  amqp_address out;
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
    out.port = "5671";
  }
  if (url->port) out.port = std::move(*url->port);
  return out;
}

result<std::unique_ptr<amqp_client>> amqp_client::open(const amqp_address& address) {
  const auto unreachable = [&](const std::string& why) {
    return error{errc::unreachable, std::string{"no broker answers at "} +
                                        (address.cover ? "amqps://" : "amqp://") + address.host + ':' +
                                        address.port + ": is it running? (" + why + ')'};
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
    std::unique_ptr<amqp_client> made{new amqp_client{fd}};
    made->answer_time_ = address.answer_time;
    made->ended_by_ = address.ended_by;
    if (const int failure = connect_within(fd, *one, address.answer_time, address.ended_by); failure != 0) {
      why = reason(failure);
      continue;
    }
    const int yes = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    if (address.cover) {
      auto covered = address.cover(fd, address);
      if (!covered) return covered.error();
      made->cover_ = std::move(*covered);
    }
    if (auto done = made->handshake(address); !done) return done.error();
    return made;
  }
  return unreachable(why);
}

amqp_client::~amqp_client() { ::close(fd_); }

result<void> amqp_client::handshake(const amqp_address& address) {
  namespace method = amqp::method;
  amqp::buffer bytes{amqp::protocol_header.data(), amqp::protocol_header.size()};
  if (auto sent = send(bytes); !sent) return sent;
  if (auto ok = expect(amqp::id_of<method::connection_start>); !ok) return ok;

  field_table capabilities;
  capabilities.add("publisher_confirms", field_value::of_bool(true));
  capabilities.add("basic.nack", field_value::of_bool(true));
  capabilities.add("connection.blocked", field_value::of_bool(true));
  capabilities.add("consumer_cancel_notify", field_value::of_bool(true));
  capabilities.add("authentication_failure_close", field_value::of_bool(true));
  field_table properties;
  properties.add("product", field_value::of_string("posthorn"));
  if (!address.connection_name.empty())
    properties.add("connection_name", field_value::of_string(address.connection_name));
  properties.add("capabilities", field_value::of_table(std::move(capabilities)));
  const auto client_properties = table_body(properties);
  const std::string plain = std::string{'\0'} + address.user + '\0' + address.password;
  method::connection_start_ok start_ok;
  start_ok.client_properties = as_bytes(client_properties);
  start_ok.mechanism = "PLAIN";
  start_ok.response = plain;
  start_ok.locale = "en_US";
  bytes.clear();
  amqp::encode(0, start_ok, bytes);
  if (auto sent = send(bytes); !sent) return sent;

  if (auto ok = expect(amqp::id_of<method::connection_tune>); !ok) return ok;
  method::connection_tune tune;
  if (!amqp::decode_as(answer_, tune)) return gone("its connection.tune is malformed");
  frame_max_ = tune.frame_max == 0 ? 131072 : std::min<std::uint32_t>(tune.frame_max, 131072);
  channel_max_ = tune.channel_max;
  bytes.clear();
  method::connection_tune_ok tune_ok;
  tune_ok.channel_max = tune.channel_max;
  tune_ok.frame_max = frame_max_;
  tune_ok.heartbeat = static_cast<std::uint16_t>(address.heartbeat.count());
  amqp::encode(0, tune_ok, bytes);
  method::connection_open open;
  open.virtual_host = address.vhost;
  amqp::encode(0, open, bytes);
  if (auto sent = send(bytes); !sent) return sent;
  if (auto ok = expect(amqp::id_of<method::connection_open_ok>); !ok) return ok;
  return call<method::channel_open_ok>(method::channel_open{});
}

result<void> amqp_client::may_wait() const {
  if (ended_by_ == nullptr || !ended_by_->is_overdue()) return {};
  return error{errc::unreachable, "interrupted while the broker did not answer"};
}

std::ptrdiff_t amqp_client::send_once(std::string_view bytes) {
  return cover_ ? cover_->send(bytes) : ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

std::string amqp_client::reason_of(int code) const { return cover_ ? cover_->failure() : reason(code); }

result<void> amqp_client::send(std::string_view bytes) {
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

result<bool> amqp_client::receive(std::chrono::milliseconds timeout) {
  pollfd waiting{fd_, POLLIN, 0};
  const int ready = ::poll(&waiting, 1, static_cast<int>(timeout.count()));
  if (ready < 0 && errno != EINTR) return gone(reason(errno));
  return ready > 0 ? fill() : result<bool>{false};
}

result<void> amqp_client::send_some(std::string_view& rest) {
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
error amqp_client::why_gone(int code) {
  if (auto received = fill(); received && *received) {
    while (true) {
      auto frame = next();
      if (!frame) return frame.error();
      if (!*frame) break;
    }
  }
  return gone(reason_of(code));
}

// Reads what there is behind what was received before. What was looked at makes room for it; a frame that needs more
// room gets it.
result<bool> amqp_client::fill() {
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

void amqp_client::shrink() {
  if (at_ != end_) return;
  received_.reset();
  capacity_ = at_ = end_ = 0;
}

result<void> amqp_client::open_channels(std::uint16_t last) {
  if (channel_max_ != 0 && last > channel_max_) {
    return refused("the broker allows " + std::to_string(channel_max_) + " channels per connection, not " +
                   std::to_string(last));
  }
  for (std::uint16_t number = channel + 1; number <= last && number != 0; ++number) {
    if (auto ok = call<amqp::method::channel_open_ok>(amqp::method::channel_open{}, number); !ok) return ok;
  }
  return {};
}

result<std::optional<amqp::frame>> amqp_client::next(channel_close how) {
  while (true) {
    amqp::frame frame;
    const std::string_view unread{received_.get() + at_, end_ - at_};
    const auto bytes = as_bytes(unread);
    // A broker that answers our protocol header with its own speaks another version.
    if (unread.starts_with("AMQP")) {
      return refused("the broker does not speak AMQP 0-9-1");
    }
    const auto status = amqp::decode_frame(bytes, std::max(frame_max_, 131072U), frame);
    if (status == amqp::frame_status::incomplete) return std::optional<amqp::frame>{};
    if (status != amqp::frame_status::complete) {
      return corrupted("the broker sent a malformed frame: " + std::string{to_string(status)});
    }
    at_ += frame.size;
    if (frame.type == amqp::frame_type::heartbeat) continue;
    if (frame.type == amqp::frame_type::method) {
      const auto id = amqp::method_id_of(frame.payload);
      if (id.class_ == 10 || (id.class_ == 20 && how == channel_close::is_an_error)) {
        if (auto ok = on_connection_method(frame.payload); !ok) return ok.error();
      }
    }
    return std::optional{frame};
  }
}

result<void> amqp_client::on_connection_method(std::span<const std::byte> payload) {
  const auto closed = [](const auto& close) {
    return refused("closed by the broker: " + std::to_string(static_cast<int>(close.reply_code)) + ' ' +
                   std::string{close.reply_text});
  };
  if (amqp::method::connection_close close; amqp::decode_as(payload, close)) return closed(close);
  if (amqp::method::channel_close close; amqp::decode_as(payload, close)) return closed(close);
  if (amqp::method::connection_blocked blocked; amqp::decode_as(payload, blocked)) {
    is_blocked_ = true;
    blocked_reason_ = blocked.reason;
  }
  if (amqp::method::connection_unblocked unblocked; amqp::decode_as(payload, unblocked)) is_blocked_ = false;
  return {};
}

result<void> amqp_client::expect(amqp::method_id id) {
  const auto give_up_at = std::chrono::steady_clock::now() + answer_time_;
  while (true) {
    auto frame = next();
    if (!frame) return frame.error();
    if (*frame) {
      if ((*frame)->type == amqp::frame_type::method && amqp::method_id_of((*frame)->payload) == id) {
        answer_ = (*frame)->payload;
        return {};
      }
      continue;
    }
    if (std::chrono::steady_clock::now() > give_up_at) {
      return error{errc::unreachable, "the broker did not answer with " + std::string{amqp::method_name(id)} +
                                          " within " + std::to_string(answer_time_.count()) + " ms"};
    }
    if (auto ok = may_wait(); !ok) return ok;
    if (auto received = receive(std::min(look_interval, answer_time_)); !received) return received.error();
  }
}

result<void> amqp_client::close() {
  amqp::method::connection_close last;
  last.reply_text = "done";
  return call<amqp::method::connection_close_ok>(last, 0);
}

std::span<const std::byte> as_bytes(std::string_view text) {
  return {reinterpret_cast<const std::byte*>(text.data()), text.size()};
}

std::string table_body(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(4);
}

}  // namespace posthorn
