// Publishes and gets messages for the management API, under the same rules as for AMQP clients.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/views/publish_get_view.hpp"

#include <atomic>
#include <functional>
#include <optional>
#include <variant>
#include <vector>

namespace posthorn {

struct routed_publish {
  std::optional<refusal> refused{};
  envelope_ptr message{};
  std::vector<queue_ptr> queues{};
};

// Checks, routes and counts a publish. `then` hands it to its queues. It runs at once, unless the node waits for its lease.
void route_publish(broker& running, http::publish_order&& order, std::function<void(routed_publish)> then);

class node_publish_get final : public http::publish_get_view {
public:
  // Enables publishing and getting. The broker must live until the HTTP server no longer calls its handler.
  void attach(broker& running) noexcept { broker_ = &running; }

  void publish(http::publish_order order, std::function<void(std::variant<bool, refusal>)> answer) override;
  void fetch(http::fetch_order order,
             std::function<void(std::variant<std::vector<http::fetched_message>, refusal>)> answer) override;

private:
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
