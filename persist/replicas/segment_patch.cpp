#include "persist/replicas/segment_patch.hpp"

#include "persist/replicas/kept_content.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

namespace posthorn {

segment_patch::outcome segment_patch::step(const store_snapshot& from, segment_files& files, group_id group,
                                           std::string_view received) {
  constexpr std::uint64_t step_size = std::uint64_t{4} << 20U;
  const auto found = find_segment(from, group);
  if (!found) return outcome::unrepairable;
  if (!*found) return check_tables(from, group);
  const auto& recorded = **found;
  if (recorded.size < checked_.size) return outcome::unrepairable;
  if (damaged_at_) write(files, recorded.size, received);
  if (!partial_.empty()) return outcome::needs_bytes;

  if (from.segments().check(segment_.partition, recorded, checked_, step_size)) {
    damaged_at_.reset();
    if (checked_.size == recorded.size) move_to({segment_.partition, name_after(segment_.name)});
    return outcome::continues;
  }
  // If the record is valid, the file contradicts the table.
  if (segment_scan scan{from.directory, segment_.partition, recorded, checked_.size};
      scan.is_done() || scan.next())
    return outcome::unrepairable;
  failure_count_ = damaged_at_ == checked_.size ? failure_count_ + 1 : 0;
  damaged_at_ = checked_.size;
  return outcome::needs_bytes;
}

// Retention may have dropped the current segment since the last step. The result is nullopt after the last one.
result<std::optional<segment_state>> segment_patch::find_segment(const store_snapshot& from, group_id group) {
  result<std::vector<segment_state>> found = std::vector<segment_state>{};
  const auto visit = [&](std::string_view member, auto) {
    if (const mailbox_id id{id_key::read(as_key(member))}; id != segment_.partition) move_to({id});
    found = from.segments().list(segment_.partition, segment_.name, 1);
    return found && found->empty();
  };
  const auto listed =
      from.read().each_member(group, replica_key::mailbox, as_text(id_key{segment_.partition.value}), visit);
  if (!listed) return listed.error();
  if (!found) return found.error();
  if (found->empty()) return std::optional<segment_state>{};
  if (found->front().name != segment_.name) move_to({segment_.partition, found->front().name});
  return std::optional{found->front()};
}

void segment_patch::move_to(const segment_id& next) {
  segment_ = next;
  checked_ = {};
  damaged_at_.reset();
  partial_.clear();
}

// A failed write leaves the record damaged, which the next check finds.
void segment_patch::write(segment_files& files, std::uint64_t segment_size, std::string_view received) {
  expects(damaged_at_ == checked_.size && checked_.size <= segment_size,
          "a patch begins at the damaged record");
  auto bytes = std::exchange(partial_, {});
  bytes += received;
  std::size_t valid_size = 0;
  while (bytes.size() - valid_size >= kafka::log_batch_overhead) {
    const auto rest = as_key(bytes).subspan(valid_size);
    const auto size = size_in_header(rest), at = checked_.size + valid_size;
    if (size > segment_size - at || size > kafka::log_batch_overhead + envelope::body_size_max) break;
    if (size > rest.size() && valid_size == 0 && !received.empty()) {
      partial_ = std::move(bytes);
      return;
    }
    if (size > rest.size() || !decode_segment_record(rest.first(size), segment_.name, at)) break;
    valid_size += size;
  }
  if (valid_size == 0) return;
  const auto file = files.open_to_write(segment_);
  if (!file || ::pwrite(file->get(), bytes.data(), valid_size, static_cast<off_t>(checked_.size)) < 0) return;
  if (files.syncs() && (::fdatasync(file->get()) != 0 || !files.sync_folders({segment_.partition})))
    has_failed_sync_ = true;
}

segment_patch::outcome segment_patch::check_tables(const store_snapshot& from, group_id group) {
  auto next = check_group_slice(from, group, next_slice_, digest_, INT64_MIN);
  if (!next || has_failed_sync_) return outcome::unrepairable;
  next_slice_ = std::move(*next);
  return next_slice_.empty() ? outcome::intact : outcome::continues;
}

std::string read_segment_bytes(const store_snapshot& from, const segment_id& segment,
                               std::uint64_t position) {
  constexpr std::uint64_t size_max = std::uint64_t{1} << 20U;
  const auto recorded = from.segments().state_of(segment.partition, segment.name);
  if (!recorded || position >= recorded->size) return {};
  const descriptor file{::open(segment_path(from.directory, segment).c_str(), O_RDONLY | O_CLOEXEC)};
  if (file.get() < 0) return {};
  std::string out(std::min(size_max, recorded->size - position), '\0');
  const auto size = ::pread(file.get(), out.data(), out.size(), static_cast<off_t>(position));
  out.resize(size < 0 ? 0 : static_cast<std::size_t>(size));
  return out;
}

}  // namespace posthorn
