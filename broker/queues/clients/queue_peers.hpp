// The connections that publish to a mailbox or consume from it, which consumers belong to which of them, and the deliveries
// and settlements that are about to be sent to them. Every actor that stands behind a mailbox's port has one.
//
// Owned     by the actor's memory, and used in its handlers only.
#pragma once

#include "broker/messages.hpp"
#include "broker/queues/clients/open_publishes.hpp"
#include "broker/queues/queue_stats.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn {

struct salvaged_state;

class queue_peers {
public:
  struct peer {
    connection_id id{};
    connection_actor handle;
    std::vector<consumer_id> consumers;
    std::vector<delivery> deliveries;
    std::vector<settlement> settlements;
    // A connection that is not watched counts its publishes here, and may be forgotten when all of them are settled.
    std::uint64_t unsettled = 0;
    open_publishes open;
  };
  struct consumer {
    peer* of = nullptr;
    bool consuming = false;
    bool acknowledges = true;
    // With these, the consumer enters a mailbox that is rebuilt. A holder that has only fetched has no request.
    std::unique_ptr<consume> request{};
    std::uint64_t rank = 0;  // consumers that came later have higher ones
    sequence last_sent{};
    std::uint64_t sent_count = 0;
    std::optional<bool> is_active{};  // As it was last reported.
  };

  // A new actor watches the connections that its predecessor watched.
  void watch_all(worker_actor::pointer self);
  // The connection, new or known. `watched`: the actor will hear of its end.
  peer& at(worker_actor::pointer self, connection_id id, const connection_actor& handle, bool watched = true);
  // Records the publishes as open and clears `batch.from`: see salvaged_state.hpp. Returns their connection.
  peer& take_publishes(worker_actor::pointer self, publish_batch& batch, bool watched = true);
  consumer& consumer_of(peer& p, consumer_id id);
  // Records a consumer that the mailbox has accepted.
  consumer& enter(worker_actor::pointer self, const consume& request);
  // Null: there is none.
  [[nodiscard]] consumer* find(consumer_id id);
  // Its client does not acknowledge, so an answer for it comes from its node's proxy.
  [[nodiscard]] bool is_answered_by_proxy(consumer_id id) {
    const auto* found = find(id);
    return found != nullptr && !found->acknowledges;
  }
  void forget(consumer_id id);
  // A watched connection is gone: forgets it and gives its consumers. Nothing: it was not watched here.
  [[nodiscard]] std::optional<std::vector<consumer_id>> remove(const caf::down_msg& down);
  void clear();
  // The mailbox is removed: each that consumes hears of it.
  void tell_cancelled(worker_actor::pointer self) const;
  // The mailbox has a new port: the consumer loses what it holds, is forgotten here, and comes back there.
  void send_to_successor(worker_actor::pointer self, consumer_id id);
  // They come by id.
  [[nodiscard]] std::vector<consumer_id> consumer_ids() const;

  // Sends all deliveries and settlements, in order, those for one connection together; then `out` has none. Those for a
  // consumer or a publisher that is gone are dropped: the mailbox has heard of that, or will. Deliveries count in `figures`.
  void send(worker_actor::pointer self, effects& out, queue_stats* figures = nullptr);

  // The rejections that `send` passes on mean that the queue of this name is full. The name outlives this object.
  void explain_rejections(const std::string& queue) noexcept { queue_ = &queue; }

  // Records a grant, which the caller also passes to its mailbox.
  void on_grant(const message_grant& grant);
  [[nodiscard]] bool owes_reports() const noexcept { return !awaiting_report_.empty(); }
  struct credit_source {
    // Cancels the consumer's message credit. Returns false instead if more deliveries will follow soon.
    std::function<bool(consumer_id)> finish_drain;
    std::function<std::uint64_t(consumer_id)> available;
  };
  // Sends the credit reports that are due. Call it when all deliveries so far are sent.
  void send_reports(worker_actor::pointer self, const credit_source& source);
  // Notifies the consumers with message credit that are new, or whose role has changed.
  void report_active(worker_actor::pointer self, consumer_id active);

  // A handler has failed. Sends what was ready to go, rejects all other open publishes, and saves the consumers. The readers
  // of a stream go on after the last message that they were sent.
  void salvage(salvaged_state& into);

  [[nodiscard]] const std::unordered_map<consumer_id, consumer>& consumers() const noexcept {
    return consumers_;
  }

private:
  std::unordered_map<connection_id, peer> peers_;
  // The key is the actor's, so that a thousand connections that end at once are a thousand look-ups, and not a million.
  std::unordered_map<caf::actor_id, peer*> watched_;
  std::unordered_map<consumer_id, consumer> consumers_;
  std::uint64_t last_rank_ = 0;
  const std::string* queue_ = nullptr;
  std::vector<consumer_id> awaiting_report_;
  std::optional<consumer_id> reported_active_;  // nullopt if a consumer with message credit has entered since
};

}  // namespace posthorn
