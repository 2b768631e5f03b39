// Serves the requests that other nodes forward to this node's partitions and coordinators.
//
// Threads   `post` from any. The work runs on the first I/O thread, in the order of the frames.
#pragma once

#include "gateway/kafka/call.hpp"
#include "gateway/kafka/peer_frame.hpp"

#include <map>

namespace posthorn::kafka {

class peer_service final : call_owner {
public:
  peer_service(hub& shared, gateway::io_worker& worker) noexcept : hub_{shared}, worker_{worker} {}

  void post(node_number from, peer_frame frame);
  // Call this after the I/O thread has ended.
  void stop();

private:
  using request_id = std::pair<node_number, std::uint64_t>;
  struct open_call {
    request_id id;
    std::shared_ptr<call> running;
    std::string response{};
  };

  void on_frame(node_number from, peer_frame& frame);
  void serve(request_id id, peer_partition_call& wanted);
  void serve(request_id id, peer_request& wanted);
  // Returns null if the text is invalid.
  [[nodiscard]] identity_ptr identity_of(const std::string& encoded);
  std::string& buffer_for(call& done) override;
  void on_response(call& done) override;

  hub& hub_;
  gateway::io_worker& worker_;
  std::map<request_id, std::shared_ptr<const std::function<void()>>> watchers_;
  std::map<const call*, open_call> calls_;
  std::map<std::string, identity_ptr> identities_;  // A cache, because decoding compiles patterns.
};

}  // namespace posthorn::kafka
