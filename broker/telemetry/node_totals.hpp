// All node-wide counters in one array, and their rates.
//
// Threads   `watch` from one thread at a time; everything else from any.
#pragma once

#include "base/recent_change.hpp"

#include <cstddef>
#include <cstdint>

namespace posthorn {

struct node_context;

enum class node_total : std::uint8_t {
  publish,
  confirm,
  return_unroutable,
  drop_unroutable,
  deliver,
  deliver_no_ack,
  get,
  get_no_ack,
  get_empty,
  ack,
  redeliver,
  disk_writes,  // messages that were written to the store
  ready,
  held,
  connection_created,
  connection_closed,
  channel_created,
  channel_closed,
  queue_declared,
  queue_created,
  queue_deleted,
};
inline constexpr std::size_t node_total_count = 21;
// The first counters in `node_total` concern client messages, and are also kept for each channel.
inline constexpr std::size_t channel_number_count = 11;

class node_totals {
public:
  using change = recent_change<node_total_count>;

  explicit node_totals(const node_context& of) : node_{of} {}
  // Call this about once a second.
  void watch();
  [[nodiscard]] change::numbers now() const;
  [[nodiscard]] change::rates rates() const;

private:
  const node_context& node_;
  change change_;
};

}  // namespace posthorn
