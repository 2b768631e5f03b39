#include "persist/tools/segment_backup.hpp"

#include "persist/lmdb/keys.hpp"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <thread>

namespace posthorn {

namespace {

constexpr std::size_t chunk_header_size = 32, chunk_content_max = std::size_t{1} << 20U;

// A file disappears if it was dropped before the pin, and shrinks if a batch found no space. Neither loses bytes
// that the copied tables record.
result<void> copy_segment(const std::filesystem::path& directory, const segment_file& from,
                          const copy_sink& take) {
  const auto path = segment_path(directory, from.id);
  const descriptor file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (file.get() < 0) return errno == ENOENT ? result<void>{} : from_errno("cannot open " + path.string());
  std::string chunk;
  for (std::uint64_t position = 0; position < from.size;) {
    chunk.clear();
    for (const auto number : {from.id.partition.value, static_cast<std::uint64_t>(from.id.name.base),
                              from.id.name.generation, position})
      big_endian::append(chunk, number);
    chunk.resize(chunk_header_size + std::min<std::uint64_t>(chunk_content_max, from.size - position));
    const auto size =
        read_full(file.get(), std::as_writable_bytes(std::span{chunk}).subspan(chunk_header_size));
    if (!size) return corrupted_by("cannot copy " + path.string() + ": ", size.error());
    if (*size == 0) break;
    if (auto r = take(as_key(chunk).first(chunk_header_size + *size)); !r) return r;
    position += *size;
  }
  return {};
}

}  // namespace

result<std::uint64_t> copy_segments(const std::filesystem::path& directory, std::uint64_t rate_max,
                                    const copy_sink& take,
                                    const std::function<void(std::uint64_t)>& on_progress,
                                    std::uint64_t size_before) {
  const auto files = find_segment_files(directory);
  if (!files) return refused(files.error().text);
  const auto begin = std::chrono::steady_clock::now();
  std::uint64_t copied = 0;
  const copy_sink paced = [&](std::span<const std::byte> chunk) -> result<void> {
    if (auto r = take(chunk); !r) return r;
    copied += chunk.size() - chunk_header_size;
    if (on_progress) on_progress(size_before + copied);
    if (rate_max == 0) return {};
    const std::chrono::duration<double> earliest{static_cast<double>(copied) / static_cast<double>(rate_max)};
    std::this_thread::sleep_until(begin + std::chrono::duration_cast<std::chrono::nanoseconds>(earliest));
    return {};
  };
  for (const auto& one : *files) {
    if (auto r = copy_segment(directory, one, paced); !r) return r.error();
  }
  return size_before + copied;
}

void remove_segments(const std::filesystem::path& directory) {
  const auto found = find_segment_files(directory);
  if (!found) return;
  segment_files files{directory, false};
  for (const auto& one : *found) files.cut(one.id, 0);
  files.unlink_dropped();
  ::rmdir((directory / partitions_folder).c_str());
}

result<void> segment_restorer::add(std::span<const std::byte> chunk) {
  if (chunk.size() < chunk_header_size) return corrupted("a chunk of a segment is too short");
  const auto number = [chunk](std::size_t index) { return id_key::read(chunk.subspan(8 * index)); };
  const segment_id id{{number(0)}, {static_cast<std::int64_t>(number(1)), number(2)}};
  if (number(3) == 0) {
    auto opened = files_.open_to_write(id);
    if (!opened)
      return opened.error().code == errc::overloaded ? opened.error() : refused(opened.error().text);
    file_ = std::move(*opened);
    current_ = {id, 0};
    partitions_.insert(id.partition);
  }
  if (id != current_.id || number(3) != current_.size)
    return corrupted("a chunk of a segment is out of order");
  const auto content = chunk.subspan(chunk_header_size);
  current_.size += content.size();
  auto written = write_synced(file_.get(), content, segment_path(files_.directory(), id).string());
  // The copy must not push a running node's data out of the page cache.
  (void)::posix_fadvise(file_.get(), 0, 0, POSIX_FADV_DONTNEED);
  return written;
}

}  // namespace posthorn
