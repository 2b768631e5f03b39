// The reconnecting AMQP client: one connection at a time, to whichever node of a cluster answers. posthorn/light_client.hpp and
// posthorn/remote.hpp are built on it.
//
// Owns      a thread, which does all I/O, and the requests that wait for a node.
// Threads   any.
#pragma once

#include "client/client_subscriptions.hpp"
#include "client/light_settings.hpp"
#include "client/unconfirmed_messages.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/exchange_type.hpp"

#include <future>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct amqp_address;

// Consumes on the channel on which a link publishes, so that its methods reach the node before the messages that follow them.
//
// Threads   all functions are called on the link's thread, and must not block.
class link_subscriber {
public:
  link_subscriber() = default;
  virtual ~link_subscriber() = default;
  link_subscriber(const link_subscriber&) = delete;
  link_subscriber& operator=(const link_subscriber&) = delete;

  // These two must not call the link. Methods written to an earlier connection have no effect on a new one.
  virtual void on_connected() = 0;
  // Appends the methods that are due. The link ignores their replies.
  virtual void write(std::uint16_t channel, amqp091::buffer& out) = 0;
  // Receives every delivery on that channel, including replies to requests.
  virtual void on_delivery(const envelope& message) = 0;
};

class light_link {
public:
  using consumer_handle = client_subscriptions::order_id;
  enum class verdict : std::uint8_t { acknowledged, rejected, given_back };

  // Returns when a node has accepted the connection, or each address has failed once.
  [[nodiscard]] static result<std::shared_ptr<light_link>> connect(light_settings settings);
  // The same for one node, with `resend_policy::never`: a message fails at once while there is no connection, and a channel
  // error ends the connection. The subscriber must outlive the link.
  [[nodiscard]] static result<std::shared_ptr<light_link>> connect_without_resending(
      const amqp_address& to, std::size_t unsent_max, link_subscriber& subscriber);
  ~light_link();
  light_link(const light_link&) = delete;
  light_link& operator=(const light_link&) = delete;

  // Fails all pending requests, and all later ones. Only the link's owner calls this.
  void close();
  [[nodiscard]] std::string address() const;

  [[nodiscard]] std::future<result<void>> publish(light_publish message);
  [[nodiscard]] std::future<result<envelope_ptr>> ask(light_publish question,
                                                      std::chrono::milliseconds deadline);

  // These wait for the broker.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const field_table& arguments);
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type,
                                              const field_table& arguments = {});
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange, std::string_view key,
                                  const field_table& arguments = {});
  [[nodiscard]] result<consumer_handle> consume(std::string_view queue, std::uint32_t credit);

  // Blocks until a message arrives. Returns nullopt if `stop_waiting` was called for this consumer, or the
  // link is closed.
  [[nodiscard]] std::optional<light_delivery> next_delivery(consumer_handle of);
  void stop_waiting(consumer_handle of);
  void end_consumer(consumer_handle which);
  // Acks, rejects or requeues a delivery. Does nothing if its channel has closed: the message is then
  // redelivered.
  void answer(const light_delivery& what, verdict how);
  // Logs a line on the client's thread.
  void note(std::string sentence);
  // Makes the link call its subscriber's `write` soon.
  void wake();

private:
  class state;
  [[nodiscard]] static result<std::shared_ptr<light_link>> start(std::unique_ptr<state> made);
  explicit light_link(std::unique_ptr<state> made);

  std::unique_ptr<state> state_;
};

}  // namespace posthorn
