#include "cluster/succession/replica_backup.hpp"

#include "persist/lmdb/file_system.hpp"
#include "persist/tools/backup.hpp"

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>

namespace posthorn::cluster {

namespace {

// A command recovers the shards of a service one after another, and one copy should serve them all.
constexpr std::chrono::milliseconds further_shards_wait{2000};
constexpr std::chrono::milliseconds set_aside_retry_pause{30'000};

result<std::filesystem::path> set_store_aside(const std::filesystem::path& data_directory,
                                              const std::string& name, const std::stop_token& stop) {
  const auto parent = data_directory / "set-aside";
  const auto unfinished = parent / "copying";
  auto folder = parent / name;
  std::error_code failed;
  std::filesystem::remove_all(unfinished, failed);
  const auto size = back_up({.from = data_directory, .to = unfinished, .with_segments = false, .stop = stop});
  if (!size) return size.error();
  std::filesystem::rename(unfinished, folder, failed);
  if (failed) return refused("cannot create " + folder.string() + ": " + failed.message());
  if (const auto synced = sync_directory(parent); !synced) return synced.error();
  return folder;
}

}  // namespace

replica_backup::replica_backup(parts with)
    : with_{std::move(with)}, back_{std::make_shared<cluster_executor>(with_.network)} {}

bool replica_backup::save(group_id group) {
  if (begun_.insert(group).second) write_out(group);
  if (!waiting_.empty() && !copier_.joinable() && with_.network.now() >= copy_at_) start_copy();
  return saved_.contains(group);
}

// The lost majority may have committed the rest of the log, and confirmed it.
void replica_backup::write_out(group_id group) {
  const auto end = with_.groups.end_of(group);
  for (const auto& change : end.changes) with_.store.carry_out(group, end.carried, change);
  with_.store.write_out(group, [this, group] {
    waiting_.insert(group);
    copy_at_ = std::max(copy_at_, with_.network.now() + further_shards_wait);
  });
}

void replica_backup::start_copy() {
  const auto groups = std::exchange(waiting_, {});
  const auto space = with_.node.store.space(/*with_reusable=*/false);
  if (const auto needed = space.file_size + with_.node.disk_free_min; space.disk_free < needed)
    return on_copied(groups, overloaded("the disk needs " + std::to_string(needed >> 20U) + " MiB free"));
  copier_ = std::jthread{[this, groups, back = back_, from = with_.data_directory,
                          name = std::to_string(with_.node.clock.date())](const std::stop_token& stop) {
    back->post([this, groups, folder = set_store_aside(from, name, stop)] {
      copier_.join();
      on_copied(groups, folder);
    });
  }};
}

void replica_backup::on_copied(const std::set<group_id>& groups,
                               const result<std::filesystem::path>& folder) {
  std::string text = "the actors of these Raft groups were recovered without this node:";
  for (const auto group : groups) text += ' ' + std::to_string(group.value);
  (folder ? saved_ : waiting_).insert(groups.begin(), groups.end());
  if (folder) {
    text +=
        ". Its replicas may have had later turns, and are set aside: read them with `posthorn actors "
        "export --from-backup " +
        folder->string() + "`, and then delete that folder";
  } else {
    copy_at_ = with_.network.now() + set_aside_retry_pause;
    text += ". It keeps its old replicas and takes no new ones until it can set them aside: " +
            folder.error().text;
  }
  with_.node.log(node_context::severity::warning, text);
}

}  // namespace posthorn::cluster
