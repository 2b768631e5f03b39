// The clients of the AMQP listener, as the management API shows them.
//
// Threads   `attach` from the thread that starts the listeners; everything else from any.
#pragma once

#include "management/views/client_view.hpp"
#include "management/views/cluster_view.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace posthorn {

namespace amqp091 {
class server;
}

class node_clients final : public http::client_view {
public:
  // Makes the clients visible. The arguments must live until the HTTP server no longer calls its handler.
  void attach(const amqp091::server* door, http::cluster_view* cluster = nullptr) noexcept {
    cluster_ = cluster;
    door_ = door;
  }
  // Call this when the HTTP server stops; the AMQP listener may keep running. No callback runs after this
  // returns.
  void detach();

  void list_clients(std::function<void(std::vector<client_report>)> answer) const override;
  void list_own_clients(std::function<void(std::vector<client_report>)> answer) const override;
  void close_client(std::uint64_t id, const std::string& reason) override;
  void turn_away(const std::string& reason) override;

private:
  // Outlives this object, because the AMQP threads may still deliver a reply.
  struct listener {
    std::mutex mutex;  // held while a callback runs
    bool is_there = true;
  };

  const std::shared_ptr<listener> listener_ = std::make_shared<listener>();
  std::atomic<const amqp091::server*> door_ = nullptr;  // null during startup, or without an AMQP listener
  std::atomic<http::cluster_view*> cluster_ = nullptr;
};

}  // namespace posthorn
