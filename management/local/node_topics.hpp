// This node's implementation of management/views/topic_view.hpp.
#pragma once

#include "management/views/topic_view.hpp"

#include <atomic>

namespace posthorn {

class broker;

class node_topics final : public http::topic_view {
public:
  node_topics() = default;
  explicit node_topics(const std::atomic<broker*>& running) noexcept : broker_{&running} {}

  [[nodiscard]] kafka::topic_defaults defaults() const override;
  void probe(const std::string& vhost, const queue_definition& partition, const http::partition_probe& what,
             std::function<void(http::probe_result)> then) const override;
  [[nodiscard]] queue_ptr coordinator_of(const topology& where, std::string_view group) const override;
  void ask_coordinator(const queue_definition& coordinator, std::string group, kafka::group_request request,
                       std::function<void(kafka::group_answer)> then) const override;
  [[nodiscard]] std::string lag_metrics(const std::vector<group_lag>& lags) const override;

private:
  const std::atomic<broker*>* broker_ = nullptr;  // Its value is null while the store is read
};

}  // namespace posthorn
