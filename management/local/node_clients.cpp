#include "management/local/node_clients.hpp"

#include "gateway/amqp091/server.hpp"
#include "gateway/core/connection_counts.hpp"

#include <utility>

namespace posthorn {

void node_clients::detach() {
  const std::lock_guard guard{listener_->mutex};
  listener_->is_there = false;
}

void node_clients::list_clients(std::function<void(std::vector<client_report>)> answer) const {
  auto* const cluster = http::if_member(cluster_);
  if (cluster == nullptr) return list_own_clients(std::move(answer));
  list_own_clients([cluster, answer = std::move(answer)](std::vector<client_report> own) {
    cluster->add_clients(std::move(own), answer);
  });
}

void node_clients::list_own_clients(std::function<void(std::vector<client_report>)> answer) const {
  const auto* const door = door_.load();
  if (door == nullptr) return answer({});
  door->describe_clients([to = listener_, answer = std::move(answer)](std::vector<client_report> all) {
    const std::lock_guard guard{to->mutex};
    if (to->is_there) answer(std::move(all));
  });
}

void node_clients::turn_away(const std::string& reason) {
  if (const auto* const door = door_.load()) door->limited_counts().turn_away_while_drained(reason);
}

void node_clients::close_client(std::uint64_t id, const std::string& reason) {
  if (const auto* const door = door_.load()) door->close_client(id, reason);
}

}  // namespace posthorn
