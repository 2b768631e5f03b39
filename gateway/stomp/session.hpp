// The state machine of one STOMP connection.
//
//   connecting --open--> connected --fail, or DISCONNECT--> ending --send_receipts--> closed
//
// Frames take effect in order: while one waits for the broker (`is_waiting_`), the input is stalled. SEND and ACK do not wait;
// only their receipts do. An ending connection reads nothing, and closes when the receipts of earlier frames are sent.
//
// Threads   its connection's.
// Limits    `settings::max_subscriptions` subscriptions and as many temporary queues, 100 transactions, 1 MiB of receipts.
#pragma once

#include "base/string_map.hpp"
#include "gateway/core/connection.hpp"
#include "gateway/stomp/negotiation.hpp"
#include "gateway/stomp/receipts.hpp"
#include "gateway/stomp/subscription_plan.hpp"
#include "gateway/stomp/unacked.hpp"

#include <functional>

namespace posthorn::stomp {

class session final : public gateway::protocol {
public:
  // The settings outlive the session.
  session(gateway::connection& client, const settings& config);

  std::size_t on_input(gateway::bytes input) override;
  [[nodiscard]] std::size_t missing_size(gateway::bytes partial) const noexcept override;
  void on_timer() override;
  void on_close_request(gateway::end_cause cause, const std::string& reason) override;
  void describe(client_report& report) const override;
  [[nodiscard]] std::vector<gateway::transaction*> open_transactions() override;
  void on_delivery(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                   const delivery& what, std::uint64_t tag) override;
  void on_settled(gateway::session_channel& channel, std::uint64_t last,
                  std::span<const std::uint64_t> rejected) override;
  void on_consumer_ended(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                         gateway::consumer_end why) override;

private:
  enum class phase : std::uint8_t { connecting, connected, ending };
  using continuation = std::function<void()>;

  struct error_frame {
    std::string message, detail;
    std::optional<std::string> receipt{};
    std::string subscription{};
    bool quotes_input = false;
  };
  struct subscription {
    std::string destination;                // as the client wrote it
    std::string own_queue{};                // empty if the destination is a queue
    std::optional<consumer_id> consumer{};  // nullopt when it has ended
    ack_mode ack = ack_mode::automatic;
    bool has_id = true;
  };
  struct open_transaction {
    gateway::transaction work;
    unacked_deliveries answered;
  };

  // The limit for the ids of clients, subscriptions and transactions.
  static constexpr std::size_t id_size_max = 255;

  [[nodiscard]] bool is_activemq() const noexcept { return config_.dialect == dialect_kind::activemq; }

  // session.cpp
  void on_frame();
  // The current frame has taken effect, so its receipt is queued.
  void complete();
  void send_receipts();
  // Stalls the input until the reply, and then calls `next` unless the request failed.
  [[nodiscard]] gateway::reply_handler then(continuation next);
  void request(gateway::topology_command command, continuation next);
  void fail(std::string message, std::string detail);
  void fail(const refusal& why);
  void end(std::optional<error_frame> why);
  void write_error(const error_frame& why);
  void close_with(const error_frame& why);
  // The frame that begins at `start` in the output is complete.
  void end_frame(std::size_t start);

  // session_login.cpp
  void on_connect();
  void connect_implicitly();
  [[nodiscard]] gateway::login_request default_login() const;
  void log_in(gateway::login_request login, gateway::open_request wanted, continuation next);
  void open(broker::login verdict, const gateway::open_request& wanted);
  void send_connected(const heart_beats& beats);

  // session_send.cpp
  void on_send();
  [[nodiscard]] bool prepare_queue(destination& to);
  void publish(const destination& to, std::string_view reply_queue);
  void on_begin();
  void on_commit();
  void on_abort();
  // Fails and returns null unless the frame names an open transaction.
  [[nodiscard]] open_transaction* named_transaction();

  // session_subscriptions.cpp
  void on_subscribe();
  [[nodiscard]] bool add_subscription(const std::string& id, subscription added);
  void declare_and_bind(const subscription_plan& plan, const continuation& next);
  void remove_other_bindings(const bind& kept, const continuation& next);
  void consume(const std::string& id, const subscription_plan& plan, continuation next);
  // Returns the real name of a temporary queue. If it has to be declared first, returns null and repeats the frame.
  [[nodiscard]] const std::string* temp_queue(std::string_view name);
  void on_unsubscribe();
  void remove_subscription(const std::string& id, const std::string& deleted_queue);
  void on_ack(outcome how);
  void remember_acked(const queue_ptr& queue);
  void answer(delivery_id id, outcome how, const modification_ptr& change = nullptr);

  gateway::connection& client_;
  gateway::broker_session& broker_;
  const settings& config_;
  const std::string name_;

  phase phase_ = phase::connecting;
  version version_ = version::v1_0;
  heart_monitor heart_;
  std::optional<error_frame> error_;  // why it is ending

  // the current frame
  frame_reader reader_;
  frame frame_;  // valid only within `on_input`
  std::optional<std::string> receipt_;
  bool is_waiting_ = false;
  bool repeats_ = false;       // it stays in the input, and is handled again after the wait
  bool has_declared_ = false;  // it has declared its /queue/ before it was repeated

  receipt_queue receipts_;
  std::map<mailbox_id, queue_ptr> acked_queues_;  // durable ones with acknowledgements since the last receipt
  string_map<subscription> subscriptions_;        // by id, which is also the consumer's tag
  string_map<std::string> temp_queues_;
  string_map<open_transaction> transactions_;
  unacked_deliveries unacked_;
  std::string publisher_;   // see `publisher_header`; empty until a subscription needs it
  std::string message_id_;  // reused, to save an allocation per delivery
};

}  // namespace posthorn::stomp
