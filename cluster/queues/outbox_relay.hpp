// Carries the parcels of this node's outboxes to the journals of their receivers, and takes in those that come (ADR 16).
//
// A parcel is taken only if it names the receiver's last receipt. Its messages and the next receipt are one transaction. The
// answer is always the last receipt, so a parcel or an answer that is lost or repeated changes nothing.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/queues/address_registry.hpp"
#include "cluster/queues/stalled_outboxes.hpp"
#include "cluster/queues/traffic_transport.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <utility>

namespace posthorn::cluster {

class outbox_relay {
public:
  struct errand {
    std::weak_ptr<queue_port> outbox;
    std::optional<receipt> answer;  // nothing: nobody has answered. It is not changed once it `is_answered`
    std::atomic<bool> is_answered{false};
  };

  struct destination {
    group_id group{};                   // 0: the receiver is not replicated
    std::optional<node_number> node{};  // nothing: none is known just now
  };
  // No receipt has this number. A parcel that names it asks for the last one; an answer that does says "not here, or not now".
  static constexpr std::uint64_t no_receipt = UINT64_MAX;

  outbox_relay(traffic_transport& way, const address_registry& addresses)
      : way_{way}, addresses_{addresses} {}

  // Any thread may call these two.
  [[nodiscard]] const address_registry& addresses() const noexcept { return addresses_; }
  [[nodiscard]] destination destination_of(const parcel& what) const;
  // Any thread. The outbox gets an empty `arrived` when the errand is answered.
  [[nodiscard]] std::shared_ptr<const errand> carry(const destination& where, parcel what,
                                                    queue_port& outbox);

  void on(node_number from, const parcel& come);
  void on(node_number from, const receipt& last);
  void on_down(node_number node);

  // The outboxes count their messages here. Any thread.
  std::atomic<std::uint64_t> waiting{0};
  // An outbox shares this, because its port may outlive the courier. Any thread.
  const std::shared_ptr<stalled_outboxes> stalled = std::make_shared<stalled_outboxes>();
  // While a backup sets this, no parcel is sent or taken, and no receipt reaches its outbox. Any thread.
  std::atomic<bool> is_held{false};

private:
  using route = std::pair<node_number, mailbox_id>;

  void watch(const route& way, group_id group, const std::weak_ptr<errand>& sent, unsigned looks);
  [[nodiscard]] receipt last_receipt(const route& key, const journal& in) const;
  // Returns nullopt if the queue is not ready, and 0 if it is full.
  [[nodiscard]] std::optional<std::size_t> take_for_queue(const parcel& come, const journal& in,
                                                          outgoing& into) const;
  [[nodiscard]] std::size_t take_for_actors(const parcel& come, const journal& in, outgoing& into) const;

  traffic_transport& way_;
  const address_registry& addresses_;
  std::map<route, std::shared_ptr<errand>> under_way_;
  // The next receipt of these is being written, by this lead or by the node's own journal.
  std::map<route, std::shared_ptr<journal>> writing_;
};

}  // namespace posthorn::cluster
