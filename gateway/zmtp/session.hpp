// The state machine of one ZeroMQ connection. The peer's socket type decides its `role`.
//
//   handshake --log_in--> --open--> --declare, consume--> --accept--> messages --fail, disconnect--> closed
//
// The node ends the handshake only when the peer's queue is ready, so the messages of a rejected peer stay in its library.
// The input is stalled while a request to the broker is open.
//
// Threads   its connection's.
// Limits    `settings::max_subscriptions` prefixes. The broker session limits unsettled publishes, and prefetch deliveries.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/zmtp/handshake.hpp"
#include "gateway/zmtp/message.hpp"

#include <deque>
#include <functional>
#include <map>
#include <set>

namespace posthorn::zmtp {

class session final : public gateway::protocol {
public:
  // The settings outlive the session.
  session(gateway::connection& client, const settings& config);

  std::size_t on_input(gateway::bytes input) override;
  [[nodiscard]] std::size_t missing_size(gateway::bytes partial) const noexcept override;
  void on_timer() override;
  void on_drained() override;
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  void after_callbacks() override;
  [[nodiscard]] bool has_unplaced_messages() const noexcept override {
    return !pushed_.empty() || !unplaced_.empty();
  }
  void describe(client_report& report) const override;
  void on_delivery(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                   const delivery& what, std::uint64_t tag) override;
  void on_settled(gateway::session_channel& channel, std::uint64_t last,
                  std::span<const std::uint64_t> rejected) override;
  void on_consumer_ended(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                         gateway::consumer_end why) override;

private:
  using continuation = std::function<void()>;

  // A requester's request, or a worker's reply, that is not settled yet.
  struct unsettled_publish {
    std::uint64_t number = 0;
    std::string correlation_id{};   // of a request
    std::uint64_t request_tag = 0;  // A reply acknowledges this delivery.
  };
  // A producer's message that is not settled yet. Its peer cannot send it again, so the session has to place it.
  struct pushed_message {
    std::uint64_t number = 0;
    envelope_ptr message;
    bool goes_to_keeper = false;
  };
  // A request that a worker has not replied to.
  struct assigned_request {
    std::string reply_to;  // empty if no reply is expected
    std::optional<std::string> correlation_id;
  };

  [[nodiscard]] const peer_description& peer() const noexcept { return handshake_.peer(); }
  [[nodiscard]] bool is(role wanted) const noexcept { return peer().socket.acts_as == wanted; }
  [[nodiscard]] bool is_req_socket() const noexcept { return peer().socket.name == "REQ"; }
  [[nodiscard]] bool has_temporary_queue() const noexcept { return is(role::subscriber) && !peer().queue; }
  // A name with a slash may be that of an actor whose kind is not running yet, and a queue would hide that actor.
  [[nodiscard]] bool may_declare_queue() const noexcept { return queue_.find('/') == std::string::npos; }

  // session.cpp
  // Returns the number of bytes read, or 0 if the input is incomplete or has to wait.
  std::size_t read_traffic(std::string_view input);
  [[nodiscard]] message_limits limits() const noexcept;
  // Returns false if the message has to wait. The input is then stalled.
  [[nodiscard]] bool on_message(frame_list frames);
  void on_command(const command& given);
  // Stalls the input until the reply, and then calls `next`, if any, unless the request failed.
  [[nodiscard]] gateway::reply_handler then(continuation next);
  void request(gateway::topology_command wanted, continuation next = {});
  // Sends ERROR and closes. libzmq never reconnects after an ERROR in the handshake.
  void fail(const std::string& reason);
  // Closes for a reason that may pass, so that the peer reconnects.
  void disconnect(const std::string& reason);
  void on_refusal(const refusal& why);

  // session_open.cpp
  std::size_t read_handshake(std::string_view input);
  void log_in();
  void open();
  [[nodiscard]] std::optional<refusal> check_access();
  void prepare_queue();
  void declare(continuation next);
  void on_queue_ready();
  void accept();

  // session_publish.cpp
  // These return false if the message has to wait.
  [[nodiscard]] bool admit_message();
  [[nodiscard]] bool on_worker_reply(frame_list frames);
  void on_request(frame_list frames);
  // Returns the number of the publish, or 0 if the connection is closing.
  std::uint64_t publish(result<envelope_ptr> message);
  void push(const result<envelope_ptr>& message);
  void settle_pushed(std::uint64_t last, std::span<const std::uint64_t> rejected);
  void place_again(pushed_message rejected);
  void settle(const unsettled_publish& published, bool is_rejected);
  // Appends the return path. Returns false if the reply has to be dropped.
  [[nodiscard]] bool begin_reply(std::string_view correlation_id);
  void reply_with_error(std::string_view correlation_id, const std::string& reason);

  // session_deliveries.cpp
  void consume(continuation next);
  void on_subscription(std::string_view prefix, bool subscribes);
  void acknowledge_up_to(std::uint64_t tag);

  gateway::connection& client_;
  gateway::broker_session& broker_;
  const settings& config_;
  const endpoint& endpoint_;
  handshake handshake_;

  // fixed once the peer is accepted
  bool is_accepted_ = false;
  std::string exchange_, queue_;  // empty if the role uses none
  bool sends_to_actor_ = false;
  std::string reply_address_;  // of a requester; empty if the node confirms its requests

  // input
  frame_reader reader_;
  std::size_t open_request_count_ = 0;
  bool awaits_identity_ = false;  // In ZMTP 2.0, the first message is the peer's identity.
  bool is_within_message_ = false;
  std::optional<publish_budget::share> upload_;  // for a large message that is incomplete
  std::uint64_t received_at_tick_ = 0;           // bytes
  unsigned silent_tick_count_ = 0;

  // publishes
  std::deque<unsettled_publish> unsettled_;
  std::deque<pushed_message> pushed_;
  std::deque<pushed_message>
      unplaced_;  // These were rejected. The input is stalled until they are sent again.
  std::uint64_t request_count_ = 0, dropped_count_ = 0;
  std::string awaited_reply_;  // A REQ socket waits for the reply with this correlation id, or for none.

  // deliveries
  bool is_consuming_ = false, has_pinged_recently_ = false;
  std::uint64_t acknowledged_tag_ = 0, pinged_tag_ = 0, delivered_tag_ = 0;
  std::map<std::uint64_t, assigned_request> assigned_;  // by tag; more than one only after a failover
  std::set<std::string> prefixes_;
};

}  // namespace posthorn::zmtp
