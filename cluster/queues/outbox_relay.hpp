// Sends the message batches (*parcels*) of this node's outboxes to the journals of their receivers, and
// accepts incoming parcels (ADR 16).
//
// A parcel is accepted only if it names the receiver's last receipt. Its messages and the next receipt are
// written in one transaction. The response is always the last receipt, so a lost or duplicated parcel or
// response changes nothing.
//
// The parcels and receipts that are ready for one node at the same time share a frame. Each is handled by itself.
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
#include <vector>

namespace posthorn::cluster {

class outbox_relay {
public:
  struct errand {
    std::weak_ptr<queue_port> outbox;
    std::optional<receipt> answer;  // nullopt if no node responded; constant once `is_answered` is set
    std::atomic<bool> is_answered{false};
  };

  struct destination {
    group_id group{};                   // 0 if the receiver is not replicated
    std::optional<node_number> node{};  // nullopt if the node is currently unknown
  };
  // No receipt has this number. In a parcel, it asks for the last receipt. In a response, it means "not here,
  // or not now".
  static constexpr std::uint64_t no_receipt = UINT64_MAX;

  outbox_relay(traffic_transport& way, const address_registry& addresses)
      : way_{way}, addresses_{addresses} {}

  // Any thread may call these two.
  [[nodiscard]] const address_registry& addresses() const noexcept { return addresses_; }
  [[nodiscard]] destination destination_of(const parcel& what) const;
  // Thread-safe. The outbox gets an empty `arrived` when the returned `errand` has its response.
  [[nodiscard]] std::shared_ptr<const errand> carry(const destination& where, parcel what,
                                                    queue_port& outbox);

  void on(node_number from, const parcel& come);
  void on(node_number from, const receipt& last);
  void on_down(node_number node);

  // The outboxes count their messages here. Any thread.
  std::atomic<std::uint64_t> waiting{0};
  // Shared with each outbox, because its port may outlive the relay. Any thread.
  const std::shared_ptr<stalled_outboxes> stalled = std::make_shared<stalled_outboxes>();
  const std::shared_ptr<std::atomic<std::size_t>> cached_size = std::make_shared<std::atomic<std::size_t>>(0);
  // While a backup sets this, no parcel is sent or accepted, and no receipt reaches its outbox. Any thread.
  std::atomic<bool> is_held{false};

private:
  using route = std::pair<node_number, mailbox_id>;

  struct sent_parcel {
    std::shared_ptr<errand> waiter;
    group_id group{};
    unsigned check_count = 0;
  };
  struct next_frame {
    std::vector<traffic_item> items;
    std::size_t size = 0;
  };
  // Only this relay writes receipts during a leadership, so it need not read their numbers back.
  struct written_receipts {
    std::weak_ptr<journal> leader;
    std::map<route, std::uint64_t> numbers;
  };

  void add_to_frame(node_number to, traffic_item item, std::size_t size);
  void send_frame(node_number to);
  void respond(const route& to, receipt last);
  void watch_leaders();
  [[nodiscard]] bool is_writing(const route& key) const;
  [[nodiscard]] bool is_last_written(const std::shared_ptr<journal>& leader, const route& key,
                                     std::uint64_t number);
  [[nodiscard]] std::map<route, std::uint64_t>& receipt_numbers(const std::shared_ptr<journal>& leader);
  void write(const route& sender, const std::shared_ptr<journal>& leader, std::shared_ptr<outgoing> taken,
             receipt next);
  // Returns true if another thread encrypts the parcel's messages. The parcel then arrives again.
  [[nodiscard]] bool encrypt_elsewhere(node_number from, const route& key, const parcel& come);
  [[nodiscard]] receipt last_receipt(const route& key, const journal& in) const;
  // Returns nullopt if the queue is not ready, and 0 if it is full.
  [[nodiscard]] std::optional<std::size_t> take_for_queue(const parcel& come, const journal& in,
                                                          outgoing& into) const;
  [[nodiscard]] std::size_t take_for_actors(const parcel& come, const journal& in, outgoing& into) const;

  traffic_transport& way_;
  const address_registry& addresses_;
  std::map<route, sent_parcel> under_way_;
  bool is_watching_ = false;  // The timer of `watch_leaders` is set.
  std::map<node_number, next_frame> frames_;
  std::map<group_id, written_receipts> written_;
  // The routes whose next receipt is being written, each with the journal that writes it: a leader's or the
  // node's own.
  std::map<route, std::shared_ptr<journal>> writing_;
  std::map<route, receipt>
      client_receipts_;  // has one for each journal that has replied to a client of this node
};

}  // namespace posthorn::cluster
