#include "persist/segments/segment_files.hpp"

#include "persist/lmdb/disk_write.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <charconv>

namespace posthorn {

namespace fs = std::filesystem;

namespace {

// A pin is a read lock on this byte of data.mdb, far from those of persist/store/backup_gate.hpp.
struct flock segment_pin_range(short type) noexcept {
  struct flock range {};
  range.l_type = type;
  range.l_whence = SEEK_SET;
  range.l_start = off_t{1} << 62U;
  range.l_len = 1;
  return range;
}

bool are_segments_pinned(const fs::path& directory) {
  const descriptor file{::open((directory / "data.mdb").c_str(), O_RDONLY | O_CLOEXEC)};
  if (file.get() < 0) return errno != ENOENT;
  auto range = segment_pin_range(F_WRLCK);
  return ::fcntl(file.get(), F_OFD_GETLK, &range) == 0 && range.l_type != F_UNLCK;
}

fs::path folder_of_partition(const fs::path& directory, mailbox_id partition) {
  return directory / partitions_folder / std::to_string(partition.value);
}

// Returns 0 unless the text begins with a number.
std::uint64_t number_in_file_name(std::string_view text) noexcept {
  std::uint64_t out = 0;
  std::from_chars(text.data(), text.data() + text.size(), out);
  return out;
}

// A missing folder counts as empty.
result<std::vector<std::string>> names_in_folder(const fs::path& folder) {
  std::vector<std::string> out;
  std::error_code failed;
  for (fs::directory_iterator at{folder, failed}, end; !failed && at != end; at.increment(failed))
    out.push_back(at->path().filename().string());
  if (failed && failed != std::errc::no_such_file_or_directory)
    return segment_failure(failed.value(), "list", folder);
  return out;
}

result<void> add_segment_files(const fs::path& directory, mailbox_id partition,
                               std::vector<segment_file>& to) {
  const auto names = names_in_folder(folder_of_partition(directory, partition));
  if (!names) return names.error();
  for (const std::string_view name : *names) {
    const segment_id id{partition,
                        {static_cast<std::int64_t>(number_in_file_name(name)),
                         number_in_file_name(name.substr(name.find('.') + 1))}};
    const auto path = segment_path(directory, id);
    if (path.filename().native() != name) continue;
    if (struct stat found{}; ::stat(path.c_str(), &found) == 0) {
      to.push_back({id, static_cast<std::uint64_t>(found.st_size)});
    } else if (errno != ENOENT) {
      return segment_failure(errno, "inspect", path);
    }
  }
  return {};
}

// A folder that has disappeared has nothing to sync.
result<void> sync_segment_path(const fs::path& path) {
  const disk_write watched{path.c_str()};
  const descriptor file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if ((file.get() >= 0 && ::fsync(file.get()) == 0) || errno == EINVAL || errno == ENOENT) return {};
  return segment_failure(errno, "sync", path);
}

result<void> make_folder_for(const fs::path& file) {
  std::error_code failed;
  fs::create_directories(file.parent_path(), failed);
  return failed ? segment_failure(failed.value(), "create", file.parent_path()) : result<void>{};
}

}  // namespace

error segment_failure(int code, std::string_view verb, const fs::path& path) {
  const bool may_pass =
      code == ENOSPC || code == EDQUOT || code == EMFILE || code == ENFILE || code == ENOMEM;
  return {may_pass ? errc::overloaded : errc::corrupted,
          "cannot " + std::string{verb} + ' ' + path.string() + ": " + std::generic_category().message(code),
          error_detail::segment_file};
}

fs::path segment_path(const fs::path& directory, const segment_id& id) {
  constexpr std::size_t digits = 20;
  auto base = std::to_string(static_cast<std::uint64_t>(id.name.base));
  base.insert(0, digits - base.size(), '0');
  return folder_of_partition(directory, id.partition) /
         (base + '.' + std::to_string(id.name.generation) + ".seg");
}

result<std::vector<segment_file>> find_segment_files(const fs::path& directory,
                                                     std::optional<mailbox_id> only) {
  const auto folders =
      only ? std::vector{std::to_string(only->value)} : names_in_folder(directory / partitions_folder);
  if (!folders) return folders.error();
  std::vector<segment_file> out;
  for (const auto& name : *folders) {
    const mailbox_id partition{number_in_file_name(name)};
    if (std::to_string(partition.value) != name) continue;
    if (auto r = add_segment_files(directory, partition, out); !r) return r.error();
  }
  return out;
}

result<descriptor> pin_segments(const fs::path& directory) {
  const auto path = directory / "data.mdb";
  descriptor file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  auto range = segment_pin_range(F_RDLCK);
  if (file.get() < 0 || ::fcntl(file.get(), F_OFD_SETLK, &range) != 0)
    return refused(segment_failure(errno, file.get() < 0 ? "open" : "lock", path).text);
  return file;
}

result<descriptor> segment_files::open_to_write(const segment_id& id) {
  const auto path = segment_path(directory_, id);
  {
    const std::lock_guard guard{mutex_};
    dropped_.erase(id);
  }
  struct stat found {};
  const bool exists = ::stat(path.c_str(), &found) == 0;
  if (auto r = exists && found.st_nlink > 1 ? replace_with_copy(path, id) : result<void>{}; !r)
    return r.error();
  std::unique_lock held{mutex_, std::defer_lock};
  if (!exists) {
    held.lock();
    if (auto r = make_folder_for(path); !r) return r.error();
  }
  descriptor file{::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)};
  if (file.get() < 0) return segment_failure(errno, "open", path);
  return file;
}

// The unfinished copy has the name of a segment that no table records, so a start removes it.
result<void> segment_files::replace_with_copy(const fs::path& from, const segment_id& to) const {
  const auto aside = segment_path(directory_, {to.partition, {-1, 0}}), path = segment_path(directory_, to);
  std::error_code failed;
  fs::copy_file(from, aside, fs::copy_options::overwrite_existing, failed);
  // The library reports a full disk as an I/O error, so no failure here counts as damage.
  auto done =
      failed ? overloaded(segment_failure(failed.value(), "copy", from).text) : sync_segment_path(aside);
  if (done && ::rename(aside.c_str(), path.c_str()) != 0) done = segment_failure(errno, "replace", path);
  if (done) return sync_segment_path(path.parent_path());
  fs::remove(aside, failed);
  return done;
}

result<void> segment_files::link(const segment_id& from, const segment_id& to) {
  const auto source = segment_path(directory_, from), target = segment_path(directory_, to);
  const std::lock_guard guard{mutex_};
  dropped_.erase(to);
  if (auto r = make_folder_for(target); !r) return r;
  ::unlink(target.c_str());  // An earlier attempt may have left it.
  if (::link(source.c_str(), target.c_str()) == 0 || errno == ENOENT) return {};
  return replace_with_copy(source, to);
}

result<void> segment_files::sync_folders(const std::set<mailbox_id>& partitions) const {
  if (!syncs_ || partitions.empty()) return {};
  for (const auto partition : partitions) {
    if (auto r = sync_segment_path(folder_of_partition(directory_, partition)); !r) return r;
  }
  if (auto r = sync_segment_path(directory_ / partitions_folder); !r) return r;
  return sync_segment_path(directory_);
}

// A failure only wastes space, because nobody reads beyond the recorded size.
void segment_files::cut(const segment_id& id, std::uint64_t size) {
  if (size == 0) {
    const std::lock_guard guard{mutex_};
    dropped_.insert(id);
    return;
  }
  const descriptor file{::open(segment_path(directory_, id).c_str(), O_WRONLY | O_CLOEXEC)};
  const auto length = static_cast<off_t>(size);
  if (struct stat found{}; ::fstat(file.get(), &found) == 0 && found.st_nlink == 1 && found.st_size > length)
    (void)!::ftruncate(file.get(), length);
}

bool segment_files::has_dropped() const {
  const std::lock_guard guard{mutex_};
  return !dropped_.empty();
}

// The next start finds a file that could not be unlinked.
bool segment_files::unlink_dropped(std::size_t count_max) {
  for (;; --count_max) {
    // Freeing the blocks is slow. It happens when this closes, after the mutex is released.
    descriptor last_reference;
    const std::lock_guard guard{mutex_};
    if (dropped_.empty() || are_segments_pinned(directory_)) return false;
    if (count_max == 0) return true;
    const auto path = segment_path(directory_, dropped_.extract(dropped_.begin()).value());
    last_reference = descriptor{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
    ::unlink(path.c_str());
    ::rmdir(path.parent_path().c_str());  // This fails unless the folder is empty.
  }
}

}  // namespace posthorn
