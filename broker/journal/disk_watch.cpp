#include "broker/journal/disk_watch.hpp"

#include "broker/node_context.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

void disk_watch::on_growth(std::uint64_t growth) {
  grown_ += growth;
  if (grown_ < node_.disk_free_min / 8 || node_.disk_low) return;
  grown_ = 0;
  if (is_short_of_room()) set_low(true);
}

void disk_watch::on_no_room() {
  lacked_room_ = true;
  set_low(true);
}

void disk_watch::on_removals(bool are_kept) {
  if (node_.removals_wait.exchange(!are_kept) != are_kept) return;
  node_.log(are_kept ? node_context::severity::info : node_context::severity::error,
            are_kept ? "acknowledgements are being saved again"
                     : "the disk is full, its reserve is used up, and acknowledgements cannot be saved "
                       "(retrying): free some space before you stop the node");
}

void disk_watch::look_at_room() { set_low(is_short_of_room() || std::exchange(lacked_room_, false)); }

void disk_watch::look_at_log() {
  if (is_log_fault_told_) return;
  const auto fault = node_.store.figures_of_log().fault;
  if (fault.empty()) return;
  is_log_fault_told_ = true;
  node_.log(node_context::severity::warning,
            "the store's write-ahead log is disabled until the node restarts: " + fault +
                ". Nothing is lost, but small commits take longer");
}

// Room is short on the disk, or in the map, which may be set smaller. Pages that are free inside the file are room, too:
// the file itself never shrinks.
bool disk_watch::is_short_of_room() const {
  const auto is_short = [this](const store_space& space) {
    return space.room_on_disk() < node_.disk_free_min ||
           space.room_in_map() < std::min(node_.disk_free_min, space.map_size / 20);
  };
  if (node_.store.replicas().writer().is_short_of_room()) return true;
  const auto outside = node_.store.space(false);
  // Segment files cannot use those pages.
  if (outside.disk_free < node_.disk_free_min && node_.store.has_segments()) return true;
  return is_short(outside) && is_short(node_.store.space(true));
}

void disk_watch::set_low(bool is_low) {
  if (node_.disk_low.exchange(is_low) == is_low) return;
  node_.on_disk_low(is_low);
}

}  // namespace posthorn
