#include "broker/queues/clients/queue_peers.hpp"

#include "base/fault_injection.hpp"
#include "broker/queues/salvaged_state.hpp"

#include <boost/container/small_vector.hpp>

#include <algorithm>
#include <map>
#include <utility>

namespace posthorn {

namespace {

// A publisher's id holds that of its connection.
connection_id connection_of(publisher_id by) noexcept { return {by.value >> 16}; }

// A few connections stay known without being watched, since they are likely to publish again.
constexpr std::size_t unwatched_kept_max = 4;

std::uint64_t count_of_settled(const std::vector<settlement>& all) noexcept {
  std::uint64_t count = 0;
  for (const auto& s : all) count += s.last - s.first + 1;
  return count;
}

settled explained(std::vector<settlement> all, const std::string* full_queue) {
  settled out{std::move(all)};
  for (auto& one : out.settlements) {
    if (!one.rejected || full_queue == nullptr) continue;
    one.is_full = true;
    out.rejected_by = *full_queue;
  }
  return out;
}

}  // namespace

void queue_peers::watch_all(worker_actor::pointer self) {
  for (auto& [id, p] : peers_) self->monitor(p.handle);
}

queue_peers::peer& queue_peers::at(worker_actor::pointer self, connection_id id,
                                   const connection_actor& handle, bool watched) {
  const auto [found, added] = peers_.try_emplace(id);
  if (added) {
    found->second.id = id;
    found->second.handle = handle;
    if (watched) {
      self->monitor(handle);
      watched_.emplace(handle.id(), &found->second);
    }
  }
  return found->second;
}

queue_peers::consumer& queue_peers::consumer_of(peer& p, consumer_id id) {
  const auto [found, added] = consumers_.try_emplace(id, consumer{&p, false});
  if (added) p.consumers.push_back(id);
  return found->second;
}

queue_peers::peer& queue_peers::take_publishes(worker_actor::pointer self, publish_batch& batch,
                                               bool watched) {
  auto& publisher = at(self, batch.by, batch.from, watched);
  publisher.open.add(batch.messages);
  batch.from = nullptr;
  return publisher;
}

queue_peers::consumer& queue_peers::enter(worker_actor::pointer self, const consume& request) {
  auto& entered = consumer_of(at(self, request.by, request.from), request.consumer.id);
  entered.request = std::make_unique<consume>(request);
  entered.request->consumer.group = 0;
  entered.rank = ++last_rank_;
  entered.consuming = true;
  entered.sent_count = request.consumer.sent_count;
  if (request.consumer.uses_message_credit()) reported_active_.reset();
  if (request.report.number != 0) awaiting_report_.push_back(request.consumer.id);
  return entered;
}

void queue_peers::on_grant(const message_grant& grant) {
  const auto* to = find(grant.to);
  if (to == nullptr || !to->request) return;
  std::erase(awaiting_report_, grant.to);
  if (grant.report.number != 0) awaiting_report_.push_back(grant.to);
  to->request->on_grant(grant);
}

void queue_peers::send_reports(worker_actor::pointer self, const credit_source& source) {
  std::erase_if(awaiting_report_, [&](consumer_id id) {
    const auto* to = find(id);
    if (to == nullptr || !to->request || to->request->report.number == 0) return true;
    if (to->request->report.drains && !source.finish_drain(id)) return false;
    const credit_report report{id, to->request->report.number, source.available(id)};
    self->send(to->of->handle, deliver{{}, nullptr, {report}});
    to->request->on_reported();
    return true;
  });
}

void queue_peers::report_active(worker_actor::pointer self, consumer_id active) {
  if (std::exchange(reported_active_, active) == active) return;
  for (auto& [id, one] : consumers_) {
    if (!one.consuming || !one.request) continue;
    const auto& spec = one.request->consumer;
    const credit_report report{.to = id, .is_active = id == active};
    if (spec.uses_message_credit() && !spec.browses() &&
        std::exchange(one.is_active, report.is_active) != report.is_active)
      self->send(one.of->handle, deliver{{}, nullptr, {report}});
  }
}

void queue_peers::salvage(salvaged_state& into) {
  for (auto& [id, p] : peers_) {
    if (!p.deliveries.empty()) caf::anon_send(p.handle, deliver{std::exchange(p.deliveries, {})});
    p.open.settle(p.settlements);
    into.rejected_count += p.open.count();
    auto answers = std::exchange(p.settlements, {});
    for (const auto& run : p.open.reject_all()) answers.push_back(run);
    if (!answers.empty()) caf::anon_send(p.handle, settled{std::move(answers)});
  }
  std::map<std::uint64_t, const consumer*> in_order;
  for (const auto& [id, c] : consumers_) {
    if (c.consuming && c.request) in_order.emplace(c.rank, &c);
  }
  for (const auto& [rank, c] : in_order) {
    auto& as = into.consumers.emplace_back(claims::holder{*c->request}).as;
    as.consumer.sent_count = c->sent_count;
    if (!as.reading || c->last_sent == sequence{}) continue;
    const stream_start next{stream_start::from::offset,
                            c->last_sent.value};  // an offset is a sequence less one
    as.reading = std::make_shared<const stream_reading>(stream_reading{next, as.reading->filter});
  }
}

queue_peers::consumer* queue_peers::find(consumer_id id) {
  const auto found = consumers_.find(id);
  return found == consumers_.end() ? nullptr : &found->second;
}

void queue_peers::forget(consumer_id id) {
  const auto found = consumers_.find(id);
  if (found == consumers_.end()) return;
  auto& siblings = found->second.of->consumers;
  // The newest are the most likely to go.
  const auto own = std::find(siblings.rbegin(), siblings.rend(), id);
  *own = siblings.back();
  siblings.pop_back();
  consumers_.erase(found);
}

std::optional<std::vector<consumer_id>> queue_peers::remove(const caf::down_msg& down) {
  const auto found = watched_.find(down.source.id());
  if (found == watched_.end()) return std::nullopt;
  peer& gone = *found->second;
  auto theirs = std::move(gone.consumers);
  for (const auto id : theirs) consumers_.erase(id);
  watched_.erase(found);
  peers_.erase(connection_id{gone.id});
  return theirs;
}

void queue_peers::tell_cancelled(worker_actor::pointer self) const {
  for (const auto& [id, c] : consumers_) {
    if (c.consuming) self->send(c.of->handle, consumer_cancelled{id});
  }
}

void queue_peers::send_to_successor(worker_actor::pointer self, consumer_id id) {
  self->send(consumers_.at(id).of->handle,
             consumer_cancelled{.consumer = id, .is_lost = true, .may_return = true});
  forget(id);
}

std::vector<consumer_id> queue_peers::consumer_ids() const {
  std::vector<consumer_id> out;
  for (const auto& [id, one] : consumers_) out.push_back(id);
  std::sort(out.begin(), out.end());
  return out;
}

void queue_peers::clear() {
  consumers_.clear();
  watched_.clear();
  peers_.clear();
}

void queue_peers::send(worker_actor::pointer self, effects& out, queue_stats* figures) {
  if (out.deliveries.empty() && out.settlements.empty()) return;
  boost::container::small_vector<peer*, 8> touched;
  const auto touch = [&](peer& p) {
    if (p.deliveries.empty() && p.settlements.empty()) touched.push_back(&p);
  };
  consumer_id last_consumer{};
  consumer* receiver = nullptr;
  peer* to = nullptr;
  std::uint64_t counts[2]{}, redelivered = 0;  // by whether the consumer acknowledges
  std::uint64_t* count = counts;
  for (auto& d : out.deliveries) {
    if (to == nullptr || d.to != last_consumer) {
      last_consumer = d.to;
      const auto found = consumers_.find(d.to);
      to = found == consumers_.end() ? nullptr : found->second.of;
      if (to == nullptr)
        continue;  // its connection went in this very step; `release` has put the message back
      receiver = &found->second;
      count = &counts[found->second.acknowledges ? 1 : 0];
    }
    ++*count;
    redelivered += d.redelivered ? 1 : 0;
    touch(*to);
    ++receiver->sent_count;
    receiver->last_sent = to->deliveries.emplace_back(std::move(d)).at;
  }
  for (const auto& s : out.settlements) {
    const auto found = peers_.find(connection_of(s.by));
    if (found == peers_.end()) continue;  // nobody waits for it any more
    touch(found->second);
    found->second.settlements.push_back(s);
  }
  for (auto* p : touched) {
    if (!p->deliveries.empty()) self->send(p->handle, deliver{std::exchange(p->deliveries, {})});
    fault_site("mailbox.sending");
    p->open.settle(p->settlements);
    const bool is_done = p->unsettled != 0 && (p->unsettled -= count_of_settled(p->settlements)) == 0;
    if (!p->settlements.empty()) self->send(p->handle, explained(std::exchange(p->settlements, {}), queue_));
    if (is_done && peers_.size() > unwatched_kept_max) peers_.erase(connection_id{p->id});
  }
  if (figures != nullptr && !out.deliveries.empty()) {
    figures->add(queue_event::delivered, counts[1]);
    figures->add(queue_event::delivered_no_ack, counts[0]);
    figures->add(queue_event::redelivered, redelivered);
  }
  out.deliveries.clear();
  out.settlements.clear();
}

}  // namespace posthorn
