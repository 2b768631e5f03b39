// The consumers of a cluster client, and its pending declarations. They outlive connections: each is sent
// again to the next node. Each has its own channel, so a channel error for one does not affect the others.
//
//   closed --write--> requested --reply--> consuming, or finished if it is a declaration
//      ^--delay------ the broker closes the channel or cancels the consumer
//
// A consumer that has never reached `consuming` fails instead of being retried.
//
// Threads   a plain value without I/O; the caller passes in the time.
#pragma once

#include "base/result.hpp"
#include "gateway/amqp091/frame.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

struct light_delivery {
  envelope_ptr message;
  bool redelivered = false;
  // The delivery tag is valid only until the channel is reopened.
  std::uint16_t channel = 0;
  std::uint64_t opening = 0, tag = 0;
};

class client_subscriptions {
public:
  using time_point = std::chrono::steady_clock::time_point;
  using order_id = std::uint64_t;

  struct order {
    std::string described;                                       // "the consumer of 'jobs'"
    std::function<void(std::uint16_t, amqp091::buffer&)> write;  // appends its methods for a channel
    bool consumes = false;
    time_point deadline;
    // Called once: when the broker first accepts the request, or when the request ends before that.
    std::function<void(result<void>)> tell;
  };

  static constexpr std::uint16_t first_channel = 2;
  static constexpr std::chrono::milliseconds pause{500};

  order_id add(order what);
  // Removes a consumer. Its unacked messages are requeued.
  void remove(order_id id, amqp091::buffer& out);
  void write(amqp091::buffer& out, std::uint16_t channel_max, time_point now);
  void end_overdue(time_point now, const std::optional<error>& trouble, amqp091::buffer& out);
  void end_all(const error& why);

  void on_connection_lost();
  // These two return a line for the log, or an empty string.
  std::string on_method(const amqp091::frame& frame, amqp091::buffer& out, time_point now);
  std::string on_channel_closed(std::uint16_t channel, const error& why, time_point now);
  // The broker sends no more than the consumer's credit.
  void on_delivery(light_delivery what);

  [[nodiscard]] std::optional<light_delivery> take(order_id id);
  [[nodiscard]] bool is_held(const light_delivery& what) const;

private:
  struct entry {
    order what;
    std::uint16_t channel = 0;  // 0 if it has no channel
    time_point not_before{};
    std::deque<light_delivery> untaken{};
    std::string interruption{};  // the one that was logged last
  };
  struct open_channel {
    order_id of = 0;  // 0 if the channel is closing
    std::uint64_t opening = 0;
  };

  [[nodiscard]] entry* entry_on(std::uint16_t channel);
  void close_channel(entry& of, amqp091::buffer& out);
  static std::string interrupt(entry& which, const std::string& why, time_point now);

  std::map<order_id, entry> all_;
  std::map<std::uint16_t, open_channel> channels_;
  order_id last_id_ = 0;
  std::uint64_t last_opening_ = 0;
};

}  // namespace posthorn
