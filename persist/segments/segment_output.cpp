#include "persist/segments/segment_output.hpp"

#include "persist/lmdb/disk_write.hpp"

#include <fcntl.h>
#include <sys/uio.h>

#include <algorithm>
#include <cerrno>
#include <future>

namespace posthorn {

namespace {

constexpr std::size_t open_segments_max = 32, sync_threads_max = 8;
// A system call takes up to 1,024 buffers. A run of this size is still in the CPU's cache after its checksums.
constexpr std::size_t run_count_max = 512, run_size_max = std::size_t{1} << 20U;

// Returns 0, or the value of `errno`.
int write_buffers(int file, std::span<iovec> buffers, off_t position) noexcept {
  while (!buffers.empty()) {
    const auto written = ::pwritev(file, buffers.data(), static_cast<int>(buffers.size()), position);
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return written < 0 ? errno : ENOSPC;
    position += written;
    auto done = static_cast<std::size_t>(written);
    for (; !buffers.empty() && done >= buffers.front().iov_len; buffers = buffers.subspan(1))
      done -= buffers.front().iov_len;
    if (done != 0)
      buffers.front() = {static_cast<std::byte*>(buffers.front().iov_base) + done,
                         buffers.front().iov_len - done};
  }
  return 0;
}

}  // namespace

result<std::uint64_t> segment_output::add(mailbox_id partition, const segment_record& next) {
  expects(partition != mailbox_id{}, "a segment belongs to a partition");
  const segment_id id{partition, next.segment};
  if (run_.empty() || id != run_of_ || next.position != run_end_ || run_.size() == run_count_max ||
      run_end_ - run_begin_ >= run_size_max) {
    if (auto r = flush(); !r) return r.error();
    run_of_ = id;
    run_begin_ = next.position;
  }
  if (next.position == 0) with_new_files_.insert(partition);
  run_end_ = next.end();
  return checksum_in_header(run_.emplace_back(encode_segment_header(next), next.body).first);
}

result<void> segment_output::flush() {
  if (run_.empty()) return {};
  if (!open_.contains(run_of_)) {
    if (auto r = open_.size() == open_segments_max ? close_files() : result<void>{}; !r) return r;
    const disk_write opening{files_.directory().c_str()};
    auto opened = files_.open_to_write(run_of_);
    if (!opened) return opened.error();
    open_.emplace(run_of_, std::move(*opened));
  }
  const int file = open_.at(run_of_).get();
  const disk_write watched{file};
  std::vector<iovec> buffers;
  buffers.reserve(2 * run_.size());
  for (auto& [header, body] : run_) {
    buffers.push_back({header.data(), header.size()});
    buffers.push_back({const_cast<std::byte*>(body.data()), body.size()});
  }
  const auto begin = static_cast<off_t>(run_begin_);
  if (const int code = write_buffers(file, buffers, begin); code != 0)
    return segment_failure(code, "write", segment_path(files_.directory(), run_of_));
  // The disk works while the next run is copied, and one commit of the file system's journal serves all files.
  if (syncs_)
    (void)::sync_file_range(file, begin, static_cast<off_t>(run_end_) - begin, SYNC_FILE_RANGE_WRITE);
  run_.clear();
  return {};
}

// The kernel merges the disk flushes of concurrent syncs, so several threads share many files.
result<void> segment_output::close_files() {
  const auto all = std::exchange(open_, {});
  if (!syncs_) return {};
  const auto share_count = std::clamp<std::size_t>(all.size() / 2, 1, sync_threads_max);
  const auto sync_share = [&](std::size_t share) -> result<void> {
    std::size_t index = 0;
    for (const auto& [id, file] : all) {
      if (index++ % share_count != share) continue;
      const disk_write watched{file.get()};
      if (::fdatasync(file.get()) == 0) continue;
      const int code = errno;
      return segment_failure(code, "sync", segment_path(files_.directory(), id));
    }
    return {};
  };
  // If no thread can be started, `get` does its work.
  std::vector<std::future<result<void>>> others;
  for (std::size_t share = 1; share < share_count; ++share)
    others.push_back(std::async(std::launch::async | std::launch::deferred, sync_share, share));
  auto synced = sync_share(0);
  for (auto& other : others) {
    if (auto r = other.get(); !r && synced) synced = std::move(r);
  }
  return synced;
}

result<void> segment_output::finish() {
  if (auto r = flush(); !r) return r;
  if (auto r = close_files(); !r) return r;
  return syncs_ ? files_.sync_folders(std::exchange(with_new_files_, {})) : result<void>{};
}

}  // namespace posthorn
