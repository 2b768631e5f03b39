// The clients of the AMQP door, as the management API shows them.
//
// Threads   `attach` from the thread that starts the doors; everything else from any.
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
  // From here on there is something to see. It stays until the HTTP server no longer calls its handler.
  void attach(const amqp091::server* door, http::cluster_view* cluster = nullptr) noexcept {
    cluster_ = cluster;
    door_ = door;
  }
  // The HTTP server goes, and the AMQP door may stay: nobody is answered any more when this returns.
  void detach();

  void list_clients(std::function<void(std::vector<client_report>)> answer) const override;
  void list_own_clients(std::function<void(std::vector<client_report>)> answer) const override;
  void close_client(std::uint64_t id, const std::string& reason) override;
  void turn_away(const std::string& reason) override;

private:
  // Outlives this, for the door's threads may still have an answer.
  struct listener {
    std::mutex mutex;  // held while somebody is answered
    bool is_there = true;
  };

  const std::shared_ptr<listener> listener_ = std::make_shared<listener>();
  std::atomic<const amqp091::server*> door_ = nullptr;  // null while the node starts, and where there is none
  std::atomic<http::cluster_view*> cluster_ = nullptr;
};

}  // namespace posthorn
