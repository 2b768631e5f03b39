// Direct reply-to [amqp 35] [amqp 56]: a client that asks names the pseudo queue `amq.rabbitmq.reply-to` in the property
// reply-to, and consumes from it on the same channel. The node writes an address there, and what is published to that address by
// way of the default exchange, on any connection of the node, goes straight to the asker, through no queue.
//
//   address   amq.rabbitmq.reply-to.<21 letters>.<22 letters>==, 256 random bits: who does not know it cannot guess it
//             In a cluster, the first two letters are the number of the node.
//
// An address lives as long as its consumer: until the consumer is cancelled or its channel ends. What is published to it
// afterwards counts as routed, and is gone. A reply is in memory only. One for which its receiver has no room, because it
// does not read its socket, is gone as well.
//
// Threads   reply_addresses: any; of a reply_consumer everything but its atomics is fixed.
#pragma once

#include "broker/messages.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <atomic>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn::gateway {

inline constexpr std::string_view reply_queue = "amq.rabbitmq.reply-to";

// True for a name in the form of an address, whether its consumer lives or not.
[[nodiscard]] bool is_reply_address(std::string_view name) noexcept;

// A consumer of direct replies, of one channel.
struct reply_consumer {
  // Replies on their way to its socket may take so many bytes of memory together; one alone may take more.
  static constexpr std::size_t under_way_max = std::size_t{8} << 20;

  std::string address;
  connection_actor at;
  consumer_id id{};
  other_nodes* by_way_of = nullptr;  // it waits on the node that its address names; null: on this one
  std::atomic<std::size_t> under_way{0};
  std::atomic<std::size_t> size_max{under_way_max};  // The consumer may raise its limit.
  std::atomic<bool> has_dropped{false};              // A reply was dropped at that limit.

  // Any thread. False: there is no room for it, and it is gone.
  bool deliver_reply(envelope_ptr message);
  // So many bytes have left for the socket.
  void grant(std::size_t bytes) noexcept { under_way.fetch_sub(bytes, std::memory_order_relaxed); }
};
using reply_consumer_ptr = std::shared_ptr<reply_consumer>;

// The consumers of direct replies that a message goes to, beside its queues.
struct reply_route {
  std::vector<reply_consumer_ptr> consumers;
  bool known = false;  // it was published to an address, whose consumer may be gone
};

// All consumers of a node that wait for replies. Durable actors answer them, too.
class reply_addresses final : public direct_answers {
public:
  explicit reply_addresses(other_nodes* others = nullptr, node_number self = {})
      : others_{others}, self_{self} {}

  [[nodiscard]] bool is_address(std::string_view name) const noexcept override {
    return is_reply_address(name);
  }
  void answer(std::string_view address, const envelope_ptr& message) const override {
    if (const auto to = find(address)) (void)to->deliver_reply(message);
  }

  // Adds a consumer with a new address.
  [[nodiscard]] reply_consumer_ptr add(connection_actor at, consumer_id id);
  void remove(const reply_consumer& gone);
  // Null: it is gone, or never was. One of another node counts as there while that node is up.
  [[nodiscard]] reply_consumer_ptr find(std::string_view address) const;

  // Finds the consumers that the routing keys of a message name. It was published to the default exchange.
  void route(std::string_view routing_key, std::span<const std::byte> properties, reply_route& out) const;

private:
  other_nodes* others_;  // null: the node is alone
  node_number self_;
  mutable std::mutex mutex_;
  std::unordered_map<std::string_view, reply_consumer_ptr> consumers_;  // by their own address
};

// The properties, which must be valid and have a reply-to, with this address instead; all else as it came.
[[nodiscard]] std::string with_reply_to(std::span<const std::byte> properties, std::string_view address);

}  // namespace posthorn::gateway
