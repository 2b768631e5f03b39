// This node's implementation of management/views/transaction_view.hpp.
#pragma once

#include "management/views/transaction_view.hpp"

#include <atomic>

namespace posthorn {

class broker;

class node_transactions final : public http::transaction_view {
public:
  explicit node_transactions(const std::atomic<broker*>& running) noexcept : broker_{running} {}

  [[nodiscard]] bool is_enabled() const override;
  [[nodiscard]] summaries list_over_queues() const override;
  void abort_over_queues(const std::string& name,
                         std::function<void(http::abort_outcome)> then) const override;
  void list_in_kafka(const std::string& vhost, const queue_definition& coordinator,
                     std::function<void(std::optional<summaries>)> then) const override;
  void abort_in_kafka(const queue_definition& coordinator, const std::string& name,
                      std::function<void(http::abort_outcome)> then) const override;

private:
  const std::atomic<broker*>& broker_;  // Its value is null while the store is read.
};

}  // namespace posthorn
