// Carries the parcels of this node's outboxes to other nodes, and takes in theirs (ADR 16).
//
// A parcel is taken only if it names the receiver's last receipt. Its messages and the next receipt are one transaction. The
// answer is always the last receipt, so a parcel or an answer that is lost or repeated changes nothing.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/queues/traffic_way.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

namespace posthorn::cluster {

class courier {
public:
  struct errand {
    std::weak_ptr<queue_port> outbox;
    std::optional<receipt> answer;  // nothing: the node is down. It is not changed once it `is_answered`
    std::atomic<bool> is_answered{false};
  };

  explicit courier(traffic_way& way) : way_{way} {}

  // Any thread. The outbox gets an empty `arrived` when the errand is answered.
  [[nodiscard]] std::shared_ptr<const errand> carry(node_number to, parcel what, queue_port& outbox);

  void on(node_number from, const parcel& come);
  void on(node_number from, const receipt& last);
  void on_down(node_number node);

  // The outboxes count their messages here. Any thread.
  std::atomic<std::uint64_t> waiting{0};

private:
  using route = std::pair<node_number, mailbox_id>;

  [[nodiscard]] std::size_t take_for_queue(const parcel& come, outgoing& into) const;
  [[nodiscard]] std::size_t take_for_actors(const parcel& come, outgoing& into) const;

  traffic_way& way_;
  std::map<route, std::shared_ptr<errand>> under_way_;
  std::set<route> writing_;  // a parcel of these is being written, and the answer follows
};

}  // namespace posthorn::cluster
