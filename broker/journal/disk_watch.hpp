// Tells the node how its disk stands: that room is short, so that publishers wait; that acknowledgements cannot be kept; that the
// store does without its log. The committer reports what its commits meet, and asks for a look once a second.
//
// Threads   the committer's.
#pragma once

#include <cstdint>

namespace posthorn {

struct node_context;

class disk_watch {
public:
  explicit disk_watch(node_context& node) noexcept : node_{node} {}

  // A commit may make the store larger by so many octets. When a good part of what is kept free has been written, publishers
  // hear of a low disk before the next look.
  void on_growth(std::uint64_t growth);
  // A commit has found no room. The disk counts as low beyond the next look.
  void on_no_room();
  // Acknowledgements that are not on disk would come back after a crash: whoever watches the node has to know.
  void on_removals(bool are_kept);

  void look_at_room();
  void look_at_log();

private:
  [[nodiscard]] bool is_short_of_room() const;
  void set_low(bool is_low);

  node_context& node_;
  std::uint64_t grown_ = 0;   // octets that were written since growth last led to a look, or a little more
  bool lacked_room_ = false;  // a commit since the last look found no room
  bool is_log_fault_told_ = false;
};

}  // namespace posthorn
