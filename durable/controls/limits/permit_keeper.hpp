// Claims, renews and releases the permits of one node. It has at most one request open for each limit, which serves
// all of that limit's permits.
//
// A lease counts from the sending of its request here, and from the handling of that request in the limit's actor. So it
// ends here first.
//
// Ownership   `permits_of(node)`. It has no timer while it has no permit.
// Threads     any. Only its timer sends requests and reports changes, so a permit may be destroyed under a lock.
#pragma once

#include "durable/controls/limits/permits.hpp"

namespace posthorn::permits {

class permit_keeper {
public:
  virtual ~permit_keeper() = default;
  [[nodiscard]] virtual std::shared_ptr<permit> claim(const offer& offered, std::int64_t stop_time,
                                                      std::function<void()> on_change) = 0;
  // The keeper does not use the node afterwards. Its leases expire.
  virtual void stop() = 0;
};

[[nodiscard]] std::shared_ptr<permit_keeper> make_permit_keeper(node_context& node);

}  // namespace posthorn::permits
