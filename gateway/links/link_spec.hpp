// Everything that one shovel or federation link is configured to do.
//
// Threads   a plain value.
#pragma once

#include "access/links/link_definitions.hpp"
#include "broker/telemetry/link_reports.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::gateway {

// A federation link is described as a shovel from its upstream into this cluster.
struct link_spec {
  link_kind kind = link_kind::shovel;
  std::string vhost{};
  std::uint64_t id = 0;  // Not 0. Both ends store it, so its derivation must never change.
  shovel_definition route{};
  std::string cluster_name{};
  bool is_faulty = false;  // See `fault_plan::links_drop`.
  // The rest is set only for federation.
  upstream_definition upstream{};
  std::string policy{};

  // The federated exchange or queue.
  [[nodiscard]] const std::string& local_name() const;
  // For people: "shovel 'move' in vhost '/'".
  [[nodiscard]] std::string title() const;
  [[nodiscard]] std::string connection_name() const;
  // Returns the queue to consume from at this source. It is empty if the source has to name one.
  [[nodiscard]] std::string source_queue(const link_uri& at) const;
  // Returns the queue that takes messages with their own exchange and routing key there, or an empty string.
  [[nodiscard]] std::string fixed_queue(const link_uri& at) const {
    return route.options.keeps_routing && at.is_local() && !at.user ? route.destination.queue.value_or("")
                                                                    : "";
  }
  // Returns true if a message stays at the source until the destination's exchange has a route for it. A link from
  // an exchange only subscribes, so it passes on a publish that may have no subscriber. The default exchange has no
  // subscribers: its routing key names a queue.
  [[nodiscard]] bool waits_for_route() const noexcept {
    const bool names_queue = route.destination.exchange && route.destination.exchange->empty();
    return (!route.source.exchange || names_queue) && route.options.ack_mode == link_ack_mode::on_confirm &&
           !is_faulty;
  }
  [[nodiscard]] bool deletes_upstream_queue() const noexcept {
    return kind == link_kind::federated_exchange && !upstream.keeps_resources;
  }
  friend bool operator==(const link_spec&, const link_spec&) = default;
};

// Returns true if `next` takes over the queue and the parcel that `previous` has at its source.
[[nodiscard]] bool has_same_source(const link_spec& previous, const link_spec& next);

}  // namespace posthorn::gateway
