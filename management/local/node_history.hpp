// Gives the management API the load history of a broker.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "broker/monitoring/load_history.hpp"
#include "management/views/history_view.hpp"

#include <atomic>

namespace posthorn {

class node_history final : public http::history_view {
public:
  // The broker must live until the HTTP server no longer calls its handler.
  void attach(const broker& running) noexcept { node_ = &running; }

  [[nodiscard]] std::optional<std::int64_t> date() const override {
    const broker* const node = node_;
    return node == nullptr ? std::nullopt : std::optional{node->context().clock.date()};
  }
  [[nodiscard]] std::optional<load_recording> find(http::history_subject of, const std::string& vhost,
                                                   const std::string& name) const override {
    const broker* const node = node_;
    if (node == nullptr) return std::nullopt;
    if (of == http::history_subject::kind) return node->load().of_kind(name);
    if (of == http::history_subject::node)
      return name == node->node_name() ? std::optional{node->load().of_node()} : std::nullopt;
    const auto port = node->find_vhost(vhost);
    const auto where = port ? port->snapshot() : nullptr;
    const auto* const queue = where ? where->find_queue(name) : nullptr;
    return queue == nullptr ? std::nullopt : node->load().of_queue(**queue);
  }

private:
  std::atomic<const broker*> node_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
