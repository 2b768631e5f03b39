// Asks the Kafka partitions and group coordinators that run on this node.
//
// Threads   any. Each callback runs once, on any thread.
#pragma once

#include "mailbox/kafka/group_requests.hpp"
#include "mailbox/kafka/topic_defaults.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <string>

namespace posthorn::http {

// These values travel between nodes.
enum class probe_kind : std::uint8_t { status = 0, age_at_offset = 1, offset_at_time = 2 };

struct partition_probe {
  std::string topic;
  std::int32_t partition = 0;
  probe_kind kind = probe_kind::status;
  std::int64_t value = 0;         // The offset, or the time in milliseconds since 1970.
  std::int64_t committed_at = 0;  // The date at which a group committed the offset.
};

struct probe_result {
  std::int64_t start = -1, end = -1;
  std::int64_t value =
      0;  // The age in milliseconds, or the offset, which is `end` if no record is that recent.
  // Only `probe_kind::status` fills these.
  std::string problem{};
  std::map<std::string, std::uint64_t> reader_lags{};  // By consumer id, in decimal.
  // The offset of `probe_kind::age_at_offset`, corrected for lost records. It is -1 if unknown.
  std::int64_t offset = -1;
  std::int64_t stable = -1;  // The last stable offset. It is -1 if unknown.

  [[nodiscard]] bool is_known() const noexcept { return end >= 0; }
};

class topic_view {
public:
  virtual ~topic_view() = default;

  [[nodiscard]] virtual kafka::topic_defaults defaults() const { return {}; }
  virtual void probe(const std::string& vhost, const queue_definition& partition, const partition_probe& what,
                     std::function<void(probe_result)> then) const = 0;
  // Returns null if the virtual host has never had a group.
  [[nodiscard]] virtual queue_ptr coordinator_of(const topology& where, std::string_view group) const = 0;
  virtual void ask_coordinator(const queue_definition& coordinator, std::string group,
                               kafka::group_request request,
                               std::function<void(kafka::group_answer)> then) const = 0;

  struct group_lag {
    std::string vhost, group, topic;
    std::int64_t records = 0, milliseconds = 0;
  };
  // Returns the lags in the Prometheus text format.
  [[nodiscard]] virtual std::string lag_metrics(const std::vector<group_lag>& lags) const = 0;
};

}  // namespace posthorn::http
