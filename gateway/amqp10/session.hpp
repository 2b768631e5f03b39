// An AMQP 1.0 session and its links. It is one channel of the broker session.
//
// After an error, a session or link ignores its frames until the client has ended or detached it too.
//
// Threads   its connection's.
// Limits    Publishers are limited by link credit, so the incoming window is always open. While the client's window is
//           closed, the channel is paused, which bounds the waiting deliveries.
#pragma once

#include "gateway/amqp10/link.hpp"
#include "gateway/amqp10/unsettled.hpp"
#include "gateway/core/broker_session.hpp"
#include "mailbox/message/amqp10_sections.hpp"

#include <list>
#include <map>

namespace posthorn::amqp10 {

class connection;

class session {
public:
  session(connection& owner, std::uint16_t number, const begin_frame& given, std::uint32_t link_count_max);
  session(const session&) = delete;
  session& operator=(const session&) = delete;

  [[nodiscard]] static session& of(gateway::session_channel& channel) noexcept {
    return *static_cast<owned_channel&>(channel).owner;
  }
  [[nodiscard]] gateway::session_channel& channel() noexcept { return channel_; }

  // --- session.cpp ---

  void begin();
  // Handles an attach, flow, transfer, disposition or detach. Returns false if it has to be offered again.
  [[nodiscard]] bool on_frame(const performative& body, std::string_view encoded);
  // Releases everything and sends end, unless that has happened.
  void end(std::optional<terminus_error> why);
  // Ends the links and requeues their deliveries, without sending a frame.
  void release(std::string_view reason);
  [[nodiscard]] session_report report() const;

  // --- session_links.cpp ---

  // Cancels the consumers that prefetch, and requeues their deliveries without counting a failure. Returns their number.
  // `on_cancelled` runs later, once for each.
  [[nodiscard]] std::size_t release_prefetched(const std::function<void()>& on_cancelled);

  // --- session_incoming.cpp ---

  void on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected);
  void renew_credit();
  void revoke_credit();
  [[nodiscard]] bool has_partial_message(std::uint64_t transaction) const;
  // Returns the transaction whose discharge this frame completes, or 0.
  [[nodiscard]] std::uint64_t discharged_by(const transfer_frame& transfer) const;
  [[nodiscard]] std::uint16_t wire_channel() const noexcept { return number_; }
  [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }

  // --- session_outgoing.cpp ---

  void on_delivery(const gateway::channel_holder& consumer, const delivery& what, std::uint64_t tag);
  void on_credit_report(consumer_id consumer, std::uint64_t available);
  void on_consumer_active(consumer_id consumer, bool is_active);
  void on_consumer_ended(consumer_id consumer, gateway::consumer_end why);

  // --- session_outcomes.cpp ---

  void on_committed(const std::vector<std::uint32_t>& delivery_ids);
  void on_rolled_back(const std::vector<std::uint32_t>& delivery_ids, outcome how);

private:
  struct owned_channel : gateway::session_channel {
    session* owner = nullptr;
  };
  struct unconfirmed_publish {
    std::uint64_t number = 0;  // on the channel
    std::uint32_t delivery_id = 0, handle = 0;
  };

  static constexpr std::uint32_t incoming_window_size = 65536;  // frames

  // session.cpp
  // Ends the session and returns null if the handle is not in use.
  [[nodiscard]] link_endpoint* find_link(std::uint32_t handle);
  void on_flow(const flow_frame& flow);
  // Adds the session's state, which renews its incoming window.
  void send_flow(flow_frame flow = {});
  void log_error(const std::string& subject, const terminus_error& why);

  // session_links.cpp
  void on_attach(const attach_frame& attach, std::string_view encoded);
  // These take the encoded attach, since its views do not outlive the input.
  void resolve_link(link_endpoint& link, const std::string& attach, unsigned attempt);
  void start_consumer(link_endpoint& link, const std::string& attach, unsigned attempt);
  void retry_or_refuse(link_endpoint& link, const std::string& attach, unsigned attempt, const refusal& why);
  void accept_link(link_endpoint& link, std::string_view attach);
  void refuse_link(link_endpoint& link, std::string_view attach, terminus_error why);
  void on_detach(const detach_frame& detach);
  void fail_link(link_endpoint& link, terminus_error why);
  // Drops or requeues the link's messages, and cancels its consumer. `then` may be null, and may run at once.
  void stop_link(link_endpoint& link, const std::function<void()>& then);
  void stop_consumer(link_endpoint& link, const std::function<void()>& then);

  // session_incoming.cpp
  [[nodiscard]] bool on_transfer(const transfer_frame& transfer);
  [[nodiscard]] bool admit(link_endpoint& link, const transfer_frame& transfer);
  void receive(link_endpoint& link, const transfer_frame& transfer);
  [[nodiscard]] std::string take_partial(incoming_link& in);
  void on_message(link_endpoint& link, const incoming_delivery& which, std::string_view payload);
  void publish(link_endpoint& link, const incoming_delivery& which, const message_sections& message,
               const node_address& to);
  void control_transaction(link_endpoint& link, const incoming_delivery& which, const value& body);
  void manage(link_endpoint& link, const incoming_delivery& which, const message_sections& request);
  void settle(const incoming_delivery& which, delivery_state state);
  // A delivery that is settled already can only be rejected by ending its link.
  void reject(link_endpoint& link, const incoming_delivery& which, terminus_error why,
              bool ends_link = false);
  void report_rejection(const terminus_error& why);
  void send_rejection(const unconfirmed_publish& which);
  void on_sender_flow(link_endpoint& link, const flow_frame& flow);
  void renew_credit(link_endpoint& link);
  void send_credit(const link_endpoint& link);

  // session_outgoing.cpp
  [[nodiscard]] link_endpoint* find_link(consumer_id consumer);
  void on_receiver_flow(link_endpoint& link, const flow_frame& flow);
  void pass_credit(link_endpoint& link);
  void answer_flow(link_endpoint& link);
  void send_link_state(const link_endpoint& link);
  void enqueue(link_endpoint& link, std::unique_ptr<outgoing_message> message);
  void schedule(link_endpoint& link);
  void send_waiting();
  // Sends frames while the window is open. Returns true if the message is complete.
  bool transmit(link_endpoint& link, outgoing_message& message);
  // Requeues the waiting messages after the first `kept_count`.
  void drop_waiting(link_endpoint& link, std::size_t kept_count);

  // session_outcomes.cpp
  [[nodiscard]] static std::optional<outcome> outcome_of(const delivery_state& state) noexcept;
  void on_disposition(const disposition_frame& disposition);
  void requeue_unsettled(const link_endpoint& link);
  void answer(std::uint64_t tag, outcome how, const modification_ptr& change = nullptr);

  connection& connection_;
  gateway::broker_session& broker_;
  const std::uint16_t number_;
  const std::uint32_t handle_max_;
  owned_channel channel_;
  bool has_ended_ = false;
  std::map<std::uint32_t, link_endpoint> links_;

  // from the client
  receive_window incoming_;
  std::uint32_t remote_outgoing_window_;
  ring<unconfirmed_publish> unconfirmed_;

  // to the client
  send_window outgoing_;
  unsettled_deliveries unsettled_;
  std::map<consumer_id, link_endpoint*> consumers_;
  std::list<link_endpoint*> ready_;  // These wait only for the window, and take turns by message.
  bool is_paused_ = false;
  std::string buffer_;  // reused, to save an allocation per delivery
};

}  // namespace posthorn::amqp10
