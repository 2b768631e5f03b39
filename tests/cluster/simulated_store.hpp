// A replica's store in memory. A change is "key=value", and an empty value erases the key.
#pragma once

#include "cluster/groups/replica_store.hpp"
#include "tests/cluster/raft_invariants.hpp"

#include <set>

namespace posthorn::cluster::simulated {

using key_values = std::map<std::string, std::string>;

inline void apply_change(key_values& to, const std::string& change) {
  if (change.empty()) return;
  const auto key = change.substr(0, change.find('='));
  if (change.ends_with('=')) {
    to.erase(key);
  } else {
    to[key] = change;
  }
}

// This outlasts a crash.
struct store_disk {
  struct content {
    std::uint64_t index = 0;
    key_values values;
  };
  std::map<group_id, content> groups;
  std::map<group_id, std::string> damaged;
  bool is_full = false;
  std::size_t copy_count = 0, erase_count = 0, slices_read = 0, slices_written = 0;
  std::chrono::milliseconds delay{5};
};

class memory_store final : public replica_store {
public:
  using work = std::function<void()>;
  std::function<void(group_id, std::uint64_t, const std::string&)> on_carried_out;

  memory_store(links& thread, store_disk& disk) : thread_{thread}, disk_{disk} {}

  [[nodiscard]] key_values readable(group_id group) {
    auto values = disk_.groups[group].values;
    for (const auto& [index, change] : waiting_[group]) apply_change(values, change);
    return values;
  }

  std::uint64_t stored_index(group_id group) const override { return disk_.groups[group].index; }
  bool is_full() const override { return disk_.is_full; }
  bool has_room() const override {
    return std::all_of(waiting_.begin(), waiting_.end(),
                       [](const auto& one) { return one.second.size() < 32; });
  }
  void on_progress(work told) override { told_ = std::move(told); }
  void when_readable(group_id, work done) override { thread_.post(std::move(done)); }

  void carry_out(group_id group, std::uint64_t index, std::shared_ptr<const std::string> change) override {
    auto& waiting = waiting_[group];
    demand(index > (waiting.empty() ? stored_index(group) : waiting.rbegin()->first),
           "a store gets its entries in order");
    on_carried_out(group, index, waiting[index] = change ? *change : "");
    if (!std::exchange(is_flushing_, true)) flush_later();
  }

  void write_out(group_id, work) override { demand(false, "the groups alone write nothing out"); }
  void pass_on(group_succession, work) override { demand(false, "the groups alone have no successors"); }

  // The old values stay until slices replace them.
  void begin_copy(group_id group, std::function<void(std::string)> done) override {
    auto kept = disk_.damaged.contains(group) ? key_values{} : disk_.groups[group].values;
    erase(group, [this, group, done, values = std::move(kept)] {
      if (!values.empty()) disk_.groups[group].values = values;
      done(values.empty() ? "" : "some");
    });
  }

  // A slice has one key.
  void read_slice(group_id group, std::string name, std::shared_ptr<const std::string>,
                  std::function<void(slice)> done) override {
    thread_.after(disk_.delay, [this, group, name, done] {
      const auto& values = disk_.groups[group].values;
      ++disk_.slices_read;
      const auto found = values.upper_bound(name);
      done(found == values.end() ? slice{name + "|", ""} : slice{name + "|" + found->second, found->first});
    });
  }

  void write_slice(group_id group, std::string data, std::function<void(bool)> done) override {
    thread_.after(disk_.delay, [this, group, data, done] {
      if (disk_.is_full) return done(false);
      ++disk_.slices_written;
      auto& values = disk_.groups[group].values;
      const auto after = data.substr(0, data.find('|')), change = data.substr(after.size() + 1);
      values.erase(values.upper_bound(after),
                   change.empty() ? values.end() : values.upper_bound(change.substr(0, change.find('='))));
      apply_change(values, change);
      done(true);
    });
  }

  void end_copy(group_id group, std::uint64_t index, work done) override {
    thread_.after(disk_.delay, [this, group, index, done] {
      flush(group);
      disk_.groups[group].index = index;
      ++disk_.copy_count;
      done();
    });
  }

  void adopt(group_id group, std::vector<mailbox_id>, std::vector<std::string>, work done) override {
    disk_.groups[group].index = 1;
    thread_.post(std::move(done));
  }

  void erase(group_id group, work done) override {
    thread_.after(disk_.delay, [this, group, done] {
      waiting_.erase(group);
      disk_.groups.erase(group);
      disk_.damaged.erase(group);
      ++disk_.erase_count;
      done();
    });
  }

  std::map<group_id, std::string> damaged_groups() const override { return disk_.damaged; }
  void mark_damaged(group_id group, std::string why) override { disk_.damaged[group] = std::move(why); }
  void check(group_id group, bool) override { checked_.insert(group); }
  std::vector<replica_check> take_checks() override {
    std::vector<replica_check> out;
    for (const auto group : std::exchange(checked_, {})) {
      const auto found = disk_.groups.find(group);
      if (found == disk_.groups.end() || disk_.damaged.contains(group)) continue;
      auto& its = out.emplace_back(replica_check{group, found->second.index, found->second.values.size()});
      for (const auto& [key, value] : found->second.values)
        its.hash = its.hash * 31 + std::hash<std::string>{}(key + value);
    }
    return out;
  }

private:
  void flush(group_id group) {
    for (const auto& [index, change] : std::exchange(waiting_[group], {})) {
      apply_change(disk_.groups[group].values, change);
      disk_.groups[group].index = index;
    }
  }

  void flush_later() {
    thread_.after(4 * disk_.delay, [this] {
      if (disk_.is_full) return flush_later();
      is_flushing_ = false;
      for (const auto& [group, changes] : waiting_) flush(group);
      told_();
    });
  }

  links& thread_;
  store_disk& disk_;
  std::map<group_id, std::map<std::uint64_t, std::string>> waiting_;
  std::set<group_id> checked_;
  work told_;
  bool is_flushing_ = false;
};

}  // namespace posthorn::cluster::simulated
