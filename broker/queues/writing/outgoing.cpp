#include "broker/queues/writing/outgoing.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/stream.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/routing/delayed.hpp"
#include "mailbox/routing/topology.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn {
namespace {

bool add_subscribed(outgoing& write, const journal& from, const subscribed_actor& to,
                    const envelope& published, std::int64_t now) {
  const auto message = to.convert(published);
  // An actor that falls asleep just now wakes with another port.
  for (std::shared_ptr<queue_port> tried; const auto port = to.find_port();) {
    if (port == tried) break;
    if (write.add(from, *port, message, now)) return true;
    tried = port;  // g++ 12 would destroy `port` before the loop's increment.
  }
  return false;
}

// The mailbox reports a traced message to the tracer. Converting a large reply here would delay all commits.
bool skips_mailbox(const outgoing::parcel& p) {
  constexpr std::size_t size_max = 4096;
  return p.to->reply_sink && p.messages.stored.empty() &&
         std::ranges::all_of(p.messages.unstored, [](const arrival& one) {
           return one.message->trace_mark() == 0 && one.message->body().size() <= size_max;
         });
}

std::shared_ptr<void> fence_stream(queue_port& stream) {
  // The port may have started before the node had read its metadata.
  if (stream.last_given() == sequence{} &&
      stream.rules()->stream.value_or(stream_rules{}).role == stream_role::plain)
    skip_lost_offsets(stream);
  const sequence at{stream.last_given().value + 1};
  stream.stream->fences.add(at);
  return {&stream, [weak = stream.weak_from_this(), at](void*) {
            if (const auto alive = weak.lock()) alive->stream->fences.remove(at);
          }};
}

void join_claim(std::shared_ptr<void>& to, std::shared_ptr<void> more) {
  if (!more) return;
  if (to) more = std::make_shared<std::pair<std::shared_ptr<void>, std::shared_ptr<void>>>(to, more);
  to = std::move(more);
}

}  // namespace

struct outgoing::capacity_claim {
  explicit capacity_claim(std::weak_ptr<queue_port> of) : port{std::move(of)} {}
  capacity_claim(const capacity_claim&) = delete;
  capacity_claim& operator=(const capacity_claim&) = delete;
  ~capacity_claim() {
    const auto alive = port.lock();
    if (!alive) return;
    alive->coming -= count;
    alive->coming_size -= size;
  }

  std::weak_ptr<queue_port> port;  // The claim may be in this port's inbox, so it must not keep it alive.
  std::uint64_t count = 0, size = 0;
};

bool outgoing::add(const journal& from, queue_port& to, const envelope_ptr& message, std::int64_t now) {
  return add(from, to, message, now, nullptr);
}

bool outgoing::add(const journal& from, queue_port& to, const envelope_ptr& message, std::int64_t now,
                   const envelope_ptr& encrypted) {
  if (to.is_forwarding_port()) [[unlikely]] {
    if (to.subscriber) return add_subscribed(*this, from, *to.subscriber, *message, now);
  } else if (from.group() != group_id{} || to.is_replicated()) [[unlikely]] {
    const auto way = to.origin->node.groups->way_to(from, to, message);
    return way.port &&
           add_here(*way.port, to, way.message, now, way.message == message ? encrypted : nullptr);
  }
  if (to.shared_outbox) [[unlikely]]
    return add_here(*to.shared_outbox, to, with_address(to.origin->name, *message), now);
  if (add_here(to, to, message, now, encrypted)) [[likely]]
    return true;
  if (to.is_replaced) return add_through_outbox(from, to, message, now);
  const auto successor = to.successor.load().lock();  // it has none in its turn
  return successor && add(from, *successor, message, now);
}

bool outgoing::add_in_order(const journal& from, queue_port& to, std::span<const envelope_ptr> messages,
                            std::span<const envelope_ptr> encrypted, std::int64_t now,
                            std::shared_ptr<void> claim) {
  if (to.stream && !to.is_proxy()) join_claim(claim, fence_stream(to));
  // A mailbox takes the stored messages of a parcel before the others.
  stores_transient = std::ranges::any_of(messages, [](const envelope_ptr& one) { return one->persistent(); });
  std::size_t count = 0;
  for (; count < messages.size(); ++count) {
    if (!add(from, to, messages[count], now, encrypted.empty() ? envelope_ptr{} : encrypted[count])) break;
    parcels.back().messages.is_admitted = true;
  }
  stores_transient = false;
  if (count != 0) join_claim(parcels.back().messages.claim, std::move(claim));
  return count == messages.size();
}

bool outgoing::add_through_outbox(const journal& from, const queue_port& to, const envelope_ptr& message,
                                  std::int64_t now) {
  const auto way = to.origin->node.groups->way_through_outbox(from, to, message);
  return way.port && add_here(*way.port, to, way.message, now);
}

void outgoing::claim_capacity(const envelope& message) {
  expects(!parcels.empty(), "a message was just added");
  auto& last = parcels.back();
  if (last.claimed == nullptr) {
    auto made = std::make_shared<capacity_claim>(last.to);
    last.claimed = made.get();
    join_claim(last.messages.claim, std::move(made));
  }
  const auto size = message.body().size();
  ++last.claimed->count;
  last.claimed->size += size;
  ++last.to->coming;
  last.to->coming_size += size;
}

void outgoing::pass(queue_port& to, const envelope_ptr& message) {
  parcel_for(to).messages.unstored.push_back({message, {}, 0});
}

outgoing::parcel& outgoing::parcel_for(queue_port& to) {
  if (!parcels.empty() && parcels.back().to.get() == &to) return parcels.back();
  return parcels.emplace_back(parcel{to.shared_from_this(), {}});
}

bool outgoing::add_here(queue_port& to, const queue_port& receiver, const envelope_ptr& message,
                        std::int64_t now, envelope_ptr encrypted) {
  // A stream stores every message, with the time at which it came; an exchange stores each that waits in it, with the time at
  // which it is due. An outbox stores all, so that they have one order and take no memory while they wait.
  const bool survives = to.is_proxy() || to.is_replicated() ||
                        (to.durable && (message->persistent() || to.stream || to.delays));
  const bool to_be_stored = survives || (stores_transient && to.durable);
  std::optional<sequence> at;
  if (to_be_stored) {
    at = to.reserve();
    if (!at) return false;
  }
  auto& last = parcel_for(to);
  if (!to_be_stored) {
    last.messages.unstored.push_back({message, {}, 0});
    return true;
  }
  const auto expires_at = to.stream   ? now
                          : to.delays ? due_time_of(*message, now)
                                      : expiry_of(to.rules().get(), *message, now);
  if (auto key = encrypted ? nullptr : data_key_of(receiver))
    encrypted = encrypt_transfer(receiver.origin->node, std::move(key), to.id, message);
  writes.transfers.push_back({to.id, *at, encrypted ? encrypted : message, expires_at, !survives});
  last.messages.stored.push_back({*at, message, expires_at});
  return true;
}

void outgoing::append(outgoing&& later) {
  const auto move_all = [](auto& to, auto& from) {
    if (from.empty()) return;
    if (to.empty()) return to.swap(from);
    to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
    from.clear();
  };
  move_all(writes.transfers, later.writes.transfers);
  move_all(writes.states, later.writes.states);
  move_all(writes.timers, later.writes.timers);
  move_all(writes.events, later.writes.events);
  move_all(writes.prune_events, later.writes.prune_events);
  move_all(writes.uses, later.writes.uses);
  move_all(writes.seen, later.writes.seen);
  move_all(writes.binned, later.writes.binned);
  move_all(writes.unbinned, later.writes.unbinned);
  move_all(writes.receipts, later.writes.receipts);
  move_all(writes.records, later.writes.records);
  move_all(writes.entries, later.writes.entries);
  move_all(writes.logs, later.writes.logs);
  move_all(erasures, later.erasures);
  move_all(parcels, later.parcels);
  move_all(passed, later.passed);
  move_all(answers, later.answers);
  move_all(traces, later.traces);
  flows.append(std::move(later.flows));
  if (!answers_to) answers_to = std::move(later.answers_to);
  if (histories.expired()) histories = std::move(later.histories);
}

void outgoing::note_passage(const std::shared_ptr<vhost_port>& vhost,
                            std::span<const std::string_view> exchanges, const envelope_ptr& message) {
  if (exchanges.empty()) return;
  histories = vhost;
  for (const auto name : exchanges) passed.push_back({std::string{name}, message});
}

void outgoing::hand_over() {
  flows.commit();
  for (const auto& one : erasures) {
    if (one.when_written) one.when_written();
  }
  for (const auto& trace : traces) trace();
  traces.clear();
  for (auto& p : parcels) {
    if (!skips_mailbox(p)) std::exchange(p.to, nullptr)->post(std::move(p.messages));
  }
  // A caller that has its reply finds the other messages of that turn in their mailboxes.
  for (const auto& p : parcels) {
    if (!p.to) continue;
    for (const auto& one : p.messages.unstored) (*p.to->reply_sink)(one.message);
  }
  parcels.clear();
  for (const auto& answer : std::exchange(answers, {})) answers_to->answer(answer->routing_key(), answer);
  if (passed.empty()) return;
  if (const auto vhost = histories.lock()) vhost->post(remember{std::exchange(passed, {})});
}

// This part of a flow batch is here, because it reads the ports of queues.
void flow_batch::add_route(flow_meter& meter, const std::string& vhost, flow_end from,
                           std::string_view exchange,
                           const std::vector<std::shared_ptr<queue_port>>& targets) {
  if (!exchange.empty()) {
    flow_end through{flow_role::exchange, std::string{exchange}};
    add(meter, {vhost, from, through});
    from = std::move(through);
  }
  for (const auto& to : targets) {
    if (to->described == mqtt_subscribers_queue) add(meter, {vhost, from, {flow_role::queue, to->described}});
    if (to->subscriber) add(meter, {vhost, from, flow_end::of_mailbox(to->subscriber->mailbox->name, true)});
    if (to->is_forwarding_port() || to->exchange || to->origin->name.empty()) continue;
    const bool is_actor = !to->path.empty();
    if (is_actor && to->origin->name.starts_with("clients/")) continue;
    add(meter, {vhost, from, flow_end::of_mailbox(to->origin->name, is_actor)});
  }
}

std::vector<queue_ptr> route_of(const topology& where, const envelope& message, const passage& with) {
  std::vector<queue_ptr> out;
  if (const auto* exchange = where.find_exchange(message.exchange())) {
    auto through = with;
    through.by_key_alone = message.by_key_alone();
    through.is_first = true;
    through.message = &message;
    where.route(*exchange, message.routing_key(), message.properties(), out, through);
    std::erase_if(out, [](const queue_ptr& queue) { return queue->port == nullptr; });
  }
  return out;
}

}  // namespace posthorn
