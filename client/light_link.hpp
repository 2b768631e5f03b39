// The reconnecting AMQP client: one connection at a time, to whichever node of a cluster answers. posthorn/light_client.hpp
// is built on it.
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

class light_link {
public:
  using consumer_handle = client_subscriptions::order_id;
  enum class verdict : std::uint8_t { acknowledged, rejected, given_back };

  // Returns when a node has accepted the connection, or each address has failed once.
  [[nodiscard]] static result<std::shared_ptr<light_link>> connect(light_settings settings);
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

private:
  class state;
  explicit light_link(std::unique_ptr<state> made);

  std::unique_ptr<state> state_;
};

}  // namespace posthorn
