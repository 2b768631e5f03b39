#include "persist/tools/compaction.hpp"

#include "persist/lmdb/directory_lock.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/tools/backup.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <system_error>

namespace posthorn {

result<std::uint64_t> compact_store(const std::filesystem::path& directory,
                                    const std::function<void(std::uint64_t)>& on_progress) {
  namespace fs = std::filesystem;
  const auto file = directory / "data.mdb", aside = directory / "data.mdb.compacting";
  struct stat found {};
  if (::stat(file.c_str(), &found) != 0)
    return refused("there is no store in " + directory.string() + "; specify the data directory of a node");
  if (found.st_uid != ::geteuid())
    return refused("the store in " + directory.string() +
                   " belongs to another user: run this as the node's user");
  const auto lock = directory_lock::take(directory);
  if (!lock) return lock.error();
  std::error_code failed;
  fs::remove_all(aside, failed);  // an interrupted run leaves it behind
  auto size = back_up({.from = directory, .to = aside, .with_segments = false}, on_progress);
  if (size) {
    fs::permissions(aside / "data.mdb", static_cast<fs::perms>(found.st_mode) & fs::perms::all, failed);
    // LMDB's table of readers counts the transactions of the old file, and a backup that still runs would keep it alive.
    if (!failed) fs::remove(directory / "lock.mdb", failed);
    if (!failed) fs::rename(aside / "data.mdb", file, failed);
    if (failed) size = refused("cannot replace " + file.string() + ": " + failed.message());
  }
  fs::remove_all(aside, failed);
  if (auto synced = sync_directory(directory); size && !synced) return synced.error();
  return size;
}

}  // namespace posthorn
