#include "cluster/failover/group_holders.hpp"

#include "broker/queues/clients/channel_limit.hpp"
#include "cluster/queues/call_translation.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn::cluster {

group_holders::holder* group_holders::find(consumer_id id) {
  const auto found = holders_.find(id);
  return found == holders_.end() ? nullptr : &found->second;
}

group_holders::holder& group_holders::enter(const port_ptr& to, const consume& as) {
  const auto id = as.from.id();
  const auto [its, is_new] = clients_.try_emplace(id);
  // The links outlive every actor, and run nothing once this is gone.
  if (is_new)
    as.from->attach_functor(
        [this, &network = way_.network, id] { network.post([this, id] { on_gone(id); }); });
  its->second.holders.insert(as.consumer.id);
  auto& one = holders_.try_emplace(as.consumer.id, holder{to, as}).first->second;
  ++one.request_count;
  return one;
}

void group_holders::share(holder& one, const std::shared_ptr<channel_limit>& limit) {
  one.as.limit = limit;
  limited_.enter(one.as.consumer.id, one.as.from, one.queue).limit = limit;
}

// --- from clients -------------------------------------------------------------------------------------------------

void group_holders::on_request(const port_ptr& to, call_message& request) {
  if (auto* wish = std::get_if<consume>(&request)) {
    // A stream refuses a reader that does not acknowledge, and a browser gets only copies.
    if (!to->stream && !wish->consumer.browses())
      wish->consumer.is_answered_by_proxy = !std::exchange(wish->consumer.acknowledges, true);
    auto& one = enter(to, *wish);
    if (wish->limit) share(one, wish->limit);
  } else if (auto* fetch = std::get_if<fetch_message>(&request)) {
    auto& one = enter(to, {fetch->from, fetch->by, 0, {.id = fetch->holder}});
    // The queue lets a fetch without acknowledgement hold the message all the same.
    one.as.consumer.is_answered_by_proxy = !fetch->acknowledges;
  }
}

bool group_holders::is_orphan(const call_message& request) const {
  const auto id = holder_made_by(request);
  return id && !holders_.contains(*id);
}

void group_holders::answer(const port_ptr& to, answer_held message) {
  if (message.empty()) return limited_.look_again(*to, lead_.permit());
  std::vector<held_answer> late;
  std::vector<limit_answered> room;
  std::vector<consumer_id> ended;
  for (auto& given : message.answers) {
    const bool erases = !comes_back(given.how) && !to->stream;
    if (erases || (given.change && !to->stream)) {
      auto& kept = answered_[to->id];
      kept.queue = to;
      kept.answers.add(given);
    }
    auto* one = find(given.holder);
    auto unheld = one != nullptr ? one->messages.answer(given) : std::exchange(given.which, {});
    const bool is_late = erases && !unheld.empty();
    if (is_late) late.push_back({given.holder, given.how, std::move(unheld), given.change});
    if (one == nullptr) continue;
    auto& by = clients_.at(one->as.from.id());
    by.has_answered = by.has_answered || (erases && !one->as.consumer.is_answered_by_proxy);
    by.is_in_doubt = by.is_in_doubt || is_late;
    if (one->as.limit) room.push_back({{one->as.limit->number()}, count_in(given.which)});
    if (!one->consumes) ended.push_back(given.holder);
  }
  for (const auto& grant : message.grants) {
    if (auto* one = find(grant.to)) one->as.consumer.credit += grant.bytes;
  }
  for (const auto& grant : message.message_grants) {
    if (auto* one = find(grant.to)) one->as.on_grant(grant);
  }
  std::erase_if(message.answers, [](const held_answer& given) { return given.which.empty(); });
  if (!late.empty()) lead_.answer_late(*to, std::move(late));
  lead_.call(*to, std::move(message));
  for (const auto& answered : room) lead_.add(answered);
  for (const auto id : ended) release_if_idle(id);
}

void group_holders::release(const port_ptr& to, release_holders message) {
  std::erase_if(message.holders, [this](consumer_id id) {
    const auto one = holders_.extract(id);
    if (one.empty()) return true;
    clients_.at(one.mapped().as.from.id()).holders.erase(id);
    limited_.forget(id);
    return false;
  });
  if (!message.holders.empty()) lead_.call(*to, std::move(message));
}

// The leader's side remembers a holder until it is released.
void group_holders::release_if_idle(consumer_id id) {
  const auto* one = find(id);
  if (one != nullptr && !one->consumes && one->request_count == 0 && one->messages.empty())
    release(port_ptr{one->queue}, {{id}});
}

void group_holders::on_gone(caf::actor_id id) {
  std::map<mailbox_id, release_holders> by_queue;
  for (const auto one : clients_.at(id).holders) by_queue[find(one)->queue->id].holders.push_back(one);
  for (const auto& [queue, all] : by_queue) release(port_ptr{find(all.holders.front())->queue}, all);
  clients_.erase(id);
  lead_.send_gathered();
}

bool group_holders::take_doubt(const connection_actor& of) {
  const auto found = clients_.find(of.id());
  if (found == clients_.end()) return false;
  found->second.has_answered = false;
  return std::exchange(found->second.is_in_doubt, false);
}

void group_holders::put_in_doubt(mailbox_id queue, const connection_actor& told) {
  for (const auto& [id, one] : holders_) {
    if (one.queue->id == queue && one.as.from != told) clients_.at(one.as.from.id()).is_in_doubt = true;
  }
}

// --- from mailboxes -----------------------------------------------------------------------------------------------

void group_holders::on_reply(const call_message& request, const reply& told, std::uint64_t rank) {
  if (const auto* cancel = std::get_if<cancel_consumer>(&request)) return end_consumer(cancel->consumer);
  if (const auto* shared = std::get_if<share_limit>(&request)) {
    for (const auto id : shared->consumers) {
      auto* one = find(id);
      if (one == nullptr) continue;
      share(*one, shared->limit);
      shared->limit->enter(one->messages.unanswered_count());
    }
  }
  const auto id = holder_made_by(request);
  auto* one = id ? find(*id) : nullptr;
  if (one == nullptr) return;
  --one->request_count;
  one->rank = rank;
  if (std::holds_alternative<done>(told.what)) {
    one->consumes = true;
    if (one->queue->stream) one->next_offset = told.first_offset;
  } else if (const auto* got = std::get_if<fetched>(&told.what); got != nullptr && got->message) {
    const sequence_range which{got->message->at, got->message->at};
    one->messages.add(which);
    if (one->as.consumer.is_answered_by_proxy)
      answer(port_ptr{one->queue}, {{{*id, outcome::acknowledged, {which}}}, {}});
  }
  release_if_idle(*id);
}

// All deliveries of the message come from one mailbox. They are taken in runs of neighbours for one consumer.
void group_holders::on(deliver& message) {
  std::map<caf::actor_id, std::pair<connection_actor, std::vector<delivery>>> by_client;
  answer_held own;
  port_ptr queue;
  auto& all = message.deliveries;
  for (auto first = all.begin(), end = first; first != all.end(); first = end) {
    std::size_t size = 0;
    for (auto at = first->at; end != all.end() && end->to == first->to && end->at == at; ++end, ++at.value)
      size += end->message->footprint();
    auto* to = find(first->to);
    if (to == nullptr) continue;  // its channel is closed, and the queue will hear of that
    const sequence_range which{first->at, std::prev(end)->at};
    if (!to->as.consumer.browses()) {
      to->messages.add(which);
    } else if (to->consumes) {
      to->as.consumer.browse_from = {which.last.value + 1};
    } else {
      continue;
    }
    to->as.consumer.credit -= static_cast<std::int64_t>(size);
    to->as.consumer.sent_count += static_cast<std::uint64_t>(end - first);
    if (to->queue->stream) to->next_offset = offset_of(which.last) + 1;
    if (!to->consumes || to->as.consumer.is_answered_by_proxy) {
      queue = to->queue;
      own.answers.push_back({first->to, to->consumes ? outcome::acknowledged : outcome::released, {which}});
      if (!to->consumes) continue;  // it was cancelled while the leader could not be reached
    }
    auto& [handle, out] = by_client[to->as.from.id()];
    if (!handle) handle = to->as.from;
    if (to->as.limit) {
      std::vector<delivery> some{first, end};
      limited_.let_through(some);
      out.insert(out.end(), some.begin(), some.end());
    } else {
      out.insert(out.end(), std::make_move_iterator(first), std::make_move_iterator(end));
    }
  }
  for (auto& [id, one] : by_client) caf::anon_send(one.first, deliver{std::move(one.second), lead_.permit()});
  for (const auto& report : message.reports) pass_on(report);
  if (queue) answer(queue, std::move(own));
}

void group_holders::pass_on(const credit_report& report) {
  auto* to = find(report.to);
  if (to == nullptr) return;
  if (report.number == to->as.report.number) to->as.on_reported();
  caf::anon_send(to->as.from, deliver{{}, lead_.permit(), {report}});
}

void group_holders::on(const consumer_cancelled& message) {
  auto* one = find(message.consumer);
  if (one == nullptr) return;
  // Some of its messages went back, so whoever else claims one of them comes first.
  if (message.took_too_long) one->rank = UINT64_MAX;
  if (one->consumes) caf::anon_send(one->as.from, message);
  end_consumer(message.consumer);
}

void group_holders::lose_all() {
  while (!holders_.empty()) {
    const auto& [id, one] = *holders_.begin();
    if (one.consumes || !one.messages.empty())
      caf::anon_send(one.as.from, consumer_cancelled{id, false, true});
    release(port_ptr{one.queue}, {{id}});
  }
}

void group_holders::end_those_of_removed_queues() {
  std::vector<consumer_id> ended;
  for (const auto& [id, one] : holders_) {
    if (one.consumes && one.queue->is_closed()) ended.push_back(id);
  }
  for (const auto id : ended) on(consumer_cancelled{id});
}

void group_holders::end_consumer(consumer_id id) {
  if (auto* one = find(id)) one->consumes = false;
  return_waiting(id);
  release_if_idle(id);
}

// Deliveries that still wait for room in its channel's limit go back, and so does their credit.
void group_holders::return_waiting(consumer_id id) {
  const auto* one = limited_.find(id);
  if (one == nullptr || one->waiting.empty()) return;
  credit_grant unused{id};
  for (const auto& unsent : one->waiting)
    unused.bytes += static_cast<std::int64_t>(unsent.message->footprint());
  answer(port_ptr{one->queue}, {{{id, outcome::released, limited_.take_waiting(id)}}, {unused}});
}

// --- final answers ------------------------------------------------------------------------------------------------

void group_holders::ask_for_commits(const std::function<request_token()>& next_token) {
  for (auto& [id, kept] : answered_) {
    if (!kept.answers.ask()) continue;
    const auto token = next_token();
    asked_.emplace(token, id);
    lead_.call(*kept.queue, await_erased{{}, token, true});
  }
}

void group_holders::on_committed(request_token token) {
  const auto asked = asked_.extract(token);
  if (asked.empty()) return;
  auto& kept = answered_.at(asked.mapped()).answers;
  kept.on_committed();
  if (kept.empty()) answered_.erase(asked.mapped());
}

// --- a new attachment ---------------------------------------------------------------------------------------------

mailbox_claims::holder group_holders::claim_of(const holder& one) const {
  auto as = one.as;
  if (one.next_offset) {
    as.reading = std::make_shared<const stream_reading>(stream_reading{
        {stream_start::from::offset, *one.next_offset}, as.reading ? as.reading->filter : stream_filter{}});
  }
  mailbox_claims::holder out{call_to(*one.queue, std::move(as)), one.consumes, one.rank};
  out.as.to = {};
  if (way_.node.faults.in_cluster != "no_claims") out.held = one.messages.held();
  return out;
}

std::vector<mailbox_claims> group_holders::make_claims() {
  std::vector<mailbox_claims> out;
  std::map<mailbox_id, std::size_t> indices;
  const auto claims_at = [&](const queue_port& queue) -> mailbox_claims& {
    const auto [found, is_new] = indices.try_emplace(queue.id, out.size());
    if (is_new) out.push_back({address_of(queue)});
    return out[found->second];
  };
  for (const auto& [id, one] : holders_) {
    if (one.consumes || !one.messages.empty()) claims_at(*one.queue).holders.push_back(claim_of(one));
  }
  asked_.clear();
  if (way_.node.faults.in_cluster == "forget_acks") answered_.clear();
  for (auto& [id, kept] : answered_) claims_at(*kept.queue).answers = kept.answers.repeat();
  return out;
}

void group_holders::on_claims_refused() {
  for (auto& [id, one] : clients_) one.is_in_doubt = one.is_in_doubt || one.has_answered;
  // Deliveries wait only for holders that consume, so none is released here.
  for (auto& [id, one] : holders_) {
    one.messages.lose();
    return_waiting(id);
  }
  asked_.clear();
  for (auto& [id, kept] : answered_) lead_.answer_late(*kept.queue, kept.answers.repeat());
}

}  // namespace posthorn::cluster
