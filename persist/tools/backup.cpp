#include "persist/tools/backup.hpp"

#include "persist/lmdb/file_system.hpp"
#include "persist/store/commit_log.hpp"
#include "persist/store/store_copy.hpp"
#include "persist/tools/segment_backup.hpp"

#include <fcntl.h>

#include <cstddef>
#include <span>
#include <system_error>

namespace posthorn {

namespace fs = std::filesystem;

namespace {

result<void> write_file(const fs::path& path, std::span<const std::byte> content) {
  const descriptor file{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  if (file.get() < 0) return from_errno("cannot create " + path.string());
  return write_synced(file.get(), content, path.string());
}

result<std::uint64_t> copy_into(const fs::path& path, const backup_request& request,
                                const std::function<void(std::uint64_t)>& on_progress) {
  const descriptor file{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  if (file.get() < 0) return from_errno("cannot create " + path.string());
  const auto take = [&](std::span<const std::byte> octets) -> result<void> {
    if (request.stop.stop_requested()) return refused("the copy was interrupted");
    auto written = write_synced(file.get(), octets, path.string());
    // Nobody reads it again soon.
    (void)::posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
    return written;
  };
  const auto pin = pin_segments(request.from);
  if (!pin) return pin.error();
  auto size = copy_tables(request.from, request.rate_max, take, on_progress);
  if (!size || !request.with_segments) return size;
  segment_restorer segments{request.to};
  const auto add = [&segments](std::span<const std::byte> chunk) { return segments.add(chunk); };
  size = copy_segments(request.from, request.rate_max, add, on_progress, *size);
  if (auto r = size ? segments.finish() : result<void>{}; !r) return r.error();
  return size;
}

}  // namespace

result<std::uint64_t> back_up(const backup_request& request,
                              const std::function<void(std::uint64_t)>& on_progress) {
  std::error_code failed;
  if (!fs::exists(request.from / "data.mdb", failed)) {
    return refused("there is no store in " + request.from.string() + (failed ? ": " + failed.message() : "") +
                   "; specify the data directory of a node");
  }
  if (fs::exists(request.to / "data.mdb", failed)) {
    return refused("there is a store in " + request.to.string() + " already; choose another directory");
  }
  make_private_directory(request.to, failed);
  if (failed) return refused("cannot create " + request.to.string() + ": " + failed.message());

  // The newest commits may stand in the log only, so that it is read first. If they come into the tables before these are
  // copied, the copied log does not count any more.
  auto log = log_content(request.from);
  if (!log) return log.error();
  log->resize(log_size(*log));
  if (auto r = write_file(request.to / commit_log::file_name, *log); !r) return r.error();

  // A copy that was cut off never has the name of a store.
  const auto aside = request.to / "data.mdb.copying";
  auto written = copy_into(aside, request, on_progress);
  if (written) {
    fs::rename(aside, request.to / "data.mdb", failed);
    if (failed)
      written = refused("cannot create the copy in " + request.to.string() + ": " + failed.message());
  }
  if (!written) {
    fs::remove(aside, failed);
    remove_segments(request.to);
    fs::remove(request.to / commit_log::file_name, failed);
    return written;
  }
  if (auto r = sync_directory(request.to); !r) return r.error();
  if (auto r = sync_way_to(request.to); !r) return r.error();
  return written;
}

}  // namespace posthorn
