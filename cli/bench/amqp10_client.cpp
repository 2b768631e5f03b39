// The load generator's AMQP 1.0 client. A confirm is the outcome `accepted`, and the prefetch is link credit.
#include "cli/bench/message_client.hpp"
#include "gateway/amqp10/address.hpp"
#include "gateway/amqp10/client.hpp"

#include <unordered_map>

namespace posthorn {

namespace {

class amqp10_load_client final : public message_client {
public:
  explicit amqp10_load_client(const load_options& options) : message_client{options} {}

  result<void> open(const std::string& name, bool) override {
    const auto& broker = options_.broker;
    if (auto connected = connect(broker, "amqp10"); !connected) return connected;
    // The broker's heartbeats wake a silent connection, which then sends its own.
    constexpr std::uint32_t idle_timeout = 10'000;
    peer_.emplace(amqp10::client_options{.container_id = name,
                                         .hostname = "vhost:" + broker.vhost,
                                         .connection_name = name,
                                         .user = broker.user,
                                         .password = broker.password,
                                         .idle_timeout = idle_timeout});
    std::string out;
    peer_->start(out);
    return exchange_until(out, "begin", [this] { return peer_->is_open(); });
  }

  result<void> add_destination(const std::string& queue) override {
    return attach(amqp10::link_role::sender, queue, options_.confirm_window == 0);
  }

  // The first call of `next` grants the credit, so that no message arrives while another link attaches.
  result<void> subscribe(const std::string& queue) override {
    needs_credit_ = true;
    return attach(amqp10::link_role::receiver, queue, options_.is_auto_ack);
  }

  [[nodiscard]] std::size_t window_max() const noexcept override { return SIZE_MAX; }

  [[nodiscard]] bool has_credit(const std::string& queue) override { return peer_->can_send(link_to(queue)); }

  void append_publish(const std::string& queue, std::string_view body, std::string& out) override {
    if (std::exchange(body_size_, body.size()) != body.size()) {
      head_.clear();
      amqp10::writer{head_}
          .composite(amqp10::descriptor::header,
                     [this](amqp10::writer& w) { w.boolean(!options_.is_transient); })
          .described(amqp10::descriptor::data)
          .prefix(amqp10::value_type::binary, body.size());
    }
    peer_->send(link_to(queue), {head_, body}, out);
  }

  result<event> next(std::string& out) override {
    const std::uint32_t credit = options_.prefetch != 0 ? options_.prefetch : UINT16_MAX;
    if (std::exchange(needs_credit_, false)) {
      for (const auto& link : links_) peer_->keep_credit(link.second, credit, out);
    }
    const auto read = read_frame(out);
    if (!read) return read.error();
    switch (read->what) {
      case frame_kind::incomplete: keep_alive(out); return event{};
      case frame_kind::other: break;
      case frame_kind::settled:
        return event{.what = read->outcome == amqp10::state_kind::accepted ? event::kind::confirmed
                                                                           : event::kind::rejected,
                     .tag = read->last,
                     .count = read->last - read->first + 1};
      case frame_kind::message:
        peer_->keep_credit(read->link, credit, out);
        return event{event::kind::message, 0, data_of(read->payload)};
    }
    return event{event::kind::other};
  }

  void append_acks(std::string& out) override {
    peer_->settle_up_to(UINT64_MAX, amqp10::state_kind::accepted, out);
  }

  result<void> close() override {
    std::string out;
    peer_->close(out);
    return exchange_until(out, "close", [this] { return peer_->is_closed(); });
  }

private:
  using frame_kind = amqp10::client_event::kind;

  static error from_broker(const error& failure) { return {failure.code, "the broker: " + failure.text}; }

  static std::string_view data_of(std::string_view payload) {
    while (const auto section = amqp10::value::take(payload)) {
      if (const auto data = section->as_binary()) return *data;
    }
    return {};
  }

  result<amqp10::client_event> read_frame(std::string& out) {
    auto rest = unread();
    auto read = peer_->next(rest, out);
    mark_read(unread().size() - rest.size());
    if (!read) read = from_broker(read.error());
    return read;
  }

  result<void> exchange_until(std::string& out, std::string_view awaited,
                              const std::function<bool()>& is_done) {
    const auto since = std::chrono::steady_clock::now();
    while (true) {
      // All input is read first, because the socket will not announce it again.
      const auto read = read_frame(out);
      if (!read) return read.error();
      if (read->what != frame_kind::incomplete) continue;
      if (out.empty() && is_done()) return {};
      if (auto ok = out.empty() ? await(awaited, since) : send(std::exchange(out, {})); !ok) return ok;
    }
  }

  result<void> attach(amqp10::link_role role, const std::string& queue, bool is_presettled) {
    std::string out;
    const auto link = peer_->attach({role, queue, amqp10::queue_address(queue), is_presettled}, out);
    if (!link) return from_broker(link.error());
    links_[queue] = *link;
    return exchange_until(out, "attach", [this] { return !peer_->awaits_reply(); });
  }

  [[nodiscard]] std::uint32_t link_to(const std::string& queue) const {
    return links_.size() == 1 ? 0 : links_.at(queue);
  }

  void keep_alive(std::string& out) {
    const auto timeout = peer_->peer_idle_timeout();
    const auto now = std::chrono::steady_clock::now();
    if (timeout.count() == 0 || now - heartbeat_at_ < timeout / 4) return;
    heartbeat_at_ = now;
    out += amqp10::heartbeat_frame;
  }

  std::optional<amqp10::client> peer_;
  std::unordered_map<std::string, std::uint32_t> links_;  // by queue
  bool needs_credit_ = false;
  std::string head_;  // the bytes before a body of `body_size_`
  std::size_t body_size_ = SIZE_MAX;
  std::chrono::steady_clock::time_point heartbeat_at_ = std::chrono::steady_clock::now();
};

}  // namespace

std::unique_ptr<message_client> make_amqp10_client(const load_options& options) {
  return std::make_unique<amqp10_load_client>(options);
}

}  // namespace posthorn
