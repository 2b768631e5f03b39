// Takes a client's PUBLISH packets, and acknowledges them in their order.
//
// A retained message is stored before it is routed, and a subscriber adds its filter before it looks for retained
// messages. So the subscriber gets the newest value in at least one of the two ways [mqtt 12].
//
// QoS 2 of a persistent session goes through the session's actor, which commits the packet identifier together with
// all copies of the message [mqtt 6].
//
// Threads   its connection's.
#pragma once

#include "base/ring.hpp"
#include "gateway/mqtt/client_context.hpp"

namespace posthorn::mqtt {

class receiver {
public:
  explicit receiver(client_context& context) : c_{context} {}

  void resume(const std::set<std::uint16_t>& unreleased);
  // Returns false if the input has to wait.
  [[nodiscard]] bool admits();
  void on_publish(publish_packet packet);
  void on_release(std::uint16_t packet_id);
  void on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected);
  // Ends a series of PUBLISH packets. If some are retained, input is held until they are stored and routed.
  void store_retained();
  // The connection ends. Routes the messages that wait for that store.
  void end();

private:
  struct unrouted {
    envelope_ptr message;  // null if it only needs its acknowledgement
    std::uint16_t packet_id = 0;
    std::uint8_t qos = 0;
    bool retain = false;
    reason code = reason::success;
  };
  struct unacknowledged {
    ack_packet ack{};
    std::uint64_t number = 0;  // It waits for this publish of the channel,
    std::uint64_t commit = 0;  // or for this one of the session's actor.
  };

  [[nodiscard]] bool resolve_alias(publish_packet& packet);
  [[nodiscard]] reason check(const application_message& message, const envelope& made);
  [[nodiscard]] reason on_refused(const refusal& why);
  [[nodiscard]] reason reject_delay(std::uint8_t qos);
  void route(unrouted one);
  void forward(envelope_ptr message, std::uint8_t qos, unacknowledged& entry);
  void acknowledge();

  client_context& c_;
  std::map<std::uint16_t, std::string> aliases_;
  std::vector<unrouted> unrouted_;  // The first one is retained.
  ring<unacknowledged> unacknowledged_;
  // The QoS 2 publishes before their PUBREL. True: it counts against the Receive Maximum of this connection.
  std::map<std::uint16_t, bool> unreleased_;
  std::uint32_t open_count_ = 0;  // counts against the Receive Maximum
  bool has_rejected_delay_ = false;
  std::uint64_t settled_ = 0, last_commit_ = 0, committed_ = 0;
};

}  // namespace posthorn::mqtt
