#include "broker/kafka/partition_consumers.hpp"

#include "broker/queues/clients/claims.hpp"
#include "broker/queues/reservations/link_parcels.hpp"
#include "broker/queues/reservations/link_positions.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

partition_consumers::consumer& partition_consumers::enter(worker_actor::pointer self,
                                                          const consume& request) {
  peers_.enter(self, request);
  auto cursor =
      std::make_shared<record_cursor>(of_, reads_, request.reading ? request.reading->start : stream_start{});
  return all_.insert_or_assign(request.consumer.id, consumer{request, std::move(cursor)}).first->second;
}

bool partition_consumers::find_topic_id() {
  if (topic_) return true;
  const auto vhost = of_.port.origin->vhost.lock();
  const auto where = vhost ? vhost->snapshot() : nullptr;
  const auto* const own = where ? where->find_queue(of_.port.origin->name) : nullptr;
  if (own == nullptr || (*own)->id != of_.port.id) return false;
  if (const auto* const found = find_topic(*where, of_.topic)) topic_ = found->topic->id;
  return topic_.has_value();
}

void partition_consumers::add(worker_actor::pointer self, consume& request) {
  const auto& spec = request.consumer;
  if (auto no = check_stream_reader({}, spec.prefetch, spec.acknowledges && !spec.is_answered_by_proxy,
                                    of_.port.described))
    return self->send(std::exchange(request.from, {}), reply{request.token, std::move(*no)});
  if (request.link && !find_topic_id()) {
    refusal no{refusal::kind::precondition_failed, of_.port.described + " is not ready yet: try again"};
    return self->send(std::exchange(request.from, {}), reply{request.token, std::move(no)});
  }
  if (request.link) resume_in_partition(of_.port, *topic_, of_.log, request);
  enter(self, request).awaits_reply = true;
  request.from = nullptr;
}

// A rebuilt partition and the next leader get the start as an offset, since "next" would mean another record there.
void partition_consumers::confirm(consumer& one) {
  if (!std::exchange(one.awaits_reply, false)) return;
  const auto first = static_cast<std::uint64_t>(one.cursor->position());
  if (auto* const known = peers_.find(one.request.consumer.id);
      known != nullptr && !one.cursor->is_searching()) {
    auto reading = one.request.reading ? *one.request.reading : stream_reading{};
    reading.start = {stream_start::from::offset, first};
    known->request->reading = std::make_shared<const stream_reading>(std::move(reading));
  }
  caf::anon_send(one.request.from, reply{one.request.token, done{}, first});
}

void partition_consumers::reply_to_all() {
  for (auto& [id, one] : all_) confirm(one);
}

void partition_consumers::take_over(worker_actor::pointer self, const claims& of_earlier_leader) {
  for (const auto& holder : of_earlier_leader.holders) {
    if (!holder.consumes) continue;
    remove(holder.as.consumer.id);
    auto& one = enter(self, holder.as);
    for (const auto& range : holder.held) {
      for (auto at = range.first; at <= range.last && one.held.size() < holder.as.consumer.prefetch;
           ++at.value)
        one.held.insert(at);
      one.cursor->skip_to(static_cast<std::int64_t>(offset_of(range.last) + 1));
    }
  }
}

void partition_consumers::answer(const answer_held& message) {
  for (const auto& given : message.answers) {
    const auto found = all_.find(given.holder);
    if (found == all_.end()) continue;
    auto& held = found->second.held;
    const auto before = held.size();
    for (const auto& range : given.which) {
      if (range.first <= range.last) held.erase(held.lower_bound(range.first), held.upper_bound(range.last));
    }
    if (given.how == outcome::acknowledged)
      of_.port.figures().add(queue_event::acknowledged, before - held.size());
  }
  for (const auto& grant : message.grants) {
    if (const auto found = all_.find(grant.to); found != all_.end())
      found->second.request.consumer.credit += grant.bytes;
  }
  for (const auto& grant : message.message_grants) {
    peers_.on_grant(grant);
    if (const auto found = all_.find(grant.to); found != all_.end())
      found->second.request.consumer.sent_max = grant.sent_max;
  }
}

void partition_consumers::send_reports(worker_actor::pointer self) {
  if (!peers_.owes_reports()) return;
  const auto finish_drain = [this](consumer_id id) {
    auto& one = all_.at(id);
    auto& spec = one.request.consumer;
    if (spec.messages_left() != 0 && one.held.size() < spec.prefetch && !one.cursor->is_at_end())
      return false;
    spec.sent_max = 0;
    return true;
  };
  peers_.send_reports(self,
                      {finish_drain, [this](consumer_id id) { return all_.at(id).cursor->figures(id).lag; }});
}

void partition_consumers::remove(consumer_id id) {
  if (const auto gone = all_.extract(id)) confirm(gone.mapped());
  peers_.forget(id);
}

void partition_consumers::cancel(consumer_id id) {
  const auto connection = all_.at(id).request.from;
  remove(id);
  caf::anon_send(connection, consumer_cancelled{id});
}

void partition_consumers::cancel_all() {
  while (!all_.empty()) cancel(all_.begin()->first);
}

void partition_consumers::dispatch(effects& out) {
  for (auto at = all_.begin(); at != all_.end();) {
    auto& one = (at++)->second;
    if (one.cursor->take_failure()) {
      cancel(one.request.consumer.id);
      continue;
    }
    one.cursor->fill();
    if (one.cursor->is_searching()) continue;
    confirm(one);
    deliver_to(one, out);
    one.cursor->fill();
  }
}

void partition_consumers::deliver_to(consumer& one, effects& out) {
  auto& spec = one.request.consumer;
  if (one.request.link && !find_topic_id()) return;
  const auto parcel = one.request.link ? partition_parcel_id(of_.port, *topic_, of_.log) : 0;
  while (!one.cursor->ready().empty() && spec.has_credit() && one.held.size() < spec.prefetch) {
    auto next = one.cursor->ready().front();
    one.cursor->skip_to(next.offset + 1);
    const auto properties = next.message->properties();
    if (one.request.reading && !one.request.reading->filter.takes(properties)) continue;
    if (spec.selector && !spec.selector->matches(*next.message)) continue;
    delivery made{spec.id, {static_cast<std::uint64_t>(next.offset) + 1}, std::move(next.message)};
    if (one.request.link) wrap_for_link(parcel, made);
    spec.spend_credit(*made.message);
    one.held.insert(one.held.end(), made.at);
    out.deliveries.push_back(std::move(made));
  }
}

std::uint64_t partition_consumers::held_count() const noexcept {
  std::uint64_t out = 0;
  for (const auto& [id, one] : all_) out += one.held.size();
  return out;
}

void partition_consumers::list(std::vector<stream_figures::reader>& to) const {
  for (const auto& [id, one] : all_) to.push_back(one.cursor->figures(id));
}

}  // namespace posthorn::kafka
