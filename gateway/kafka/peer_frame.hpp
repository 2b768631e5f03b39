// The frames between the Kafka gateways of a cluster. They use Kafka's flexible encoding, so a later release can add
// tagged fields. Record batches travel as envelopes, without a copy.
#pragma once

#include "broker/kafka/partition_calls.hpp"
#include "gateway/kafka/settings.hpp"

#include <span>
#include <string>
#include <variant>
#include <vector>

namespace posthorn::kafka {

// A gateway has started, or the link to its node is up.
struct peer_hello {
  advertised_address plain{}, tls{};  // The port is 0 if there is no such listener.
  std::string rack{};
  bool wants_reply = false;
};

struct peer_goodbye {};

// The reply is a `partition_answer`. After a fetch, a `peer_growth` with the same number may come, too.
struct peer_partition_call {
  std::string vhost{}, name{};
  mailbox_id mailbox{};
  partition_request request{};
};

struct peer_growth {};

// These fetches no longer wait for growth.
struct peer_unwatch {
  std::vector<std::uint64_t> numbers{};
};

// A client's request to a coordinator, with its header.
struct peer_request {
  std::string vhost{}, user{}, host{}, bytes{};
  // The encoded identity of an external user. `user` is then empty, so a node that ignores this field allows nothing.
  std::string external{};
  std::uint64_t connection = 0;
};

struct peer_response {
  std::string bytes{};  // A whole frame. Empty if the request could not be handled.
};

struct peer_frame {
  std::uint64_t number = 0;  // A reply has the number of its request.
  // The index is sent, as is that of a `partition_request`: add alternatives only at the end.
  std::variant<peer_hello, peer_goodbye, peer_partition_call, partition_answer, peer_growth, peer_unwatch,
               peer_request, peer_response>
      body{};
};

struct encoded_peer_frame {
  std::vector<std::byte> head;  // padded to a multiple of 8 bytes
  std::vector<envelope_ptr> envelopes;
};

[[nodiscard]] encoded_peer_frame encode_peer_frame(peer_frame frame);
[[nodiscard]] result<peer_frame> decode_peer_frame(std::span<const std::byte> head,
                                                   std::vector<envelope_ptr> envelopes);

}  // namespace posthorn::kafka
