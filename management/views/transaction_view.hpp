// Lists and aborts unfinished transactions: docs/broker/transactions.md.
//
// Threads   any. Each callback runs once, on any thread.
#pragma once

#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct transaction_summary {
  struct kafka_producer {
    std::int64_t id = 0;
    std::int16_t epoch = 0;
    std::int32_t timeout = 0;
  };
  std::string vhost, name;
  std::string_view state;  // "open", "prepared", "committing" or "aborting"
  std::int64_t age = 0;    // in milliseconds
  std::vector<std::string> participants{};
  std::string coordinator{};
  std::optional<kafka_producer> producer{};  // nullopt for a transaction over queues
};

enum class abort_outcome : std::uint8_t { aborted, too_late, unavailable };

class transaction_view {
public:
  using summaries = std::vector<transaction_summary>;

  virtual ~transaction_view() = default;

  // Returns false while the node starts.
  [[nodiscard]] virtual bool is_enabled() const = 0;

  // These two only know the journals of this node. A transaction may have several summaries.
  [[nodiscard]] virtual summaries list_over_queues() const = 0;
  virtual void abort_over_queues(const std::string& name, std::function<void(abort_outcome)> then) const = 0;

  // These two reach the coordinator on any node. The list is nullopt if it is unavailable.
  virtual void list_in_kafka(const std::string& vhost, const queue_definition& coordinator,
                             std::function<void(std::optional<summaries>)> then) const = 0;
  virtual void abort_in_kafka(const queue_definition& coordinator, const std::string& name,
                              std::function<void(abort_outcome)> then) const = 0;
};

}  // namespace posthorn::http
