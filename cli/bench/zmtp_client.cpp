// The load generator's ZeroMQ client. A consumer is a PULL socket. A producer is a DEALER socket whose requests the node
// confirms, or a PUSH socket if it wants no confirms. The handshake ends when the connection's only queue is known.
#include "base/readable_text.hpp"
#include "cli/bench/message_client.hpp"
#include "gateway/zmtp/handshake.hpp"

#include <limits>

namespace posthorn {

namespace {

class zmtp_load_client final : public message_client {
public:
  explicit zmtp_load_client(const load_options& options) : message_client{options} {}

  result<void> open(const std::string&, bool) override {
    if (auto connected = connect(options_.broker, "zmtp"); !connected) return connected;
    // The endpoint decides the mechanism, so the client first sends only the signature and the version.
    constexpr std::size_t version_end = 12;
    if (auto sent = send(zmtp::greeting(mechanism_, false).substr(0, version_end)); !sent) return sent;
    for (const auto since = std::chrono::steady_clock::now(); unread().size() < zmtp::greeting_size;) {
      if (auto ok = await("a ZMTP greeting", since); !ok) return ok;
    }
    const auto offered = zmtp::mechanism_in(unread());
    if (!offered) return refused("the broker does not offer ZMTP with the mechanism NULL or PLAIN");
    mechanism_ = *offered;
    mark_read(zmtp::greeting_size);
    auto request = zmtp::greeting(mechanism_, false).substr(version_end);
    if (mechanism_ == zmtp::mechanism_kind::null) return send(request);
    std::string login;
    zmtp::append_short_string(login, options_.broker.user);
    zmtp::append_short_string(login, options_.broker.password);
    zmtp::append_command(request, "HELLO", login);
    return call(request, event::kind::connected, "WELCOME");
  }

  // Without a queue, the connection is an idle SUB socket, which need not reply to pings.
  result<void> subscribe(const std::string& queue) override {
    is_consumer_ = true;
    return call(metadata_command(queue.empty() ? "SUB" : "PULL", queue), event::kind::subscribed, "READY");
  }

  result<void> add_destination(const std::string& queue) override {
    return call(metadata_command(options_.confirm_window == 0 ? "PUSH" : "DEALER", queue),
                event::kind::subscribed, "READY");
  }

  [[nodiscard]] std::size_t window_max() const noexcept override {
    return std::numeric_limits<std::size_t>::max();
  }

  void append_publish(const std::string&, std::string_view body, std::string& out) override {
    zmtp::append_last_frame(out, body);
  }

  result<event> next(std::string& out) override {
    const auto size = reader_.read(unread(), {.size = std::numeric_limits<std::uint32_t>::max()});
    if (!size) return corrupted("the broker sent a malformed frame: " + size.error().text);
    if (*size == 0) return event{};
    mark_read(*size);
    if (reader_.frames().empty()) return on_command(reader_.commands()[0], out);
    const auto body = reader_.frames().back();
    awaits_ping_ = is_consumer_;
    if (is_consumer_) return event{event::kind::message, 0, body};
    return event{body == "OK" ? event::kind::confirmed : event::kind::rejected, ++last_tag_};
  }

  // `next` has already appended a PONG for each PING.
  void append_acks(std::string&) override {}

  result<void> close() override {
    // The last messages count as unacknowledged until the PING after them is read, unless further ones come first.
    std::string request;
    for (const auto since = std::chrono::steady_clock::now(); awaits_ping_;) {
      const auto read = next(request);
      if (!read) return read.error();
      if (read->what == event::kind::message) break;
      if (read->what != event::kind::none) continue;
      if (auto ok = await("PING", since); !ok) return ok;
    }
    zmtp::append_ping(request, last_ping);
    return call(request, event::kind::closed, "PONG");
  }

private:
  static constexpr std::uint64_t last_ping = 1;

  [[nodiscard]] std::string metadata_command(std::string_view socket_type, std::string_view queue) const {
    std::string metadata, out;
    zmtp::append_property(metadata, "Socket-Type", socket_type);
    zmtp::append_property(metadata, "X-confirm", "true");
    if (!queue.empty()) zmtp::append_property(metadata, "X-queue", queue);
    zmtp::append_command(out, mechanism_ == zmtp::mechanism_kind::null ? "READY" : "INITIATE", metadata);
    return out;
  }

  result<event> on_command(zmtp::command given, std::string& out) {
    if (given.name == "ERROR") {
      const auto reason = one_line(zmtp::take_short_string(given.data).value_or(""));
      return refused("closed by the broker: " + (reason == "400" ? "the login was refused" : reason));
    }
    if (given.name == "WELCOME") return event{event::kind::connected};
    if (given.name == "READY") return event{event::kind::subscribed};
    if (given.name == "PONG" && zmtp::counter_in(given.data) == last_ping) return event{event::kind::closed};
    if (given.name == "PING") {
      awaits_ping_ = false;
      if (const auto sent = zmtp::append_pong(out, given.data); !sent) return sent.error();
    }
    return event{event::kind::other};
  }

  zmtp::mechanism_kind mechanism_ = zmtp::mechanism_kind::null;
  zmtp::frame_reader reader_;
  bool is_consumer_ = false, awaits_ping_ = false;
  std::uint64_t last_tag_ = 0;
};

}  // namespace

std::unique_ptr<message_client> make_zmtp_client(const load_options& options) {
  return std::make_unique<zmtp_load_client>(options);
}

}  // namespace posthorn
