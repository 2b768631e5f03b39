// The rights that a client needs, beyond write on the exchange, if its message reaches a durable actor or a
// partition of a topic. docs/reference/permissions.md lists them. They are the same for all protocols.
//
// Threads   plain values.
#pragma once

#include "access/permissions.hpp"
#include "access/user.hpp"
#include "broker/queues/writing/guarded_receivers.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct node_context;

class send_rights {
public:
  using answer = std::optional<refusal>;

  // `who` is null if the user was deleted.
  send_rights(node_context& node, const topology& where, const user* who, const vhost_access& may)
      : node_{node}, where_{where}, who_{who}, may_{may} {}

  // Checks a client's message. It adds a header to the message if the actor has to complete the check.
  [[nodiscard]] answer admit(const guarded_receivers& receivers, envelope_ptr& message) const;
  // The same for a message that cannot be changed. A reply then needs the rights of any other message.
  [[nodiscard]] answer check(const guarded_receivers& receivers, std::string_view exchange,
                             std::span<const std::byte> properties) const;
  // The same for the copy of a message that a user moves. It may be a request that was made over HTTP.
  [[nodiscard]] answer check_moved(const envelope& copy) const;
  // Checks the actors that an MQTT will would reach now.
  [[nodiscard]] answer check_will(const envelope& will) const;
  // Checks only the right to send to this routing key of the default exchange.
  [[nodiscard]] answer check_address(std::string_view key) const;
  // Checks the address to which a new queue would send its dead letters.
  [[nodiscard]] answer check_dead_letters(const declare_queue& command) const;

private:
  [[nodiscard]] answer check_receivers(const guarded_receivers& receivers, std::string_view exchange,
                                       std::span<const std::byte> properties) const;
  [[nodiscard]] bool may_write(const guarded_receiver& to) const;
  [[nodiscard]] answer check_write(const guarded_receiver& to) const;
  [[nodiscard]] answer check_run_request(const guarded_receiver& run, bool only_reads) const;
  [[nodiscard]] refusal no_access(std::string_view which, const guarded_receiver& to) const;

  node_context& node_;
  const topology& where_;
  const user* who_;
  const vhost_access& may_;
};

}  // namespace posthorn
