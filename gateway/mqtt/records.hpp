// Encodes and decodes the records of mqtt.capnp.
//
// Threads   pure functions.
// Errors    `decode_record` throws for bytes that are not such a record. Only nodes write them.
#pragma once

#include "gateway/mqtt/session_state.hpp"

#include <span>

namespace posthorn::mqtt {

// The state of an actor that keeps its data in maps.
struct table_state {
  std::uint64_t count = 0;
  std::string cursor{};  // The search for expired messages continues after this key.
  bool has_expiring = false;
  // The numbers of the last requests. The complement follows the number of a request that exceeded a limit.
  std::vector<std::uint64_t> recent{};
  std::uint64_t size = 0;  // the bytes that a quota charges for the keys up to `measured_until`
  std::string measured_until{};
  std::uint64_t last_serial = 0;  // Numbers the retained messages in the order in which they were stored.
};

struct peer_change {
  enum class verb : std::uint8_t {
    add_filter = 0,     // text: the filter; number: its `live_scope`
    remove_filter = 1,  // the same
    claim = 2,          // text: the session's actor; number: the epoch of the new connection
    reject = 3,         // Another user has the client id of this claim.
  };
  verb what = verb::claim;
  std::string vhost{}, text{};
  std::uint64_t number = 0;
  std::string account{};  // of a claim's user; empty from a node of 0.5.0
};

struct peer_frame {
  enum class verb : std::uint8_t {
    hello = 0,  // Asks for `state` and all later changes, and for a `hello_too`.
    hello_too = 1,
    state = 2,     // number: the sender's run
    changes = 3,   // number: returns in `done`
    messages = 4,  // the same; the frame has envelopes for `vhost`
    done = 5,
    goodbye = 6,
  };
  verb what = verb::hello;
  std::uint64_t number = 0;
  std::string vhost{};
  std::vector<peer_change> changes{};
};

// These exist for session_state, operation, state_request, state_response, table_state and peer_frame.
template <class Record>
[[nodiscard]] std::vector<std::byte> encode_record(const Record& record);
// No bytes decode to the default value.
template <class Record>
[[nodiscard]] Record decode_record(std::span<const std::byte> flat);

}  // namespace posthorn::mqtt
