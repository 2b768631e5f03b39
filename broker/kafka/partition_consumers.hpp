// The consumers that read a partition as a stream, one delivery for each record.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/record_cursor.hpp"
#include "broker/queues/clients/queue_peers.hpp"

#include <map>
#include <set>

namespace posthorn::kafka {

class partition_consumers {
public:
  partition_consumers(partition_context& of, log_reads& reads, queue_peers& peers) noexcept
      : of_{of}, reads_{reads}, peers_{peers} {}

  // Refuses the consumer, or adds it. `dispatch` replies when its first offset is known.
  void add(worker_actor::pointer self, consume& request);
  void take_over(worker_actor::pointer self, const claims& of_earlier_leader);
  void answer(const answer_held& message);
  void remove(consumer_id id);
  // Tells every consumer that it is cancelled, and removes it.
  void cancel_all();
  // Sends the replies that wait for a search, because the partition is rebuilt.
  void reply_to_all();

  void dispatch(effects& out);
  // Call this after the deliveries were sent.
  void send_reports(worker_actor::pointer self);

  [[nodiscard]] std::size_t count() const noexcept { return all_.size(); }
  [[nodiscard]] std::uint64_t held_count() const noexcept;
  void list(std::vector<stream_figures::reader>& to) const;

private:
  struct consumer {
    consume request;
    std::shared_ptr<record_cursor> cursor;
    std::set<sequence> held{};
    bool awaits_reply = false;
  };

  consumer& enter(worker_actor::pointer self, const consume& request);
  // Sets `topic_`. Returns false while the topology of this node lacks the topic.
  [[nodiscard]] bool find_topic_id();
  void confirm(consumer& one);
  void cancel(consumer_id id);
  void deliver_to(consumer& one, effects& out);

  partition_context& of_;
  log_reads& reads_;
  queue_peers& peers_;
  std::map<consumer_id, consumer> all_;
  std::optional<topic_id> topic_;
};

}  // namespace posthorn::kafka
