// The state machine of one MQTT connection. client_connect.cpp has the steps up to CONNACK, during which input waits:
//
//   on_connect --> open --> claim --> start_session --> prepare_queue --> accept
//
// Threads   its connection's.
#pragma once

#include "gateway/mqtt/receiver.hpp"
#include "gateway/mqtt/subscriptions.hpp"

namespace posthorn::mqtt {

class client final : public gateway::protocol {
public:
  client(hub& shared, gateway::connection& connection);
  ~client() override;

  std::size_t on_input(gateway::bytes input) override;
  [[nodiscard]] std::size_t missing_size(gateway::bytes partial) const noexcept override;
  void on_timer() override;
  void on_drained() override { sender_.pump(); }
  void on_close_request(gateway::end_cause cause, const std::string& why) override;
  void on_end(gateway::end_cause cause, const std::string& why) override;
  void describe(client_report& report) const override;
  void on_delivery(gateway::session_channel&, const gateway::channel_holder& consumer, const delivery& what,
                   std::uint64_t tag) override {
    subscriptions_.on_delivery(consumer.tag, what, tag);
  }
  void on_settled(gateway::session_channel&, std::uint64_t last,
                  std::span<const std::uint64_t> rejected) override {
    receiver_.on_settled(last, rejected);
  }
  void on_consumer_ended(gateway::session_channel&, const gateway::channel_holder& consumer,
                         gateway::consumer_end why) override;
  void on_permissions_changed() override;

  // Starts an event of the connection.
  void on_live(std::span<const message_view* const> messages) {
    c_.connection.run([&] { subscriptions_.on_live(messages); });
  }
  void on_taken_over();
  // The client id belongs to another user.
  void on_foreign_id();
  void ask_for_news();
  // Connects to the session's actor. Returns false if the connection has failed instead.
  bool open_link(bool is_clean_start);

private:
  // What CONNECT has asked for.
  struct opening {
    std::string vhost, client_id;
    envelope_ptr will;
    std::uint32_t will_delay = 0;
    connack_packet connack;
    bool is_clean_start = false, has_retried = false;
    session_state stored;
  };

  // Returns false if the packet has to wait.
  bool on_frame(const frame& packet);
  void on_packet(const client_packet& packet);
  void on_disconnect(const disconnect_packet& packet);
  void on_response(state_response& response);
  void discard_will();

  void on_connect(const connect_packet& packet);
  void negotiate(const connect_packet& packet);
  void log_in(const connect_packet& packet);
  void open();
  void claim();
  void start_session();
  void prepare_queue();
  void accept();

  client_context c_;
  receiver receiver_{c_};
  sender sender_{c_};
  subscriptions subscriptions_{*this, c_, sender_};
  std::unique_ptr<opening> opening_;  // null before CONNECT and after CONNACK
  std::string will_topic_;            // empty without a will
  std::uint32_t expiry_ = 0;          // seconds
  std::uint16_t keep_alive_ = 0;
  bool may_set_expiry_ = false;
  std::int64_t heard_at_ = 0;  // milliseconds
  std::uint64_t heard_size_ = 0, sent_size_ = 0;
};

}  // namespace posthorn::mqtt
