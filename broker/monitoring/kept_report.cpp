#include "broker/monitoring/kept_report.hpp"

#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/working_port.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

namespace posthorn {

namespace {

struct kept_load {
  std::uint64_t count = 0, size = 0;
  bool is_half_full = false, is_full = false;
};

kept_load kept_load_of(const vhost_port& vhost) {
  const auto queue = find_kept_queue(vhost);
  if (!queue) return {};
  const working_port port{*queue};
  if (port->is_proxy()) return {};
  const std::uint64_t size = port->ready_size;
  return {port->ready + port->held, size, size >= stray_size_max(*port->rules()), port->is_full()};
}

}  // namespace

void find_kept_problems(const std::vector<std::shared_ptr<vhost_port>>& vhosts, std::vector<problem>& out) {
  for (const auto& vhost : vhosts) {
    const auto load = kept_load_of(*vhost);
    if (load.count == 0) continue;
    std::string reason = "messages that could not be delivered are kept";
    if (load.is_full) {
      reason += "; the queue has reached amqp.kept_size_max, so further ones are refused or wait";
    } else if (load.is_half_full) {
      reason +=
          "; the queue has reached half of amqp.kept_size_max, so publishes to missing queues are refused";
    }
    out.push_back({problem_kind::dead_letters, std::string{kept_queue}, std::move(reason), 0, load.count,
                   vhost->name()});
  }
}

void add_kept_metrics(const node_context& node, const std::vector<std::shared_ptr<vhost_port>>& vhosts,
                      metrics_text& out) {
  std::uint64_t count = 0, largest = 0;
  for (const auto& vhost : vhosts) {
    const auto load = kept_load_of(*vhost);
    count += load.count;
    largest = std::max(largest, load.size);
  }
  out.gauge("posthorn_kept_messages", "Messages that could not be delivered, and are kept.", count);
  out.ratio("posthorn_kept_fullest_ratio", "Share of its limit that the fullest queue of kept messages uses.",
            std::min(1.0, static_cast<double>(largest) / static_cast<double>(node.limits.kept_size_max)));
}

}  // namespace posthorn
