// The destination side of exactly-once links (ADR 34). Each link has an actor of the kind `amq.link`, whose turn
// commits the link's position together with the routed copies of a parcel's messages.
//
// Threads   plain functions.
#pragma once

#include "broker/publishing/firehose.hpp"
#include "durable/kinds/actor_kind.hpp"

namespace posthorn::gateway {

[[nodiscard]] std::shared_ptr<actor_kind> make_link_kind(broker& owner);

// Each user has its own actors, so that no user can move another's position.
[[nodiscard]] std::string link_actor_name(std::string_view vhost, std::string_view user, std::uint64_t link);

// Returns the request to that actor. The caller has checked that the client may publish all messages of the parcel.
// For `queue`, see `link_login`.
[[nodiscard]] envelope_ptr link_actor_request(const node_context& node, std::string_view actor,
                                              const client_identity& client, std::string_view reply_to,
                                              std::string_view queue, const envelope& parcel);

}  // namespace posthorn::gateway
