// The load generator's MQTT 5 client. A confirm is a PUBACK, and a consumer's queue is its session.
#include "cli/bench/message_client.hpp"
#include "gateway/mqtt/packet_client.hpp"

namespace posthorn {

namespace {

class mqtt_load_client final : public message_client {
public:
  explicit mqtt_load_client(const load_options& options) : message_client{options} {}

  result<void> open(const std::string& name, bool subscribes) override {
    const auto& broker = options_.broker;
    if (auto connected = connect(broker, "mqtt"); !connected) return connected;
    const auto user = broker.vhost == "/" ? broker.user : broker.vhost + ':' + broker.user;
    mqtt::connect_packet packet;
    packet.version = spoken;
    packet.clean_start = !options_.keep;
    packet.client_id = name;
    packet.user = user;
    packet.password = broker.password;
    if (subscribes && !options_.is_transient) packet.session_expiry = 3600;
    if (options_.prefetch != 0) packet.receive_maximum = options_.prefetch;
    std::string request;
    mqtt::append_connect(request, packet);
    return call(request, event::kind::connected, "CONNACK");
  }

  [[nodiscard]] std::size_t window_max() const noexcept override { return window_max_; }

  void append_publish(const std::string& destination, std::string_view body, std::string& out) override {
    mqtt::publish_packet packet;
    packet.message.topic = destination;
    packet.message.payload = body;
    if (options_.confirm_window != 0) {
      packet.message.qos = 1;
      packet.packet_id = next_id();
    }
    mqtt::append_publish(out, spoken, packet);
  }

  result<event> next(std::string& out) override {
    const auto packet = mqtt::next_frame(unread(), mqtt::packet_size_max);
    if (packet.status == mqtt::frame::state::incomplete) return event{};
    if (packet.status == mqtt::frame::state::invalid) return malformed();
    mark_read(packet.size);
    switch (packet.type()) {
      case mqtt::packet_type::publish:
      case mqtt::packet_type::puback: return on_traffic(packet, out);
      case mqtt::packet_type::connack: return on_connack(packet);
      case mqtt::packet_type::suback: return on_suback(packet);
      case mqtt::packet_type::disconnect:
        return failure("closed by the broker",
                       static_cast<mqtt::reason>(packet.body.empty() ? 0 : packet.body[0]));
      default: return event{event::kind::other};
    }
  }

  // MQTT has no cumulative acknowledgement.
  void append_acks(std::string&) override {}

  result<void> close() override {
    // A DISCONNECT that sets the Session Expiry Interval to 0 deletes the session.
    if (!options_.keep) return send({"\xE0\x07\x00\x05\x11\x00\x00\x00\x00", 9});
    std::string request;
    mqtt::append_client_disconnect(request);
    return send(request);
  }

private:
  static constexpr auto spoken = mqtt::protocol_version::v5;
  static constexpr std::uint64_t id_count = 65'535;

  static error malformed() { return corrupted("the broker sent a packet that is not valid MQTT 5"); }
  static error failure(const std::string& what, mqtt::reason code) {
    return refused(what + ": reason code " + std::to_string(static_cast<int>(code)));
  }

  std::uint16_t next_id() noexcept { return static_cast<std::uint16_t>(1 + last_tag_++ % id_count); }

  result<void> subscribe(const std::string& destination) override {
    mqtt::subscription_request request{destination};
    request.options.qos = options_.is_auto_ack ? 0 : 1;
    std::string out;
    mqtt::append_subscribe(out, spoken, next_id(), request);
    return send_subscription(out);
  }

  result<event> on_traffic(const mqtt::frame& packet, std::string& out) const {
    const auto decoded = mqtt::decode(packet, spoken);
    if (const auto* publish = std::get_if<mqtt::publish_packet>(&decoded)) {
      if (publish->packet_id != 0)
        mqtt::append_ack(out, spoken, {mqtt::packet_type::puback, publish->packet_id});
      return event{event::kind::message, 0, publish->message.payload};
    }
    const auto* ack = std::get_if<mqtt::ack_packet>(&decoded);
    if (ack == nullptr) return malformed();
    // The identifier belongs to the latest publish that used it.
    const auto tag = last_tag_ - (last_tag_ + id_count - ack->packet_id) % id_count;
    return event{mqtt::is_error(ack->code) ? event::kind::rejected : event::kind::confirmed, tag};
  }

  result<event> on_connack(const mqtt::frame& packet) {
    const auto connack = mqtt::decode_connack(packet, spoken);
    if (!connack) return malformed();
    if (mqtt::is_error(connack->code)) return failure("the broker rejected the connection", connack->code);
    window_max_ = std::min<std::size_t>(window_max_, connack->receive_maximum);
    return event{event::kind::connected};
  }

  static result<event> on_suback(const mqtt::frame& packet) {
    const auto code = mqtt::decode_suback(packet, spoken);
    if (!code) return malformed();
    if (mqtt::is_error(*code)) return failure("the broker rejected the subscription", *code);
    return event{event::kind::subscribed};
  }

  // A `confirm_window` of this size spans fewer tags than there are packet identifiers.
  std::size_t window_max_ = 8191;
  std::uint64_t last_tag_ = 0;
};

}  // namespace

std::unique_ptr<message_client> make_mqtt_client(const load_options& options) {
  return std::make_unique<mqtt_load_client>(options);
}

}  // namespace posthorn
