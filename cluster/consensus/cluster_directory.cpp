#include "cluster/consensus/cluster_directory.hpp"

#include "cluster/consensus/group_wire.hpp"
#include "cluster/consensus/log_block.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "persist/lmdb/file_system.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <random>

namespace posthorn::cluster {
namespace {

constexpr std::uint16_t directory_format = 2;
constexpr std::size_t stored_name_size_max = 1024;
// The file has two equal copies, which are written one after the other: a crash tears at most one, and no room is needed.
constexpr const char* standing_file = "identity";
constexpr std::size_t standing_copy_size = 4096;

std::string standing_copy(const store_standing& standing) {
  const auto content = make_flat<wire::StoreStanding>([&standing](wire::StoreStanding::Builder to) {
    to.setFormat(directory_format);
    to.setName(as_data(standing.name));
    to.setStore(standing.store.value);
    to.setSalt(standing.salt);
    to.setIncarnation(standing.incarnation);
    to.setCluster(standing.cluster.value);
    to.setPromisedTo(standing.promised_to.value);
    to.setPromisedRound(standing.promised_round);
    to.setFounder(standing.is_founder);
    to.setRemoved(standing.is_removed);
    to.setOutdated(standing.is_outdated);
  });
  auto copy = seal({1, 1, content}, 0);
  copy.resize(standing_copy_size);
  return copy;
}

result<store_standing> standing_in(std::string_view file) {
  auto block = unseal(file, 0);
  if (!block && file.size() > standing_copy_size) block = unseal(file.substr(standing_copy_size), 0);
  if (!block) return corrupted("the file 'identity' is damaged");
  store_standing standing;
  std::uint16_t format = 0;
  const auto read =
      read_flat<wire::StoreStanding>(block->content, [&standing, &format](wire::StoreStanding::Reader from) {
        format = from.getFormat();
        standing = {octets_from(from.getName()), {from.getStore()},   from.getSalt(),
                    from.getIncarnation(),       {from.getCluster()}, {from.getPromisedTo()},
                    from.getPromisedRound(),     from.getFounder(),   from.getRemoved(),
                    from.getOutdated()};
      });
  if (!read) return read.error();
  if (format > directory_format)
    return refused("a newer version of Posthorn has written the cluster's log: start that version");
  return standing;
}

// A file has 4 MiB, and down to 1 MiB on a disk of less than 512 MiB.
std::size_t log_file_size(const std::filesystem::path& path) {
  std::error_code unknown;
  return std::clamp<std::size_t>(std::filesystem::space(path, unknown).capacity >> 27U, 1, 4) << 20U;
}

// A first start that was cut short leaves one file with one write. Anything more belongs to a store that has lost its id.
result<void> check_unused(log_folder& folder, const std::vector<std::string>& names) {
  for (const auto& name : names) {
    if (!name.starts_with("log-")) continue;
    const auto content = folder.read(name);
    if (!content) return content.error();
    if (content->find_first_not_of('\0', log_sector_size) != std::string::npos)
      return corrupted("the file 'identity' is missing");
  }
  return {};
}

error with_advice(const std::filesystem::path& path, const error& why) {
  if (why.code != errc::corrupted) return why;
  return corrupted(path.string() + " cannot be trusted: " + why.text + ". " + start_empty_advice);
}

}  // namespace

void directory_write::add(directory_write later) {
  if (later.standing) standing = std::move(later.standing);
  for (auto& one : later.groups) groups.push_back(std::move(one));
}

result<std::shared_ptr<cluster_directory>> cluster_directory::open(std::shared_ptr<log_folder> folder,
                                                                   const store_standing& fresh,
                                                                   std::size_t file_size) {
  if (fresh.name.size() > stored_name_size_max)
    return refused("the node's name is too long: choose a shorter --node-name");
  const auto names = folder->names();
  if (!names) return names.error();
  if (std::find(names->begin(), names->end(), standing_file) == names->end()) {
    if (const auto unused = check_unused(*folder, *names); !unused) return unused.error();
    auto made = std::make_shared<cluster_directory>(folder, fresh, file_size);
    made->standing_.incarnation = 1;
    if (const auto created = made->log_.create(); !created) return created.error();
    const auto copy = standing_copy(made->standing_);
    if (const auto created = folder->create(standing_file, copy + copy); !created) return created.error();
    return made;
  }
  const auto file = folder->read(standing_file);
  if (!file) return file.error();
  auto standing = standing_in(*file);
  if (!standing) return standing.error();
  if (standing->is_outdated)
    return corrupted("it lacks entries that it once acknowledged, so it may be an old copy");
  if (standing->cluster != cluster_id{} && standing->name != fresh.name)
    return refused("the data directory belongs to the node '" + standing->name + "' of a cluster, not to '" +
                   fresh.name + "': start it with --node-name " + standing->name);
  // The second copy has to be whole and current before the first is written again.
  if (const auto copy = standing_copy(*standing); !file->ends_with(copy)) {
    if (const auto mended = folder->overwrite(standing_file, standing_copy_size, copy); !mended)
      return mended.error();
  }
  standing->name = fresh.name;
  ++standing->incarnation;
  auto opened = std::make_shared<cluster_directory>(std::move(folder), *standing, file_size);
  auto recovered = opened->log_.recover();
  if (!recovered) return recovered.error();
  opened->recovered_ = std::move(*recovered);
  if (const auto counted = opened->write({*standing}); !counted) return counted.error();
  return opened;
}

result<void> cluster_directory::write(const directory_write& what) {
  auto written = write_all(what);
  is_waiting_ = !written;
  return written ? refresh_reloaded() : written;
}

void cluster_directory::reload(group_id group) {
  const std::lock_guard lock{reloaded_mutex_};
  reloaded_[group].reset();
}

group_state cluster_directory::take_reloaded(group_id group) {
  const std::lock_guard lock{reloaded_mutex_};
  auto found = reloaded_.extract(group);
  expects(found && found.mapped(), "a write follows the request to reload a group");
  return std::move(*found.mapped());
}

// Earlier writes of the group may still wait when it asks, so every write reads the state again. The lock is free while the
// log reads a snapshot's file.
result<void> cluster_directory::refresh_reloaded() {
  std::unique_lock held{reloaded_mutex_};
  for (auto next = reloaded_.begin(); next != reloaded_.end();) {
    const auto group = next->first;
    held.unlock();
    auto state = log_.state_of(group);
    if (!state) return state.error();
    held.lock();
    if (const auto still = reloaded_.find(group); still != reloaded_.end()) still->second = std::move(*state);
    next = reloaded_.upper_bound(group);
  }
  return {};
}

result<void> cluster_directory::write_all(const directory_write& what) {
  if (what.standing) {
    const auto copy = standing_copy(*what.standing);
    for (const auto offset : {std::size_t{0}, standing_copy_size}) {
      if (auto written = folder_->overwrite(standing_file, offset, copy); !written) return written;
    }
  }
  auto written = what.standing || !what.groups.empty() ? append(what.groups) : log_.make_room();
  is_short_ = !written || log_.is_short();
  return written;
}

void cluster_directory::announce(group_id group, group_snapshot_ptr compaction) {
  const std::lock_guard lock{announced_mutex_};
  announced_[group] = std::move(compaction);
}

// A block takes half of a file at most, since a larger one might need a file of its own.
result<void> cluster_directory::append(const std::vector<group_write>& writes) {
  while (appended_count_ < writes.size()) {
    std::vector<group_write> block;
    for (std::size_t i = appended_count_, size = 0; i < writes.size(); ++i) {
      for (const auto& entry : writes[i].entries) size += entry->data.size();
      if (size > log_.file_size() / 2 && !block.empty()) break;
      block.push_back(writes[i]);
    }
    if (auto written = append_block(block); !written) return written;
    appended_count_ += block.size();
  }
  // Damage to the last write looks like a crash. A node that forgot its vote could elect two leaders, so an empty write follows.
  if (has_vote_at_end_) {
    if (auto written = append_block({}); !written) return written;
  }
  appended_count_ = 0;
  return {};
}

result<void> cluster_directory::append_block(const std::vector<group_write>& block) {
  auto written = log_.append(block);
  if (!written && written.error().code == errc::overloaded) {
    std::unique_lock held{announced_mutex_};
    const auto compactions = announced_;
    held.unlock();
    if (auto freed = log_.compact_ahead(compactions); !freed) return freed;
    if (!log_.is_short()) written = log_.append(block);
  }
  if (!written) return written;
  has_vote_at_end_ = false;
  for (const auto& one : block) {
    const std::pair vote{one.marks.term, one.marks.vote};
    if (std::exchange(votes_[one.group], vote) != vote) has_vote_at_end_ = true;
  }
  return {};
}

std::uint64_t draw_id() {
  std::random_device device;
  return std::uniform_int_distribution<std::uint64_t>{1}(device);
}

result<std::shared_ptr<cluster_directory>> open_cluster_directory(const std::filesystem::path& data_directory,
                                                                  const std::string& node_name) {
  const auto path = data_directory / "cluster";
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) {
    const auto why = std::generic_category().message(errno);
    return refused("cannot create " + path.string() + ": " + why);
  }
  if (const auto synced = sync_directory(data_directory); !synced) return synced.error();
  end_copy_on_write(path);
  auto opened =
      cluster_directory::open(folder_on_disk(path), {node_name, {draw_id()}, draw_id()}, log_file_size(path));
  if (!opened) return with_advice(path, opened.error());
  return opened;
}

result<store_standing> read_standing(const std::filesystem::path& data_directory) {
  const auto file = folder_on_disk(data_directory / "cluster")->read(standing_file);
  if (!file) return file.error();
  return standing_in(*file);
}

result<stored_group_log> read_group_log(const std::filesystem::path& data_directory, group_id group) {
  const auto path = data_directory / "cluster";
  const auto standing = read_standing(data_directory);
  if (!standing) return with_advice(path, standing.error());
  const auto folder = folder_on_disk(path);
  auto groups = flat_log{*folder, standing->salt, log_file_size(path)}.recover();
  if (!groups) return with_advice(path, groups.error());
  return stored_group_log{standing->store, std::move((*groups)[group])};
}

node_identity identity_of(const cluster_directory& directory) {
  const auto& standing = directory.as_opened();
  return {standing.name, {}, standing.store, standing.incarnation, standing.cluster};
}

}  // namespace posthorn::cluster
