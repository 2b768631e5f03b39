// The messages and actors' states of this node, read from its store for the management API.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/local/node_repairs.hpp"
#include "management/views/message_view.hpp"

#include <atomic>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class node_messages final : public http::message_view {
public:
  // The broker must live until the HTTP server no longer calls its handler. Before this call, nothing can be
  // shown.
  void attach(broker& running) noexcept {
    broker_ = &running;
    repairs_.attach(running);
  }
  // Stops the background jobs. Call this before the HTTP server and the broker stop.
  void stop() { repairs_.stop(); }

  [[nodiscard]] result<std::vector<http::message_summary>> list_messages(
      const std::string& vhost, const std::string& queue, std::uint64_t from,
      std::size_t count_max) const override;
  [[nodiscard]] http::repair_view& repairs() override { return repairs_; }
  [[nodiscard]] result<std::vector<std::string>> find_actors(std::string_view prefix, std::string_view after,
                                                             std::size_t count_max) const override;
  [[nodiscard]] result<http::actor_state_summary> show_state(std::string_view actor) const override;

private:
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
  node_repairs repairs_;
};

}  // namespace posthorn
