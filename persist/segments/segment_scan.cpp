#include "persist/segments/segment_scan.hpp"

#include "persist/segments/segment_files.hpp"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace posthorn {

segment_scan::segment_scan(const std::filesystem::path& directory, mailbox_id partition,
                           const segment_state& segment, std::uint64_t position)
    : path_{segment_path(directory, {partition, segment.name})},
      name_{segment.name},
      position_{position},
      end_{segment.size} {}

error segment_scan::damage(std::string_view what) const {
  return {errc::corrupted,
          "the segment " + path_.string() + " is damaged at byte " + std::to_string(position_) + ": " +
              std::string{what},
          error_detail::segment_file};
}

// One system call reads many small records, or a large one and the next header.
result<void> segment_scan::fill(std::uint64_t size) {
  constexpr std::uint64_t read_size_min = std::uint64_t{32} << 10U;
  if (unread_.size() >= size) return {};
  if (is_done() || size > end_ - position_) return damage("a record exceeds the recorded size of the file");
  if (file_.get() < 0) file_ = descriptor{::open(path_.c_str(), O_RDONLY | O_CLOEXEC)};
  if (file_.get() < 0) return segment_failure(errno, "open", path_);
  const auto wanted = std::min(std::max(size + kafka::log_batch_overhead, read_size_min), end_ - position_);
  std::unique_ptr<std::byte[]> outgrown;
  if (wanted > capacity_) {
    outgrown = std::exchange(buffer_, std::make_unique_for_overwrite<std::byte[]>(wanted));
    capacity_ = wanted;
  }
  if (!unread_.empty()) std::memmove(buffer_.get(), unread_.data(), unread_.size());
  unread_ = {buffer_.get(), unread_.size()};
  while (unread_.size() < size) {
    const auto filled = unread_.size();
    const auto got =
        ::pread(file_.get(), buffer_.get() + filled, wanted - filled, static_cast<off_t>(position_ + filled));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return segment_failure(errno, "read", path_);
    if (got == 0) return damage("the file is shorter than its recorded size");
    unread_ = {buffer_.get(), filled + static_cast<std::size_t>(got)};
  }
  return {};
}

result<std::uint64_t> segment_scan::next_size() {
  if (auto r = fill(kafka::log_batch_overhead); !r) return r.error();
  const auto size = size_in_header(unread_);
  if (size < kafka::log_batch_overhead || size - kafka::log_batch_overhead > envelope::body_size_max)
    return damage("a record has an invalid size");
  return size;
}

result<segment_record> segment_scan::next() {
  const auto size = next_size();
  if (!size) return size.error();
  if (auto r = fill(*size); !r) return r.error();
  auto out = decode_segment_record(unread_.first(*size), name_, position_);
  if (!out) return damage(out.error().text);
  last_checksum_ = checksum_in_header(unread_);
  unread_ = unread_.subspan(*size);
  position_ += *size;
  return out;
}

result<std::vector<kafka::segment_append>> stored_segments::read_appends(mailbox_id partition,
                                                                         const segment_state& segment,
                                                                         std::uint64_t position,
                                                                         std::uint64_t size_max) const {
  std::vector<kafka::segment_append> out;
  for (segment_scan scan{directory_, partition, segment, position}; !scan.is_done();) {
    const auto one = scan.next();
    if (!one) return one.error();
    out.push_back(one->to_append());
    if (one->end() - position >= size_max) break;
  }
  return out;
}

result<segment_state> stored_segments::state_at(mailbox_id partition, const segment_state& segment,
                                                std::uint64_t size) const {
  if (size >= segment.size) return segment;
  const auto entries = index_of(partition, segment.name);
  if (!entries) return entries.error();
  segment_state out{{segment.name}};
  for (const auto& entry : *entries) {
    if (entry.size <= size) out = entry;
  }
  for (segment_scan scan{directory_, partition, segment, out.size}; out.size < size;) {
    const auto one = scan.next();
    if (!one) return one.error();
    out.advance(*one, scan.last_checksum());
  }
  return out;
}

result<void> stored_segments::check(mailbox_id partition, const segment_state& segment,
                                    segment_state& progress, std::uint64_t size_max,
                                    const body_check& check_body) const {
  const auto entries = index_of(partition, segment.name);
  if (!entries) return entries.error();
  const auto begin = progress.size;
  auto entry = std::ranges::find_if(*entries, [begin](const auto& one) { return one.size > begin; });
  segment_scan scan{directory_, partition, segment, begin};
  while (!scan.is_done()) {
    if (progress.size != begin && progress.size - begin >= size_max) return {};
    const auto one = scan.next();
    if (!one) return one.error();
    if (one->batch.offset < std::max(segment.name.base, progress.next_offset) ||
        one->batch.next_offset <= one->batch.offset)
      return scan.damage("the offsets of the previous batch are out of order");
    if (const auto r = check_body ? check_body(one->body) : result<void>{}; !r)
      return scan.damage("the previous batch is invalid: " + r.error().text);
    if (progress.advance(*one, scan.last_checksum()) && (entry == entries->end() || *entry++ != progress))
      return scan.damage("the index does not match the file");
  }
  if (progress != segment || entry != entries->end()) return scan.damage("the table does not match the file");
  return {};
}

}  // namespace posthorn
