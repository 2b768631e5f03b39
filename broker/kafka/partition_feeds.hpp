// Forwards the records of a partition along the bindings of its topic. One write holds the forwarded messages and the
// feed's new position, so each record is forwarded exactly once, in order.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/record_cursor.hpp"
#include "broker/queues/writing/outgoing.hpp"

#include <map>

namespace posthorn::kafka {

class partition_feeds {
public:
  // Throws if a stored position is malformed.
  partition_feeds(partition_context& of, log_reads& reads, const partition_records& records);

  // Starts and ends feeds so that they match the bindings and subscriptions of the topic. A subscription only pauses
  // while a stored release has it, so a rollback skips no record.
  void follow(const topology& where, const exchange_state& topic);
  // Moves each feed that waits beyond the end of the log back to it.
  void rewind_to_end();
  // Adds the next messages and positions to a write.
  void add_to(outgoing& write, const topology& where);
  void on_answered(bool is_written);
  // Call this only while the node's topology is current. It forgets the positions of feeds that were removed while
  // the partition did not run.
  void forget_unbound();

  // Returns the lowest offset that a feed has yet to forward.
  [[nodiscard]] std::int64_t needed_from() const noexcept;
  // Returns when a waiting feed tries again, by the node's clock for durations, or INT64_MAX.
  [[nodiscard]] std::int64_t next_try() const noexcept;
  void list(std::vector<stream_figures::reader>& to) const;

private:
  struct feed {
    std::optional<std::int64_t> stored{}, being_stored{};
    // Null while the topology does not show the binding. A new leader may learn of it later than its predecessor did.
    std::shared_ptr<record_cursor> cursor{};
    consumer_id id{};
    std::string destination{}, arguments{};
    std::optional<std::string> dead_letter_exchange{};
    std::optional<std::int64_t> next_try{}, unbound_since{};
    std::int64_t pause = 0;
    std::optional<std::string> subscribed_type{};  // nullopt unless the feed is a kind's subscription
    bool is_paused = false;  // It keeps its position, but does not hold back the retention.
  };
  // Why a record was not forwarded. Without a reason, its receiver is only busy.
  struct obstacle {
    std::string reason{};
  };

  void start(feed& one, const binding_definition& binding, const topology& where);
  void remove(const std::string& key);
  [[nodiscard]] bool has_stored_subscription(const std::string& key) const;
  [[nodiscard]] std::int64_t forward(const std::string& key, feed& one, outgoing& write,
                                     const topology& where, std::size_t& size);
  [[nodiscard]] std::optional<obstacle> forward_record(const feed& one, const envelope_ptr& message,
                                                       outgoing& write, const topology& where);
  [[nodiscard]] std::optional<obstacle> forward_subscribed(const feed& one, const envelope& record,
                                                           outgoing& write, const topology& where);
  [[nodiscard]] std::optional<obstacle> forward_to(const std::shared_ptr<queue_port>& target,
                                                   const envelope_ptr& message, outgoing& write,
                                                   const topology& where);
  [[nodiscard]] std::optional<obstacle> dead_letter(const feed& one, const envelope& message, outgoing& write,
                                                    const topology& where);
  [[nodiscard]] bool has_capacity(queue_port& to, const envelope& message) const;
  [[nodiscard]] bool send(queue_port& to, const envelope_ptr& message, outgoing& write) const;

  partition_context& of_;
  log_reads& reads_;
  std::map<std::string, feed> all_;  // By the keys of their records.
  std::vector<std::string> removed_, being_removed_;
  std::string last_served_;
};

}  // namespace posthorn::kafka
