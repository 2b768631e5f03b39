// Decides whether the turns of one commit may go to the store's log. A logged turn is confirmed before the
// tables see it, so they must never reject it. Every doubtful turn goes to the tables, which report its error.
//
// Threads   the committer's, for the time of one commit.
#pragma once

#include "persist/lmdb/reader_pool.hpp"
#include "persist/store/recent_actors.hpp"

#include <optional>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

namespace posthorn {

class turn_admission {
public:
  // `recent` may be null.
  turn_admission(reader_pool& readers, const actor_tables& tables, const recent_actors* recent) noexcept
      : readers_{readers}, tables_{tables}, recent_{recent} {}

  // The turns come in their order, have passed `check`, and outlive this object.
  [[nodiscard]] bool accepts(const atomic_writes& turn);

private:
  static constexpr std::size_t erased_max = 64;

  [[nodiscard]] bool can_write(const timer_write& write);
  [[nodiscard]] bool can_write(const entry_write& write);
  [[nodiscard]] bool can_cancel_timers(std::string_view path);
  [[nodiscard]] const recent_actor* find_logged(std::string_view path) const;
  [[nodiscard]] bool accepts_state(const state_write& write);
  [[nodiscard]] bool owns(std::string_view path, mailbox_id mailbox);
  [[nodiscard]] bool create(std::string_view path, mailbox_id mailbox);
  [[nodiscard]] bool erases_few(std::string_view path, std::string_view prefix);
  // Returns null if the tables cannot be read.
  [[nodiscard]] MDB_txn* transaction();

  reader_pool& readers_;
  const actor_tables& tables_;
  const recent_actors* recent_;
  std::optional<result<reader_pool::transaction>> txn_;
  // These are the actors that the commit creates or removes. The mailbox of a removed one has an empty path.
  std::unordered_map<mailbox_id, std::string_view> owners_;
  std::unordered_set<std::string_view> created_;
};

}  // namespace posthorn
