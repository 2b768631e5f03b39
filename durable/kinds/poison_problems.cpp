#include "durable/kinds/poison_problems.hpp"

#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "durable/kinds/crash_log.hpp"

#include <cstdint>
#include <set>
#include <string>

namespace posthorn {

namespace {

bool is_poison_listed_here(const node_context& node, const crash_record& crash) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost) return false;
  const auto where = vhost->snapshot();
  const auto name = crash.dead_letter_queue.view();
  if (name.empty()) return crash.is_decided_here != 0;
  const auto* queue = where->find_queue(name);
  if (queue == nullptr || !(*queue)->port) return false;
  const working_port port{**queue};
  return !port->is_proxy() && port->ready.load(std::memory_order_relaxed) != 0;
}

}  // namespace

std::vector<problem> find_poison_problems(const node_context& node, const crash_log& crashes) {
  constexpr std::int64_t day = std::int64_t{24} * 3'600'000;
  std::vector<problem> out;
  std::set<std::uint64_t> listed;
  for (const auto& crash : crashes.records()) {
    const std::int64_t since = crash.crashed_at / 1'000'000;
    if (crash.state != crash_record::outcome::dead_lettered || node.clock.date() - since > day) continue;
    if (!is_poison_listed_here(node, crash) || !listed.insert(crash.fingerprint).second) continue;
    const auto queue = crash.dead_letter_queue.view();
    const auto fate = crash.type.view().starts_with(crashed_step_prefix) ? "; the step has failed"
                      : queue.empty() ? "; the message went to its dead-letter exchange"
                                      : "; the message is in queue '" + std::string{queue} + "'";
    out.push_back(
        {problem_kind::poison_message, std::string{crash.path.view()}, describe(crash) + fate, since});
  }
  return out;
}

}  // namespace posthorn
