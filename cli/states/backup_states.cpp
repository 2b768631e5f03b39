#include "cli/states/backup_states.hpp"

#include "base/key_ring.hpp"
#include "base/master_keys.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "cli/temporary_directory.hpp"
#include "durable/state/actor_line.hpp"
#include "persist/lmdb/damage_guard.hpp"
#include "persist/store.hpp"
#include "persist/store/store_copy.hpp"
#include "persist/tools/archive.hpp"

#include <fcntl.h>
#include <sys/file.h>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

// `back_up` would need to write a lock file into the backup.
result<void> copy_backup_directory(const fs::path& from, const fs::path& to,
                                   const std::function<void(std::uint64_t)>& on_progress) try {
  if (!fs::exists(from / "data.mdb")) return refused("there is no backup in " + from.string());
  const descriptor lock{::open((from / "node.lock").c_str(), O_RDONLY | O_CLOEXEC)};
  if (::flock(lock.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK)
    return refused("a node is using " + from.string() + ": make a backup of it with `posthorn backup`");
  std::uint64_t size = 0;
  const auto options = fs::directory_options::skip_permission_denied;
  for (const auto& one : fs::recursive_directory_iterator{from, options}) {
    if (!one.is_regular_file()) continue;
    const auto copy = to / one.path().lexically_relative(from);
    fs::create_directories(copy.parent_path());
    fs::copy_file(one, copy);
    fs::permissions(copy, fs::perms::owner_read | fs::perms::owner_write);
    on_progress(size += one.file_size());
  }
  return {};
} catch (const fs::filesystem_error& why) {
  const auto text =
      "cannot copy " + why.path1().string() + " to " + to.string() + ": " + why.code().message();
  return why.code() == std::errc::no_space_on_device ? overloaded(text) : refused(text);
}

result<void> copy_backup(const std::string& from, const fs::path& to,
                         const std::function<void(std::uint64_t)>& on_progress) {
  if (std::error_code unknown; fs::is_directory(from, unknown))
    return copy_backup_directory(from, to, on_progress);
  const descriptor file{from == "-" ? ::dup(STDIN_FILENO) : ::open(from.c_str(), O_RDONLY | O_CLOEXEC)};
  if (file.get() < 0) return from_errno("cannot open " + from);
  const auto copied = restore_archive(file.get(), from == "-" ? "standard input" : from, to, on_progress);
  return copied ? result<void>{} : copied.error();
}

}  // namespace

backup_states::backup_states() = default;
backup_states::~backup_states() = default;

result<std::unique_ptr<backup_states>> backup_states::open(
    const std::string& path, const std::vector<std::string>& key_files,
    const std::function<void(std::uint64_t)>& on_progress) {
  auto masters = read_master_keys({.files = {key_files.begin(), key_files.end()}});
  if (!masters) return masters.error();
  const auto keys = std::make_shared<key_ring>();
  if (auto r = keys->set_masters(std::move(*masters)); !r) return r.error();
  // The store keeps its files open, so the directory need not outlive this function.
  const auto copy = temporary_directory::make();
  if (!copy) return copy.error();
  if (const auto r = copy_backup(path, (*copy)->path(), on_progress); !r) {
    if (r.error().code != errc::overloaded) return r.error();
    return overloaded(r.error().text + "; set TMPDIR to a directory with space for the backup");
  }
  const damage_guard guard{"posthorn", path};
  auto opened = store::open({.directory = (*copy)->path(), .sync = false, .log_size = 0, .keys = keys});
  if (!opened && is_master_key_error(opened.error()))
    return refused("the backup is encrypted: give its master key with --key-file (" + opened.error().text +
                   ')');
  if (!opened) return with_context("cannot read the backup " + path + ": ", opened.error());
  const auto clock = (*opened)->read_clock();
  if (!clock) return clock.error();
  std::unique_ptr<backup_states> out{new backup_states};
  out->store_ = std::move(*opened);
  out->clock_ahead_ = clock->value_or(kept_clock{}).ahead;
  return out;
}

result<std::vector<std::string>> backup_states::names(const std::string& prefix,
                                                      const std::string& after) const {
  constexpr std::size_t count_max = 1000;
  auto out =
      store_->actor_paths(actor_directory::path_of(prefix),
                          after.empty() ? "" : actor_directory::path_of(name_from_json(after)), count_max);
  if (!out) return out;
  for (auto& one : *out) one = name_for_json(actor_directory::name_of(one));
  return out;
}

result<std::optional<std::string>> backup_states::line(const std::string& name, bool is_state_only) const {
  const auto date_of = [this](std::int64_t time) { return time + clock_ahead_; };
  return export_line(*store_, name_from_json(name), {nullptr, is_state_only, date_of});
}

}  // namespace posthorn
