// Reports the state of the disk to the node: space is low, so publishers are blocked; acknowledgements cannot
// be saved; or the store runs without its commit log. The committer reports the outcome of its commits, and
// triggers a check once a second.
//
// Threads   the committer's.
#pragma once

#include <cstdint>

namespace posthorn {

struct node_context;

class disk_watch {
public:
  explicit disk_watch(node_context& node) noexcept : node_{node} {}

  // A commit may grow the store by `growth` bytes. Once a sizeable part of the free-space reserve has been
  // written, free space is checked at once, so that publishers are blocked before the next periodic check.
  void on_growth(std::uint64_t growth);
  // A commit has failed for lack of space. The disk alarm stays set through the next check.
  void on_no_room();
  // Reports whether acknowledgements are being saved. Operators must know, because messages whose acks are
  // not on disk are redelivered after a crash.
  void on_removals(bool are_kept);

  void look_at_room();
  void look_at_log();

private:
  [[nodiscard]] bool is_short_of_room() const;
  void set_low(bool is_low);

  node_context& node_;
  std::uint64_t grown_ = 0;   // upper bound of the bytes written since growth last triggered a check
  bool lacked_room_ = false;  // a commit since the last check ran out of space
  bool is_log_fault_told_ = false;
};

}  // namespace posthorn
