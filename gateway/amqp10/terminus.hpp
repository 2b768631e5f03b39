// Translates an attach into the queue, binding and consumer that it needs, and into the terminus of the reply
// [amqp10 9] [amqp10 13] [amqp10 14].
//
// Threads   pure functions.
#pragma once

#include "gateway/amqp10/address.hpp"
#include "gateway/amqp10/performatives.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::amqp10 {

struct terminus_error {
  std::string_view condition;  // a constant of the namespace `condition`
  std::string description;
};
[[nodiscard]] terminus_error terminus_error_of(const refusal& why);

// The broker's end of a link: the target of a client's sender, or the source of its receiver.
struct terminus {
  enum class kind : std::uint8_t {
    node,          // a sender publishes to `node`; a receiver consumes `queue`
    anonymous,     // each message has its address in `to`
    management,    // in either direction
    direct_reply,  // the caller sets `address`
  };
  // The event at which the link deletes `queue`.
  enum class deleted_at : std::uint8_t { never, detach, close };

  kind what = kind::node;
  link_role client_role = link_role::sender;
  std::string address{};  // for the reply
  node_address node{};
  std::string queue{};
  deleted_at lifetime = deleted_at::never;

  // only for a source
  std::string consumer_arguments{};  // a field table, encoded without its length
  std::string filter{};              // the encoded set of applied filters
  bool is_exclusive = false;
  bool browses = false;  // The consumer must have `no_ack`.
  bool is_stream = false, is_no_local = false, is_shared = false, is_global = false;
  bool is_recovered = false;  // a null source has found this durable subscription

  // `reply` has a copy of the client's source and target. This corrects the broker's end, with views into `*this`.
  void echo(attach_frame& reply) const;
};

struct terminus_context {
  const topology& now;
  std::string_view container_id;
  std::string_view publisher;  // the value of `publisher_header` in the connection's messages
  std::string_view unique;     // a random part for names
};

struct terminus_plan {
  terminus end;
  std::optional<declare_queue> queue{};  // declared if it is missing
  std::optional<bind> binding{};         // added if it is missing
  bool is_named_subscription = false;    // another topic or selector replaces the queue
};

// The target must not be a coordinator.
[[nodiscard]] std::variant<terminus_plan, terminus_error> plan_terminus(const attach_frame& attach,
                                                                        const terminus_context& context);

// The declaration of a queue that is created on first use.
[[nodiscard]] declare_queue implicit_queue(std::string name);
// Encodes a table without its length.
[[nodiscard]] std::string argument_bytes(const field_table& table);

}  // namespace posthorn::amqp10
