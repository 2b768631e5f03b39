// The load generator's STOMP 1.2 client. A confirm is a RECEIPT.
#include "cli/bench/message_client.hpp"
#include "gateway/stomp/frame.hpp"

#include <limits>

namespace posthorn {

namespace {

class stomp_load_client final : public message_client {
public:
  explicit stomp_load_client(const load_options& options) : message_client{options} {}

  result<void> open(const std::string&, bool) override {
    const auto& broker = options_.broker;
    if (auto connected = connect(broker, "stomp"); !connected) return connected;
    std::string request;
    stomp::frame_writer writer{request, "CONNECT", spoken};
    writer.add("accept-version", "1.2").add("host", broker.vhost);
    writer.add("login", broker.user).add("passcode", broker.password).finish();
    return call(request, event::kind::connected, "CONNECTED");
  }

  [[nodiscard]] std::size_t window_max() const noexcept override { return unlimited; }

  void append_publish(const std::string& destination, std::string_view body, std::string& out) override {
    stomp::frame_writer writer{out, "SEND", spoken};
    add_destination_header(writer, destination);
    // A producer cycles through its queues, and only the first SEND to a queue declares it.
    if (++last_tag_ <= options_.queues) add_queue_arguments(writer);
    if (!options_.is_transient) writer.add("persistent", "true");
    if (options_.confirm_window != 0) writer.add("receipt", last_tag_);
    writer.add("content-length", body.size()).finish(body);
  }

  result<event> next(std::string&) override {
    const auto size = reader_.read(unread(), spoken, unlimited, frame_);
    if (!size) return corrupted("the broker sent a malformed frame: " + size.error().text);
    if (*size == 0) return event{};
    mark_read(*size);
    if (frame_.command == "MESSAGE") return on_message();
    if (frame_.command == "RECEIPT") {
      const auto id = header("receipt-id");
      if (const auto tag = stomp::to_number<std::uint64_t>(id)) return event{event::kind::confirmed, *tag};
      return event{id == "closed" ? event::kind::closed : event::kind::subscribed};
    }
    if (frame_.command == "ERROR")
      return refused("closed by the broker: " + stomp::excerpt(header("message")) + ", " +
                     stomp::excerpt(frame_.body));
    return event{frame_.command == "CONNECTED" ? event::kind::connected : event::kind::other};
  }

  void append_acks(std::string& out) override {
    for (const auto index : unacked_) {
      stomp::frame_writer{out, "ACK", spoken}.add("id", ack_ids_[index]).finish();
      ack_ids_[index].clear();
    }
    unacked_.clear();
  }

  result<void> close() override {
    std::string request;
    stomp::frame_writer{request, "DISCONNECT", spoken}.add("receipt", "closed").finish();
    return call(request, event::kind::closed, "RECEIPT");
  }

private:
  static constexpr auto spoken = stomp::version::v1_2;
  static constexpr auto unlimited = std::numeric_limits<std::size_t>::max();

  [[nodiscard]] std::string_view header(std::string_view name) const {
    return frame_.headers.find(name).value_or("");
  }

  void add_destination_header(stomp::frame_writer& writer, const std::string& queue) {
    writer.add("destination", destination_.assign("/queue/").append(queue));
  }

  void add_queue_arguments(stomp::frame_writer& writer) const {
    for (std::string_view argument : options_.queue_arguments) {
      const auto name = stomp::take_item(argument, '=');
      writer.add(name, argument);
    }
    if (!options_.queue_type.empty()) writer.add("x-queue-type", options_.queue_type);
    // STOMP cannot delete a queue, so it expires. A stream cannot expire.
    if (options_.keep || options_.queue_type == "stream") return;
    writer.add("x-expires", std::to_string((options_.duration + std::chrono::minutes{10}).count()));
  }

  result<void> subscribe(const std::string& destination) override {
    std::string out;
    stomp::frame_writer writer{out, "SUBSCRIBE", spoken};
    add_destination_header(writer, destination);
    add_queue_arguments(writer);
    if (!options_.is_auto_ack) writer.add("ack", "client");
    if (!options_.is_auto_ack && options_.prefetch != 0)
      writer.add("prefetch-count", options_.prefetch).add("activemq.prefetchSize", options_.prefetch);
    writer.add("id", ack_ids_.size()).add("receipt", "subscribed").finish();
    ack_ids_.emplace_back();
    return send_subscription(out);
  }

  result<event> on_message() {
    if (!options_.is_auto_ack) {
      const auto index = stomp::to_number<std::size_t>(header("subscription"));
      if (!index || *index >= ack_ids_.size())
        return corrupted("the broker sent a MESSAGE for an unknown subscription");
      if (ack_ids_[*index].empty()) unacked_.push_back(*index);
      ack_ids_[*index] = header("ack");
    }
    return event{event::kind::message, 0, frame_.body};
  }

  stomp::frame_reader reader_;
  stomp::frame frame_;
  std::string destination_;  // reused, to save an allocation per message
  std::uint64_t last_tag_ = 0;
  std::vector<std::string> ack_ids_;  // of each subscription's last unacknowledged message
  std::vector<std::size_t> unacked_;  // the subscriptions that have one
};

}  // namespace

std::unique_ptr<message_client> make_stomp_client(const load_options& options) {
  return std::make_unique<stomp_load_client>(options);
}

}  // namespace posthorn
