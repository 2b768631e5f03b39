// A link's changes to the messages that it forwards, and to the bindings that it propagates. The headers are
// RabbitMQ's, so that mixed networks stop loops in the same way [link 4].
//
// Threads   plain values.
#pragma once

#include "gateway/links/amqp10_converter.hpp"
#include "gateway/links/link_spec.hpp"
#include "mailbox/message/link_parcel.hpp"

#include <set>

namespace posthorn::gateway {

// The ends to which a link is connected now.
struct link_peers {
  link_uri source{}, destination{};
  std::string source_cluster{};
};

class message_rewriter {
public:
  // `spec` outlives it.
  message_rewriter(const link_spec& spec, link_peers peers);

  // `message` comes from the source's `link_end`, and the result is for the destination's. It is valid until the
  // next call. `date` is in milliseconds.
  [[nodiscard]] parcel_message rewrite(parcel_message message, std::int64_t date);

private:
  void add_hop(const parcel_message& message, field_table& headers) const;

  const link_spec& spec_;
  const link_peers peers_;
  const std::string source_uri_;
  field_table shovelled_;
  bool replaces_properties_, changes_properties_;
  bool keeps_routing_ = !spec_.fixed_queue(peers_.destination).empty();
  std::string properties_;
  amqp10_converter converter_{spec_};
};

// Returns the table without its length, as methods and definitions have it.
[[nodiscard]] std::string encoded_arguments(const field_table& table);

// A routing key with its encoded arguments.
using upstream_binding = std::pair<std::string, std::string>;
using upstream_bindings = std::set<upstream_binding>;
// Returns the upstream's counterpart of a binding of a federated exchange, or nullopt if it has no hop left.
[[nodiscard]] std::optional<upstream_binding> binding_to_propagate(const link_spec& spec,
                                                                   const link_peers& peers,
                                                                   const std::string& key,
                                                                   field_table arguments);
// The same for all its bindings and MQTT subscribers.
[[nodiscard]] upstream_bindings bindings_to_propagate(const link_spec& spec, const link_peers& peers,
                                                      const topology& where);

}  // namespace posthorn::gateway
