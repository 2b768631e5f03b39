// The management API shows and changes the broker's exchanges, queues and bindings here. A change is asked for as a client's
// connection would ask, and so has the same rules.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/views/topology_view.hpp"

#include <atomic>

namespace posthorn {

class node_topology final : public http::topology_view {
public:
  // From here on there is something to see. It stays until the HTTP server no longer calls its handler.
  void attach(broker& running) noexcept { broker_ = &running; }

  [[nodiscard]] std::shared_ptr<const topology> find_topology(const std::string& vhost) const override;
  [[nodiscard]] std::int64_t now() const override;
  void change(http::topology_order order, std::function<void(std::optional<refusal>)> answer) override;

private:
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
