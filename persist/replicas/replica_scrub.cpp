#include "persist/replicas/replica_scrub.hpp"

#include "persist/lmdb/page_layout.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/store/store_rebuild.hpp"

#include <pthread.h>

#include <algorithm>

namespace posthorn {

replica_scrub::~replica_scrub() {
  {
    const std::lock_guard guard{mutex_};
    is_stopping_ = true;
  }
  wakeup_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void replica_scrub::start(const scrub_pace& pace) {
  expects(!thread_.joinable(), "a store has one scrub");
  thread_ = std::thread{[this, pace] {
    ::pthread_setname_np(::pthread_self(), "scrub");
    run(pace);
  }};
}

void replica_scrub::request(group_id group, bool is_urgent) {
  {
    const std::lock_guard guard{mutex_};
    requested_[group] = requested_[group] || is_urgent;
  }
  wakeup_.notify_all();
}

std::map<group_id, group_digest> replica_scrub::take_digests() {
  const std::lock_guard guard{mutex_};
  return std::exchange(digests_, {});
}

void replica_scrub::note(group_id group, const error& failure) {
  if (failure.code != errc::corrupted) return;
  const std::lock_guard guard{mutex_};
  if (!damaged_page_ && failure.detail == error_detail::damaged_page) damaged_page_ = failure.text;
  if (group != group_id{}) damaged_.try_emplace(group, failure);
}

void replica_scrub::forget(group_id group) {
  const std::lock_guard guard{mutex_};
  damaged_.erase(group);
  digests_.erase(group);
}

std::map<group_id, std::string> replica_scrub::damaged_groups() const {
  const std::lock_guard guard{mutex_};
  std::map<group_id, std::string> out;
  for (const auto& [group, failure] : damaged_) out.emplace(group, failure.text);
  return out;
}

bool replica_scrub::has_damaged_segment(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = damaged_.find(group);
  return found != damaged_.end() && found->second.detail == error_detail::segment_file;
}

std::optional<std::string> replica_scrub::damaged_page() const {
  const std::lock_guard guard{mutex_};
  return damaged_page_;
}

std::vector<group_id> replica_scrub::stored_groups() const {
  std::vector<group_id> out;
  const auto stored = writer_.snapshot([&](const replica_writer::group_map& groups) {
    for (const auto& [id, one] : groups) {
      if (id != group_id{} && one.stored_index() != 0) out.push_back(id);
    }
  });
  return out;
}

void replica_scrub::check_groups() {
  for (const auto group : stored_groups()) {
    for (group_read progress{.skips_segments = true}; read_on(group, progress);) {
    }
  }
  // After a crash, the tables may be ahead of their index until the log is replayed.
  static_cast<void>(take_digests());
  drop_old_file_if_sound();
}

void replica_scrub::drop_old_file_if_sound() {
  if (damaged_groups().empty() && !damaged_page()) remove_damaged_file(directory_);
}

bool replica_scrub::read_on(group_id group, group_read& progress) {
  if (damaged_groups().contains(group)) return false;
  std::uint64_t index = 0;
  const auto stored = writer_.snapshot([&](const replica_writer::group_map& groups) {
    const auto found = groups.find(group);
    if (found != groups.end() && found->second.empty()) index = found->second.stored_index();
  });
  if (!stored) return false;
  if (!std::exchange(progress.has_begun, true)) {
    progress.digest.index = index;
    progress.begun_at = std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds{1};
  }
  if (progress.digest.index != index) progress.digest.index = 0;
  // A slow read would never reach the end of a partition that grows faster.
  const auto begun_max = !progress.is_urgent && progress.digest.index == 0 ? progress.begun_at : INT64_MAX;
  auto next = check_group_slice(*stored, group, progress.next, progress.digest,
                                progress.skips_segments ? INT64_MIN : begun_max);
  if (!next) {
    // A segment may have been dropped after the snapshot was taken. Damage fails in the same way again.
    const bool may_be_dropped = next.error().detail == error_detail::segment_file;
    if (may_be_dropped && std::exchange(progress.last_failure, next.error().text) != next.error().text)
      return true;
    note(group, next.error());
    return false;
  }
  progress.next = std::move(*next);
  progress.last_failure.clear();
  if (!progress.next.empty()) return true;
  const std::lock_guard guard{mutex_};
  digests_[group] = progress.digest;
  return false;
}

bool replica_scrub::check_more_pages(page_position& position) {
  const auto goes_on = check_next_pages(environment_, position, std::uint64_t{1} << 20);
  if (!goes_on) note({}, goes_on.error());
  return goes_on && *goes_on;
}

void replica_scrub::run(const scrub_pace& pace) {
  using clock = std::chrono::steady_clock;
  std::map<group_id, group_read> reads;
  std::optional<page_position> pages;
  std::optional<clock::time_point> begun_at;  // is set during a pass
  auto pass_at = clock::now() + pace.rest_min, step_at = clock::now();
  const auto first_urgent = [&reads] {
    return std::find_if(reads.begin(), reads.end(), [](const auto& one) { return one.second.is_urgent; });
  };
  for (;;) {
    {
      std::unique_lock held{mutex_};
      if (first_urgent() == reads.end()) {
        wakeup_.wait_until(held, begun_at || !reads.empty() ? step_at : pass_at,
                           [this] { return is_stopping_ || !requested_.empty(); });
      }
      if (is_stopping_) return;
      for (const auto& [group, is_urgent] : std::exchange(requested_, {})) {
        auto& its = reads[group];
        // A slow read may have passed its first slices hours ago.
        if (is_urgent && !its.is_urgent) its = {.is_urgent = true};
      }
    }
    auto next = first_urgent();
    if (next == reads.end()) {
      if (clock::now() < step_at) continue;
      next = reads.begin();
    }
    if (next != reads.end()) {
      if (!read_on(next->first, next->second)) {
        reads.erase(next);
        drop_old_file_if_sound();
      }
    } else if (pages) {
      if (!check_more_pages(*pages)) {
        pages.reset();
        for (const auto group : stored_groups()) reads.try_emplace(group);
      }
    } else if (begun_at) {
      const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - *begun_at);
      pass_at = clock::now() + std::clamp(9 * took, pace.rest_min, pace.rest_max);
      begun_at.reset();
    } else if (clock::now() >= pass_at) {
      begun_at = clock::now();
      pages.emplace();
    }
    step_at = clock::now() + pace.step_pause;
  }
}

}  // namespace posthorn
