// All consumer groups of one coordinator, as a plain value: requests and time go in, replies and records come out.
//
// Its owner sends a reply only when all changes up to that reply are durable.
#pragma once

#include "base/downtime.hpp"
#include "base/result.hpp"
#include "mailbox/kafka/group_limits.hpp"
#include "mailbox/kafka/group_offsets.hpp"
#include "mailbox/kafka/group_participant.hpp"
#include "mailbox/kafka/pending_offsets.hpp"

namespace posthorn::kafka {

struct group_environment {
  std::int64_t now = 0;   // For sessions and rebalances, in milliseconds.
  std::int64_t date = 0;  // For what is stored, in milliseconds since 1970.
  // The offsets of a topic that this does not find are erased, so it must know every topic.
  group_topic_lookup find_topic{};
  std::int64_t shared_ahead = 0;  // See actors/node_clock.hpp.
  std::function<downtime()> shared_stops = [] { return downtime{}; };

  [[nodiscard]] std::int64_t shared_time() const noexcept { return now + shared_ahead; }
};

class group_table {
public:
  // The ids of new members derive from `seed`, which must differ from that of every earlier table.
  explicit group_table(std::uint64_t seed, std::size_t size_max = group_limits::coordinator_size_max) noexcept
      : random_{seed}, size_max_{size_max} {}

  // Fills a new table. `corrupted`: a record cannot be read, and the table must not be used.
  [[nodiscard]] result<void> restore(const group_records& stored, const group_environment& at);
  // See `group_participant`.
  void note_gap(std::int64_t date, bool is_new) { participant_.note_gap(date, is_new, changes_); }

  // Replies to the ticket exactly once, in this call or a later one.
  void on(group_ticket ticket, const std::string& id, group_request request, const group_environment& at,
          group_effects& out);
  // Takes a step of a transaction that commits offsets.
  [[nodiscard]] step_reply on(const step_request& request, const group_environment& at, group_effects& out);
  // Ends the sessions and rebalances that are due, and removes unused groups and the offsets of deleted topics.
  void on_time(const group_environment& at, group_effects& out);
  // Returns when `on_time` is due, or nullopt if there are no groups and no open transactions.
  [[nodiscard]] std::optional<std::int64_t> next_deadline() const;

  [[nodiscard]] bool has_changes() const noexcept { return !changes_.empty() || !changed_groups_.empty(); }
  // These records must be written together.
  [[nodiscard]] group_records take_changes();
  // Estimates the memory that all groups take.
  [[nodiscard]] std::size_t size() const noexcept { return size_ + pending_.size(); }

private:
  struct entry {
    explicit entry(std::uint64_t given) noexcept : number{given}, offsets{given} {}

    std::uint64_t number;
    std::int64_t empty_since = 0;  // In shared time; 0 while it has members. A commit moves it on.
    group_membership members;
    group_offsets offsets;
    bool is_stored = false;
    std::size_t counted = 0;            // Its part of `size_`.
    std::optional<std::int64_t> due{};  // Its time in `deadlines_`.
  };
  using place = std::map<std::string, entry>::iterator;

  [[nodiscard]] bool restore_pending(const std::string& key, const std::string& value);
  [[nodiscard]] place find_or_add(const std::string& id);
  // A request for a missing group gets a blank one, which `settle` removes again unless the request has used it.
  [[nodiscard]] static bool is_blank(const entry& group) noexcept;
  // New groups leave this much free, so that existing ones can still rebalance and commit.
  [[nodiscard]] std::size_t reserve() const noexcept { return size_max_ / 8; }
  [[nodiscard]] std::size_t growth_max(place group) const noexcept;

  [[nodiscard]] error_code admit(place group, const group_commit& request, const group_environment& at);
  void commit(const pending_offset& offset, const group_environment& at);
  group_answer answer(place group, group_commit& request, const group_environment& at);
  group_answer answer(place group, group_read_offsets& request, const group_environment& at);
  group_answer answer(place group, group_delete_offsets& request, const group_environment& at);
  group_answer answer(place group, group_describe& request, const group_environment& at);
  group_answer answer(place group, group_delete& request, const group_environment& at);
  group_answer answer(place, group_list& request, const group_environment& at);
  group_description describe(place group, bool with_members, bool with_offsets, const group_environment& at);

  [[nodiscard]] bool is_idle(place group) const;
  void expire(place group, const group_environment& at);
  // Drops abandoned groups, the oldest first, if there is little room for new ones. The group `asked` stays.
  void make_room(const std::string& asked, const group_environment& at, group_effects& out);
  void make_blank(place group);
  // Brings the records, the size and the deadlines in line with a group that may have changed.
  void settle(place group, const group_environment& at);

  std::uint64_t random_;
  std::size_t size_max_, size_ = 0;
  std::uint64_t last_number_ = 0;
  std::map<std::string, entry> groups_;
  std::set<std::pair<std::int64_t, std::string>> deadlines_;
  std::int64_t next_expiry_ = 0, next_inquiry_ = 0, next_search_for_room_ = 0;
  group_participant participant_;
  pending_offsets pending_;
  group_records changes_;
  std::set<std::string> changed_groups_;  // They are encoded once for each write, however often they change.
};

}  // namespace posthorn::kafka
