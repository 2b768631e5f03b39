#include "broker/queues/writing/target_capacity.hpp"

#include "broker/interfaces/replication.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"

namespace posthorn {

namespace {

// An outbox counts as stalled after this many milliseconds, which outlasts a leader election.
constexpr std::int64_t outbox_stall_time = 3000;

struct mailbox_load {
  std::uint64_t count = 0, size = 0;
};

// `claim_all_room` uses the high bits while a new leader counts the store. That is no reason to reject.
mailbox_load coming_to(const queue_port& port) {
  return {port.coming % queue_port::all_room_count, port.coming_size % queue_port::all_room_size};
}

bool reaches_limit(const queue_port& queue, mailbox_load load) {
  const auto rules = queue.rules();
  return rules->on_overflow != mailbox_rules::overflow::drop_head &&
         ((rules->length_max && load.count >= *rules->length_max) ||
          (rules->size_max && load.size >= *rules->size_max));
}

mailbox_load load_of_outbox(const queue_port& outbox) {
  auto load = coming_to(outbox);
  load.count += outbox.outbox.count;
  load.size += outbox.outbox.size;
  return load;
}

capacity capacity_by_own_limits(const queue_port& outbox, std::int64_t now) {
  const auto load = load_of_outbox(outbox);
  if (load.count < outbox_count_max && load.size < outbox_size_max) return capacity::free;
  const std::int64_t since = outbox.outbox.stalled_since;
  return since != 0 && now - since >= outbox_stall_time ? capacity::outbox_stalled : capacity::outbox_busy;
}

}  // namespace

std::shared_ptr<queue_port> outbox_between_ports(const journal& from, queue_port& to) {
  if (to.is_forwarding_port()) return nullptr;
  if (from.group() != group_id{} || to.is_replicated()) return to.origin->node.groups->outbox_for(from, to);
  if (to.shared_outbox) return to.shared_outbox;
  return to.is_proxy() ? to.shared_from_this() : nullptr;
}

bool rejects_overflow(const queue_port& queue) {
  const auto rules = queue.rules();
  return rules->on_overflow != mailbox_rules::overflow::drop_head && (rules->length_max || rules->size_max);
}

std::shared_ptr<queue_port> port_within(const journal& from, queue_port& to) {
  if (to.is_forwarding_port() || !to.path.empty() || to.group != from.group()) return nullptr;
  if (to.stream && to.is_proxy()) return nullptr;
  auto working = to.is_proxy() ? to.led.load() : to.shared_from_this();
  return working && &working->origin->journal == &from ? working : nullptr;
}

bool is_full_with_coming(const queue_port& queue) {
  auto load = coming_to(queue);
  load.count += queue.ready;
  load.size += queue.ready_size;
  return reaches_limit(queue, load);
}

bool has_capacity_for(const queue_port& queue, std::uint64_t size) {
  if (!rejects_overflow(queue)) return true;
  if (queue.content == queue_port::content_state::unread) return false;  // Its length is not known yet.
  mailbox_load load{queue.coming, queue.coming_size};  // This includes `claim_all_room`, for the same reason.
  load.count += queue.ready + queue.delayed;
  load.size += queue.ready_size;
  const auto rules = queue.rules();
  if (rules->at_least_once) load.count += queue.dead_waiting;
  if (rules->length_max && load.count >= *rules->length_max) return false;
  return !rules->size_max || load.count == 0 || load.size + size <= *rules->size_max;
}

capacity capacity_of_outbox(const journal& from, queue_port& to, std::int64_t now) {
  if (to.subscriber) return capacity_of(from, to, now);
  const auto outbox = outbox_between_ports(from, to);
  return outbox ? capacity_by_own_limits(*outbox, now) : capacity::free;
}

capacity capacity_of(const journal& from, queue_port& to, std::int64_t now) {
  if (to.subscriber) {
    const auto actor = to.subscriber->find_port();
    return actor ? capacity_of(from, *actor, now) : capacity::outbox_stalled;
  }
  if (const auto queue = port_within(from, to))
    return is_full_with_coming(*queue) ? capacity::full : capacity::free;
  if (to.is_full()) return capacity::full;
  const auto outbox = outbox_between_ports(from, to);
  if (!outbox) return capacity::free;
  // The messages in the outbox alone may be enough to fill the queue.
  if (to.path.empty() && rejects_overflow(to) &&
      (outbox->outbox.is_receiver_full || reaches_limit(to, load_of_outbox(*outbox))))
    return capacity::full;
  return capacity_by_own_limits(*outbox, now);
}

}  // namespace posthorn
