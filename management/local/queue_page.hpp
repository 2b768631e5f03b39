// Selects one page of the queue list, sorted by a field. It reads one number from each queue and keeps only
// the candidates for the page, so selecting 100 of 100,000 takes little time and memory.
//
// Threads   belongs to one thread; it reads only what queues expose to all threads.
#pragma once

#include "access/access_registry.hpp"
#include "broker/queues/queue.hpp"
#include "mailbox/routing/topology.hpp"
#include "management/views/broker_view.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace posthorn {

class queue_page {
public:
  // An entry is a queue, a durable actor that is awake, or one that is bound to an exchange, awake or not.
  struct entry {
    double key = 0;
    std::string_view vhost, name;
    const queue_definition* queue = nullptr;
    std::shared_ptr<const queue_port> awake{};
    std::string_view text{};  // replaces `key` when sorting by virtual host, type, policy, state or node
  };
  // Either argument may be null.
  using key_reader = std::function<double(const queue_definition*, const queue_port*)>;
  // Returns the name of the queue's node if the page is sorted by node, and otherwise its state.
  using state_reader = std::function<std::string_view(const entry&, const queue_port* awake)>;

  // `which` and `rules` outlive the page.
  queue_page(const http::broker_view::range& which, const access_registry& rules, std::int64_t now,
             state_reader state_of);

  // Returns false if the sort field is unknown here. The page then contains all queues by name, and the
  // caller sorts them.
  [[nodiscard]] bool knows_order() const noexcept { return key_of_ || is_by_name_ || !text_field_.empty(); }

  // `vhost` and `queue` outlive the page.
  void offer(std::string_view vhost, std::string_view name, const queue_definition* queue,
             const queue_port* awake);
  [[nodiscard]] std::span<const entry> finish();

private:
  [[nodiscard]] bool comes_before(const entry& a, const entry& b) const noexcept;
  void cut();

  const access_registry& rules_;
  const std::string_view text_field_;
  const key_reader key_of_;
  const state_reader state_of_;
  const bool is_by_name_, is_reverse_;
  std::size_t first_ = 0, end_ = SIZE_MAX;
  std::vector<entry> kept_;
  bool is_cut_ = false;  // if true, nothing that sorts after kept_[end_ - 1] can be on the page
};

}  // namespace posthorn
