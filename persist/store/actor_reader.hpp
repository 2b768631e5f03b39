// Reads the records of actors from the tables and the recent turns together. Each result shows one moment, at
// which everything was durable that had been committed before `open`. Nothing is decrypted.
//
// Threads   any one. It never holds the mutex while it reads the tables.
#pragma once

#include "persist/lmdb/reader_pool.hpp"
#include "persist/store/recent_actors.hpp"
#include "persist/tables/run_index.hpp"
#include "persist/tables/store_tables.hpp"

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class actor_reader {
public:
  // `mutex` guards `recent`, which may be null. The reads of one actor need its `path`, and the others none.
  static result<actor_reader> open(reader_pool& readers, const store_tables& tables, std::mutex& mutex,
                                   const std::shared_ptr<recent_actors>& recent, std::string_view path);

  // The same for the turns of replicas. The tables may already have some of them, which changes no result.
  static result<actor_reader> open_with_replicas(reader_pool& readers, const store_tables& tables,
                                                 std::mutex& mutex,
                                                 const std::shared_ptr<recent_actors>& recent,
                                                 std::string_view path);

  // These read one actor. The functions of `store` describe them.
  [[nodiscard]] result<std::vector<actor_entry>> entries(entry_range which) const;
  [[nodiscard]] result<bool> has_timer(std::string_view name) const;
  [[nodiscard]] result<std::vector<timer_record>> timers(std::size_t count_max) const;
  [[nodiscard]] result<std::vector<actor_event>> history(std::uint64_t from, std::size_t count_max) const;

  // These read all actors.
  [[nodiscard]] result<std::vector<std::string>> select(const actor_selection& which,
                                                        bool with_forgotten) const;
  [[nodiscard]] result<std::vector<std::string>> scan_index(const index_scan& scan) const;
  [[nodiscard]] result<run_scan_end> scan_runs(const run_scan& scan) const;
  [[nodiscard]] result<mailbox_id> last_mailbox(mailbox_id below) const;
  [[nodiscard]] result<std::vector<timer_record>> timers_due(std::int64_t until, std::size_t count_max,
                                                             std::int64_t from,
                                                             std::string_view from_path = {}) const;
  [[nodiscard]] result<std::optional<std::int64_t>> next_timer_due(std::int64_t after) const;

private:
  actor_reader(const actor_tables& tables, std::mutex& mutex, std::string_view path) noexcept
      : tables_{tables}, mutex_{mutex}, path_{path} {}

  void keep(const std::shared_ptr<recent_actors>& recent);
  [[nodiscard]] result<std::vector<actor_entry>> kept_entries(const entry_range& which) const;
  template <class Stored, class IsHidden, class Logged, class Key, class Order = std::ranges::less>
  auto merged(std::size_t count_max, Stored stored, IsHidden is_hidden, Logged logged, Key key,
              Order order = {}) const;

  const actor_tables& tables_;
  std::mutex& mutex_;
  std::string_view path_;
  reader_pool::transaction txn_{nullptr, {nullptr}};
  std::shared_ptr<const recent_actors> recent_;  // It is null if the tables have everything.
  const recent_actor* actor_ = nullptr;          // It is the part of `recent_` for `path_`.
};

}  // namespace posthorn
