// Sends messages to a client within its window, and follows their acknowledgements.
//
// In a persistent session, a message of QoS 1 stays in its queue until PUBACK, and its sequence gives its packet
// identifier. A message of QoS 2, and a retained one, first moves into the session's actor, which records each further
// step. Either way a resumed session sends the same message with the same identifier [mqtt 7].
//
// Limits    `mailbox_soft_limit` messages of QoS 0 wait for a congested socket, and later ones are dropped. A client for
//           which more than `waiting_size_max` bytes wait is disconnected.
// Threads   its connection's.
#pragma once

#include "base/ring.hpp"
#include "gateway/mqtt/client_context.hpp"
#include "gateway/mqtt/message.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

namespace posthorn::mqtt {

struct pending_message {
  outbound_message message{};
  // These are set if it comes from a queue.
  std::uint64_t tag = 0;
  std::int64_t expires_at = 0;
  sequence at{};        // only in the session's own queue
  std::string share{};  // the actor of its shared subscription, with QoS 2
  bool is_duplicate = false;
  // A later copy has the same tag, and acknowledges it. This one moves into the session's actor before that.
  bool is_extra_copy = false;
};

class sender {
public:
  explicit sender(client_context& context) : c_{context} {}

  // `how` has no envelope: a message that can leave at once needs no reference to it.
  void offer_live(const message_view& view, const outbound_message& how);
  void offer(pending_message one);
  // Messages that the session's actor has stored. After CONNECT, the client may have them already.
  void on_stored(std::vector<outbound_message> messages, bool are_duplicates);
  void on_ack(const ack_packet& ack);
  // Sends what can be sent now.
  void pump();

  // Offered messages wait between these two calls, which may nest, so that retained ones go first.
  void hold() noexcept { ++hold_count_; }
  void release();
  // Calls `then` when these have left, or are on their way through the session's actor. One page waits at a time.
  // The last page waits until all have left, because live messages of QoS 0 would overtake them.
  void send_retained(std::vector<outbound_message> page, bool is_last, std::function<void()> then);
  void send_retained(std::vector<outbound_message> page, std::function<void()> then) {
    send_retained(std::move(page), /*is_last=*/false, std::move(then));
  }
  // Its publisher, whose connection has this epoch, may still be routing values that the retained message has replaced.
  void skip_values_before(const message_view& retained, std::uint64_t epoch);

private:
  static constexpr std::size_t waiting_size_max = std::size_t{64} << 20;
  // The actor writes all stored messages with each commit, so it gets no more than this and one further message.
  static constexpr std::size_t stored_size_max = std::size_t{1} << 20;

  struct in_flight {
    packet_type awaited = packet_type::puback;  // PUBREL while the actor stores the PUBREC
    bool is_stored = false;
    std::uint64_t tag = 0;
    std::size_t size = 0;  // its part of `stored_size_`
  };

  struct replaced_values {
    std::string publisher;
    std::uint64_t after = 0, before = 0;  // uids
  };

  [[nodiscard]] bool is_replaced(const message_view& view) const;
  void forget_replaced_later();
  void enqueue(pending_message one);
  void pop(ring<pending_message>& from);
  // These two return false if the first message has to wait.
  bool send_stored();
  bool send_waiting();
  void move_to_session(const pending_message& one);
  void take_from_share(const pending_message& one);
  void end_move(std::uint64_t uid);
  void confirm_erasures();
  [[nodiscard]] bool is_waiting(std::uint64_t uid) const;
  void transmit(const pending_message& one, std::uint16_t packet_id);
  bool write(const message_view& view, const outbound_message& how, delivery_fields fields);
  void finish(std::uint16_t packet_id, const in_flight& entry);
  void acknowledge(std::uint64_t tag);
  [[nodiscard]] std::uint16_t free_id();

  client_context& c_;
  ring<pending_message> held_, unnumbered_, waiting_, stored_;  // `unnumbered_` has QoS 0
  std::size_t waiting_size_ = 0, stored_size_ = 0;
  std::map<std::uint64_t, std::size_t>
      moving_;  // the sizes of messages on their way through an actor, by uid
  boost::unordered_flat_map<std::uint16_t, in_flight> in_flight_;
  std::vector<std::uint64_t> unerased_;  // moved and acknowledged
  std::map<std::string, std::uint16_t, std::less<>> aliases_;
  std::multimap<std::uint64_t, std::uint64_t> extra_uids_;        // of moved extra copies of QoS 2, by tag
  std::map<std::string, replaced_values, std::less<>> replaced_;  // by topic
  std::function<void()> on_page_sent_;
  std::uint32_t hold_count_ = 0;
  std::uint16_t last_id_ = 0;
  bool awaits_erasure_ = false, is_last_page_ = false;
};

}  // namespace posthorn::mqtt
