// This node's implementation of `live_view`. It reads the broker's counters, actor tree and problem list
// without blocking.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/live/live_view.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class node_live final : public http::live_view {
public:
  // The broker must live until the HTTP server no longer calls its handler. Before this call, the view is
  // empty.
  void attach(broker& running);

  [[nodiscard]] std::int64_t started_at() const override { return started_at_; }
  [[nodiscard]] http::live_health health() const override;
  [[nodiscard]] result<http::live_group> look(
      std::string_view path, std::size_t named_max,
      const std::function<void(const http::live_child&)>& visit) const override;
  [[nodiscard]] std::optional<http::live_failure> find_failure(std::string_view path) const override;
  [[nodiscard]] std::vector<std::string> list_unable() const override;
  [[nodiscard]] std::uint64_t unable_version() const override;
  [[nodiscard]] std::vector<http::live_topic> list_topics() const override;
  [[nodiscard]] std::shared_ptr<void> follow(std::function<void(const std::string& path)> tell) override;

private:
  std::atomic<std::int64_t> started_at_ = 0;
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
