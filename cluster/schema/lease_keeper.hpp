// Exchanges the frames of the topic `schema` with the other nodes: progress in the metadata log, leases and
// absent members.
//
// Threads   the cluster's, except for `state`.
#pragma once

#include "broker/interfaces/metadata_log.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "cluster/schema/absent_members.hpp"
#include "cluster/schema/metadata_leases.hpp"
#include "cluster/schema/schema.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>

namespace posthorn::cluster {

class lease_keeper {
public:
  using time = std::chrono::milliseconds;
  // The clients of a node that has lost its lease wait this long for it to catch up.
  static constexpr time wait_max{2000};

  struct parts {
    links& network;
    const schema_group& group;
    const schema& truth;
    logger log;
    time down_after;
  };
  explicit lease_keeper(parts with);

  // `on_tick` is called after each renewal.
  void start(std::function<void()> on_tick);
  // Call it when the metadata has changed, or the broker has applied it up to `followed`. The index is 0
  // until the metadata is current.
  void update(std::uint64_t followed);
  // The node is about to stop, and declarations need not wait for its lease.
  void release();

  void on_up(node_number node);
  // Returns the index up to which the sender has applied the metadata log.
  [[nodiscard]] result<std::uint64_t> on_frame(node_number from, const frame& sent);

  [[nodiscard]] lease_state state() const noexcept;
  // Returns true if no other node can hold a lease without having applied the metadata log up to this index.
  [[nodiscard]] bool is_everywhere(std::uint64_t index);
  [[nodiscard]] absent_members& absences() noexcept { return absences_; }

private:
  struct extras {
    bool asks = false;
    std::optional<time> grants{};  // the time of the request that is granted
  };

  void tick();
  void send(node_number to, extras what);
  void send_to_all(extras what);
  void publish_lease();

  parts with_;
  std::function<void()> on_tick_;
  metadata_leases leases_;
  absent_members absences_;
  std::uint64_t followed_ = 0;
  time ticked_at_{0};
  bool is_in_use_ = false;  // all members support leases, and this node is not a standby
  bool is_released_ = false, has_warned_ = false;

  std::atomic<time> held_until_{time::max()};
  // The first thread that finds the lease expired sets this, and clients wait from then on. A value before
  // `held_until_` belongs to an earlier lease.
  mutable std::atomic<time> missed_at_{time::min()};
};

}  // namespace posthorn::cluster
