// Lets the management API read and change the broker's exchanges, queues and bindings. A change is requested
// in the same way as by a client connection, so the same rules apply.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/local/node_flow.hpp"
#include "management/local/node_topics.hpp"
#include "management/local/node_transactions.hpp"
#include "management/views/topology_view.hpp"

#include <atomic>

namespace posthorn {

class node_topology final : public http::topology_view {
public:
  // The broker must live until the HTTP server no longer calls its handler. Before this call, the view is
  // empty.
  void attach(broker& running) noexcept { broker_ = &running; }

  [[nodiscard]] std::shared_ptr<const topology> find_topology(const std::string& vhost) const override;
  [[nodiscard]] std::int64_t now() const override;
  void change(http::topology_order order, std::function<void(std::optional<refusal>)> answer) override;
  [[nodiscard]] const http::topic_view* topics() const override { return &topics_; }
  [[nodiscard]] const http::transaction_view* transactions() const override { return &transactions_; }
  [[nodiscard]] std::shared_ptr<http::flow_sample> recent_flow() override { return flow_.recent(); }
  [[nodiscard]] std::shared_ptr<http::flow_sample> sample_flow(
      const std::vector<client_report>& clients) override;

private:
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
  node_flow flow_;
  node_topics topics_{broker_};
  node_transactions transactions_{broker_};
};

}  // namespace posthorn
