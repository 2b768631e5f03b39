// Counts the queued messages that a change of policies would erase.
//
// Threads   the HTTP server's.
#pragma once

#include "access/policy.hpp"
#include "management/api/core/call.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <functional>
#include <string>

namespace posthorn::http {

class policy_losses {
public:
  // Adds what the queues of the virtual host would lose if `after` replaced its policies.
  void add(const call& asked, const std::string& vhost, const vhost_policies& after);
  // `messages` is an upper bound. `queues` includes `uncounted_queues`, which are down or not yet read.
  [[nodiscard]] boost::json::object to_json() const;

private:
  std::uint64_t messages_ = 0, queues_ = 0, uncounted_queues_ = 0;
  std::string first_queue_;
};

// Answers with `plan` once this node knows the present counts of all members' queues.
void answer_with_counts(const call& asked, const responder& answer,
                        std::function<response(const call&)> plan);

}  // namespace posthorn::http
