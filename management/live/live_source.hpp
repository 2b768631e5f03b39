// Serves this node's views `tree`, `failures` and `actor` to the relays of other nodes
// (management/live/live_relay.hpp).
//
//   POST /api/actors/changes   {"session":"…","is_new":true,"requests":[{"op":"want","id":1,"what":"tree"}]}
//
// The requests are those of `/live`. The response contains the frames that are due (`pack_frame`), or is 410
// if the session has expired. When the last session has expired, no work or state remains.
//
// Owns      the sessions, and the trees that they subscribe to.
// Threads   `serve` and `stop` from any; all else runs on a strand of the io_context.
// Limits    `sessions_max` sessions, each for `session_kept` after its last request.
#pragma once

#include "management/api/core/call.hpp"
#include "management/live/live_view.hpp"

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstddef>
#include <memory>

namespace posthorn::http {

class live_source {
public:
  static constexpr std::size_t sessions_max = 64;
  static constexpr std::chrono::milliseconds session_kept{5000};

  // The node's parts and the io_context must outlive the source.
  live_source(boost::asio::io_context& io, const node_parts& node, live_view& live);

  void serve(const request& asked, const responder& answer);
  // As `live_server::stop`.
  void stop();

private:
  struct state;
  std::shared_ptr<state> state_;
};

// The handler of the route.
void send_actor_changes(const call& asked, const responder& answer);

}  // namespace posthorn::http
