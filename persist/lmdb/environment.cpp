#include "persist/lmdb/environment.hpp"

#include "persist/lmdb/lock_file.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

using namespace std::chrono_literals;

// Another process that closes the store in this moment is through with it much sooner.
constexpr auto open_timeout = 5s;
constexpr auto pause_between_opens = 5ms;

// On a full disk, the lock file has room for so many readers, because an older lock file has it already. More wait for
// room.
constexpr unsigned readers_least = 64;

// The file of a store, however it is named.
struct file_id {
  dev_t device = 0;
  ino_t number = 0;
  bool operator==(const file_id&) const = default;
};

std::optional<file_id> id_of(const std::filesystem::path& directory) {
  struct stat found {};
  if (::stat((directory / "data.mdb").c_str(), &found) != 0) return std::nullopt;
  return file_id{found.st_dev, found.st_ino};
}

// The table belongs to the whole process, like the locks that it stands for. An entry goes when its file is closed, and not
// before.
struct open_files {
  struct entry {
    file_id id;
    std::weak_ptr<MDB_env> environment;
  };
  std::mutex mutex;
  std::vector<entry> all;

  entry* find(file_id id) {
    const auto found = std::find_if(all.begin(), all.end(), [&](const auto& e) { return e.id == id; });
    return found == all.end() ? nullptr : &*found;
  }
};

open_files& open_in_this_process() {
  static open_files files;
  return files;
}

// Whether the locks that stand in the lock file can be used, which opening alone does not show.
int try_locks(MDB_env* environment, bool is_writer) {
  for (const unsigned how : {unsigned{MDB_RDONLY}, 0U}) {
    if (how == 0 && !is_writer) break;
    MDB_txn* txn = nullptr;
    if (const int answer = mdb_txn_begin(environment, nullptr, how, &txn); answer != MDB_SUCCESS)
      return answer;
    mdb_txn_abort(txn);
  }
  return MDB_SUCCESS;
}

error no_address_space(const std::filesystem::path& directory, std::uint64_t map_size) {
  std::error_code failed;
  const auto file_size = std::filesystem::file_size(directory / "data.mdb", failed);
  const auto content = failed ? std::uint64_t{0} : std::uint64_t{file_size};
  return refused("cannot map " + std::to_string(std::max(map_size, content)) + " bytes for the store in " +
                 directory.string() + ": allow the process more address space (ulimit -v, LimitAS=)" +
                 (map_size > content ? ", or set store.map_size lower, though not below the " +
                                           std::to_string(content) + " bytes that the store has"
                                     : ""));
}

error cannot_open(int answer, const std::filesystem::path& directory) {
  // LMDB wants to write the first pages of a file that has none, though it may only read.
  const bool is_empty = answer == EBADF;
  if (is_empty || answer == MDB_INVALID || answer == MDB_CORRUPTED || answer == MDB_VERSION_MISMATCH)
    return corrupted("the store in " + directory.string() + " is damaged: its first pages are not LMDB's");
  auto failure = check_lmdb(answer, "opening the store in " + directory.string()).error();
  // A refusal of the system, as by a file system without locks, is no damage. A disk that cannot be read may be.
  if (failure.code == errc::corrupted && answer > 0 && answer != EIO) failure.code = errc::refused;
  return failure;
}

result<environment_ptr> open_with_locks(const std::filesystem::path& directory, unsigned flags,
                                        map_range map) {
  const bool is_writer = (flags & MDB_RDONLY) == 0;
  auto reserved = reserve_lock_file(directory, is_writer ? readers_max : readers_least);
  if (!reserved && reserved.error().code == errc::overloaded && is_writer)
    reserved = reserve_lock_file(directory, readers_least);
  // Who only reads may not be allowed to write there, and then LMDB does without.
  if (!reserved && (is_writer || reserved.error().code == errc::overloaded)) return reserved.error();
  const auto give_up_at = std::chrono::steady_clock::now() + open_timeout;
  for (bool has_forgotten = false;;) {
    auto environment = new_environment();
    if (!environment) return environment;
    auto* env = environment->get();
    if (map.most != 0) mdb_env_set_mapsize(env, map.most);
    int answer = mdb_env_open(env, directory.c_str(), flags, 0600);
    if (answer == ENOMEM && map.most > map.least) {
      map.most = std::max(map.least, map.most / 2);
      continue;
    }
    if (answer == ENOMEM) return no_address_space(directory, map.most);
    MDB_envinfo info{};
    if (answer == MDB_SUCCESS) {
      mdb_env_info(env, &info);
      answer = try_locks(env, is_writer);
    }
    if (answer == MDB_SUCCESS) {
      if (info.me_numreaders == 0 || has_forgotten) return environment;
      // Somebody else keeps the table of readers alive. A process of our id that was killed may stand in it, and would seem
      // to live as long as we do: what it read would never be used again. Closing takes out whoever has our id.
      has_forgotten = true;
      continue;
    }
    if (answer == EAGAIN) {
      return refused("a process of another container reads the store in " + directory.string() +
                     ", and has the same process id as this one (" + std::to_string(::getpid()) +
                     "); try again, if necessary after it has finished");
    }
    // LMDB 0.9.31 destroys its locks when the last process closes the store. Whoever opens it in the same moment gets them
    // so, and the next one new ones.
    const bool may_be_closing = answer == EINVAL || answer == EINTR || answer == MDB_MAP_RESIZED;
    if (!may_be_closing || std::chrono::steady_clock::now() > give_up_at)
      return cannot_open(answer, directory);
    environment->reset();
    std::this_thread::sleep_for(pause_between_opens);
  }
}

}  // namespace

result<environment_ptr> open_environment(const std::filesystem::path& directory, unsigned flags,
                                         map_range map) {
  auto& files = open_in_this_process();
  std::unique_lock lock{files.mutex};
  const auto id = id_of(directory);
  for (auto* entry = id ? files.find(*id) : nullptr; entry != nullptr; entry = files.find(*id)) {
    if (!entry->environment.expired())
      return refused("the store in " + directory.string() + " is open in this process already");
    // Another thread is closing it.
    lock.unlock();
    std::this_thread::sleep_for(pause_between_opens);
    lock.lock();
  }
  auto opened = open_with_locks(directory, flags, map);
  if (!opened) return opened;
  const auto made = id ? id : id_of(directory);
  if (!made) return opened;
  environment_ptr shared{opened->get(), [inner = *opened, file = *made](MDB_env*) mutable {
                           auto& all = open_in_this_process();
                           const std::scoped_lock closing{all.mutex};
                           inner.reset();
                           std::erase_if(all.all, [&](const auto& entry) { return entry.id == file; });
                         }};
  files.all.push_back({*made, shared});
  return shared;
}

result<environment_ptr> open_environment_in_child(const std::filesystem::path& directory, unsigned flags) {
  return open_with_locks(directory, flags, {});
}

result<environment_ptr> open_to_look(const std::filesystem::path& directory) {
  auto environment = new_environment();
  if (!environment) return environment;
  auto* env = environment->get();
  // LMDB takes the size of the content when that is more. The size that the file names is what it might grow to.
  mdb_env_set_mapsize(env, 1);
  const int answer = mdb_env_open(env, directory.c_str(), MDB_RDONLY | MDB_NOLOCK, 0600);
  if (answer == ENOMEM) return no_address_space(directory, 0);
  if (answer != MDB_SUCCESS) return cannot_open(answer, directory);
  return environment;
}

environment_ptr opened_here(const std::filesystem::path& directory) {
  auto& files = open_in_this_process();
  const std::scoped_lock lock{files.mutex};
  const auto id = id_of(directory);
  const auto* entry = id ? files.find(*id) : nullptr;
  return entry != nullptr ? entry->environment.lock() : nullptr;
}

}  // namespace posthorn
