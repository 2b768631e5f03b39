// The load generator's client for every protocol except AMQP 0-9-1.
//
// Threads   belongs to one thread.
#pragma once

#include "cli/bench/load.hpp"
#include "client/broker_connection.hpp"

namespace posthorn {

class message_client : public broker_connection {
public:
  struct event {
    enum class kind : std::uint8_t {
      none,
      connected,
      subscribed,
      confirmed,
      rejected,
      message,
      closed,
      other
    };

    kind what = kind::none;   // `none` if no complete frame is left
    std::uint64_t tag = 0;    // of the confirmed or rejected publish; the first publish has 1
    std::string_view body{};  // of the message; valid until the next `send` or `receive`
    std::uint64_t count = 1;  // of the publishes up to `tag` that are confirmed or rejected
  };

  // Connects and logs in. `name` is unique among the connections of the load.
  [[nodiscard]] virtual result<void> open(const std::string& name, bool subscribes) = 0;
  [[nodiscard]] virtual result<void> subscribe(const std::string& destination) = 0;
  // A producer calls this after `open`, for each of its destinations.
  [[nodiscard]] virtual result<void> add_destination(const std::string&) { return {}; }
  // Returns false if a publish to this destination has to wait for more input.
  [[nodiscard]] virtual bool has_credit(const std::string&) { return true; }
  // The broker's limit for unconfirmed publishes.
  [[nodiscard]] virtual std::size_t window_max() const noexcept = 0;

  virtual void append_publish(const std::string& destination, std::string_view body, std::string& out) = 0;
  // Reads the next frame that was received. A protocol that acknowledges each message singly appends that to `out`.
  [[nodiscard]] virtual result<event> next(std::string& out) = 0;
  // Appends the cumulative acknowledgements for the messages that were read.
  virtual void append_acks(std::string& out) = 0;

  [[nodiscard]] result<void> discard_input() final;

protected:
  explicit message_client(const load_options& options) : options_{options} {}

  [[nodiscard]] result<void> send_subscription(std::string_view request);
  // Sends the request, and skips frames until the response arrives.
  [[nodiscard]] result<void> call(std::string_view request, event::kind response,
                                  std::string_view response_name);

  const load_options& options_;
};

// The options must outlive the client.
[[nodiscard]] std::unique_ptr<message_client> make_mqtt_client(const load_options& options);
[[nodiscard]] std::unique_ptr<message_client> make_stomp_client(const load_options& options);
[[nodiscard]] std::unique_ptr<message_client> make_amqp10_client(const load_options& options);
[[nodiscard]] std::unique_ptr<message_client> make_zmtp_client(const load_options& options);

}  // namespace posthorn
