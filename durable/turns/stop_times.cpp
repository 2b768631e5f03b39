#include "durable/turns/stop_times.hpp"

#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/turns/key_epochs.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <sstream>

namespace posthorn {

// The worker waits for one silence. Before it, the last frame may wait in the socket of a busy worker, or the worker's node
// may not have noticed that the leader is gone.
std::int64_t stop_time_of(const node_context& node) {
  const auto silence =
      node.silence.of_workers.count() != 0 ? node.silence.of_workers : silence_limits{}.of_workers;
  return (silence + (node.others != nullptr ? std::max(silence, node.silence.of_members) : silence)).count();
}

std::int64_t store_stop_time(const node_context& node, group_id group, outgoing& with) {
  constexpr const char* key = "stop_time";
  const auto stored = node.store.replicas().record(receipts_of(group), key);
  if (!stored) node.on_store_failure("cannot read from the store: " + stored.error().text);
  std::int64_t earlier_time = 0, stop_by = 0;
  std::istringstream{*stored} >> earlier_time >> stop_by;
  stop_by = std::max(stop_by, node.now() + std::max(earlier_time, stop_time_of(node)));
  with.writes.records.push_back(
      {receipts_of(group), key, std::to_string(stop_time_of(node)) + ' ' + std::to_string(stop_by)});
  return stop_by;
}

std::int64_t latest_stop(const node_context& node, const key_epochs* epochs) {
  return std::max(node.now() + stop_time_of(node), epochs != nullptr ? epochs->stop_by : 0);
}

}  // namespace posthorn
