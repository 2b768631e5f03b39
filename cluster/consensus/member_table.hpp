// The part of the replicated state that the metadata group maintains itself: the members, and which of their
// batches were applied. It turns log entries into events for the state machine.
#pragma once

#include "cluster/consensus/peer_message.hpp"
#include "cluster/consensus/schema_group.hpp"

#include <set>

namespace posthorn::cluster {

class member_table {
public:
  struct row {
    member_start start{};
    node_number number{};
    bool votes = false;
    std::uint64_t batch_taken = 0;  // batches of this run up to this number are no longer accepted
    std::string unfinished{};       // the first parts of a large change

    [[nodiscard]] member as_member() const;
  };
  // The events happen in the order of the fields. Each has an index of its own, from `first_index` on.
  struct events {
    std::uint64_t first_index = 0;
    std::optional<member> started{};
    std::vector<member> removed{};
    std::vector<std::string> changes{};
    node_number from{};
  };

  // These functions encode the data of log entries.
  [[nodiscard]] static std::string command(const member_start& start);
  [[nodiscard]] static std::string command(const proposal_batch& batch);
  [[nodiscard]] static std::string promotion(const member_start& start, bool is_torn = false);

  [[nodiscard]] result<events> apply(const group_entry& entry);
  [[nodiscard]] std::string snapshot() const;
  // Returns the bytes that follow the table's own snapshot.
  [[nodiscard]] result<std::string_view> restore(std::string_view snapshot);

  [[nodiscard]] const std::vector<row>& rows() const noexcept { return rows_; }
  // Each returns null if there is no such member.
  [[nodiscard]] const row* find(store_id store) const noexcept;
  [[nodiscard]] const row* find(node_number number) const noexcept;
  [[nodiscard]] const row* find(std::string_view name) const noexcept;
  [[nodiscard]] const std::set<store_id>& removed() const noexcept { return removed_; }
  [[nodiscard]] bool was_removed(store_id store) const { return removed_.contains(store); }
  [[nodiscard]] node_number next_number() const noexcept { return {rows_.size() + removed_.size()}; }
  [[nodiscard]] bool is_standby(store_id store) const noexcept;
  [[nodiscard]] bool wants_voters() const noexcept;
  // Returns the protocol of the oldest member.
  [[nodiscard]] std::uint16_t common_protocol() const noexcept;
  // Returns a message that names the other members whose protocol is below `member_protocol_min`, or nullopt if there are none.
  [[nodiscard]] std::optional<std::string> too_old_for(store_id self) const;
  [[nodiscard]] std::uint64_t event_count() const noexcept { return event_count_; }

private:
  void on_start(member_start start, const replica_set& replicas, events& made);
  void on_promotion(member_start start, events& made);
  void on_batch(proposal_batch batch, events& made);
  void on_replicas(const replica_set& replicas, events& made);

  std::vector<row> rows_;  // by number
  std::set<store_id> removed_;
  std::uint64_t event_count_ = 0;
};

}  // namespace posthorn::cluster
