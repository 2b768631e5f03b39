#include "broker/transactions/local_part.hpp"

#include "broker/queues/writing/target_capacity.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::two_phase_commit {

namespace {

using hold_stage = transaction_hold::stage;

bool has_only_acks(const transaction_hold& hold) {
  return std::all_of(hold.answers.begin(), hold.answers.end(),
                     [](const held_answer& one) { return one.how == outcome::acknowledged; });
}

}  // namespace

commit_reply refusal_reply(std::string text) {
  return {reply_status::refused, {refusal::kind::precondition_failed, std::move(text)}};
}

std::optional<commit_reply> obstacle_of(const found_mailbox& found, const std::string& name) {
  if (found.is == found_mailbox::state::not_ready) return commit_reply{reply_status::unavailable};
  if (found.is == found_mailbox::state::here &&
      (found.port->is_stopped || found.port->content == queue_port::content_state::damaged))
    return refusal_reply(found.port->described + " has stopped: see 'posthorn status'");
  if (found.is != found_mailbox::state::replaced) return std::nullopt;
  return refusal_reply("'" + name + "' was recovered or replaced during the transaction");
}

local_part::local_part(journal_context& in, const part_record& of)
    : in_{in},
      identity_{of.id, of.vhost, of.since != 0 ? of.since : in.node.clock.cluster_time(), of.coordinator},
      began_at_{in.node.now()} {}

void local_part::acquire(const commit_request& request, reply_handler then) {
  for (const auto& one : request.part.queues) {
    if (const auto failed = add_source(one)) return then(*failed);
  }
  for (const auto& one : request.targets) {
    if (const auto failed = add_target(one)) return then(*failed);
  }
  if (queues_.empty()) return then({reply_status::done});
  when_held_ = std::move(then);
  awaited_count_ = queues_.size();
  for (const auto& [id, one] : queues_) {
    one.hold->on_held = in_.callback([weak = weak_from_this(), queue = id](const auto& answer) {
      if (const auto self = weak.lock()) self->on_held(queue, answer);
    });
    if (request.step == commit_step::prepare || !has_only_acks(*one.hold)) listen(id, *one.hold);
    one.port->post(hold_changed{one.hold});
  }
}

void local_part::restore(const part_record& stored) {
  for (const auto& one : stored.queues) {
    auto& share = queues_[one.queue];
    share.name = one.name;
    share.hold->answers = one.answers;
    share.hold->is = hold_stage::recorded;
    listen(one.queue, *share.hold);
    in_.list(one.queue, share.hold);
  }
}

bool local_part::is_overdue() const {
  constexpr std::int64_t hold_wait_max = 20'000;
  return when_held_ && in_.node.now() - began_at_ > hold_wait_max;
}

// While a group adopts a queue, its deliveries stay with the port that retires.
found_mailbox local_part::find_source(mailbox_id id, const std::string& name) const {
  auto found = in_.find(identity_.vhost, id, name);
  if (found.is != found_mailbox::state::elsewhere || in_.key.group != group_id{}) return found;
  const auto old = found.port->predecessor;
  if (!old || old->is_proxy() || old->retires == queue_port::retirement::over) return found;
  return {found_mailbox::state::here, old};
}

local_part::queue_share& local_part::share_of(const std::shared_ptr<queue_port>& port) {
  auto& share = queues_[port->id];
  share.name = port->origin->name;
  share.port = port;
  return share;
}

std::optional<commit_reply> local_part::add_source(const queue_answers& source) {
  const auto found = find_source(source.queue, source.name);
  if (!found.port) return obstacle_of(found, source.name);
  if (found.is == found_mailbox::state::elsewhere)
    return refusal_reply(found.port->described + " has moved, and delivers its messages again");
  auto& answers = share_of(found.port).hold->answers;
  answers.insert(answers.end(), source.answers.begin(), source.answers.end());
  return std::nullopt;
}

std::optional<commit_reply> local_part::add_target(const commit_target& target) {
  const auto found = in_.find(identity_.vhost, target.id, target.name);
  if (auto failed = obstacle_of(found, target.name); failed || !found.port) return failed;
  auto& port = *found.port;
  if ((port.durable || port.is_proxy()) && (in_.node.disk_low || in_.writes.is_full()))
    return commit_reply{reply_status::busy};
  if (found.is == found_mailbox::state::elsewhere) {
    const auto outbox = capacity_of_outbox(in_.writes, port, in_.node.now());
    if (outbox == capacity::free) return std::nullopt;
    return outbox == capacity::outbox_busy ? commit_reply{reply_status::busy}
                                           : refusal_reply("the outbox for " + port.described + " is full");
  }
  if (port.stream || port.exchange || !rejects_overflow(port)) return std::nullopt;
  auto& incoming = share_of(found.port).hold->incoming;
  incoming.insert(incoming.end(), target.sizes.begin(), target.sizes.end());
  return std::nullopt;
}

void local_part::listen(mailbox_id id, transaction_hold& hold) {
  hold.on_applied = in_.callback([weak = weak_from_this(), id] {
    if (const auto self = weak.lock()) self->on_applied(id);
  });
}

void local_part::on_held(mailbox_id id, const std::variant<transaction_hold::granted, refusal>& answer) {
  if (!when_held_) return;
  auto& share = queues_.at(id);
  if (const auto* const granted = std::get_if<transaction_hold::granted>(&answer)) {
    share.erasures = granted->erasures;
    if (granted->reservation) reservations_[id] = granted->reservation;
    if (share.hold->answers.empty()) queues_.erase(id);
  } else {
    // A closed port may be deleted, retired or replaced. The next attempt finds out which.
    const auto& why = std::get<refusal>(answer);
    const bool is_closed = why.why == refusal::kind::not_found;
    return std::exchange(
        when_held_, nullptr)(is_closed ? commit_reply{reply_status::unavailable} : refusal_reply(why.text));
  }
  if (--awaited_count_ != 0) return;
  in_.node.reached("tx.held");
  std::exchange(when_held_, nullptr)({reply_status::done});
}

bool local_part::seal(outgoing* decision) {
  for (auto& [id, one] : queues_) {
    if (decision == nullptr || !has_only_acks(*one.hold)) {
      // A queue that is rebuilt right after the change must find the hold.
      in_.list(id, one.hold);
      if (!one.hold->leave_open(hold_stage::recorded)) return false;
      continue;
    }
    if (!one.hold->leave_open(hold_stage::sealed)) return false;
    const auto on_erased = [hold = one.hold, port = one.port] {
      hold->is = hold_stage::erased;
      port->post(hold_changed{hold});
    };
    decision->erasures.push_back({id, std::move(one.erasures), on_erased, one.port});
  }
  std::erase_if(queues_, [](const auto& one) { return one.second.hold->is == hold_stage::sealed; });
  return true;
}

part_record local_part::to_record() const {
  auto out = identity_;
  for (const auto& [id, one] : queues_) {
    if (!one.port || one.port->durable) out.queues.push_back({id, one.name, one.hold->answers});
  }
  return out;
}

bool local_part::has_recorded_holds() const { return !queues_.empty(); }

std::map<mailbox_id, std::shared_ptr<void>> local_part::take_reservations() {
  return std::exchange(reservations_, {});
}

void local_part::apply(std::function<void()> then) {
  if (queues_.empty()) return then();
  when_applied_ = std::move(then);
  for (const auto& [id, one] : queues_) one.hold->is = hold_stage::applying;
  remind_queues();
}

void local_part::remind_queues() {
  for (const auto& [id, one] : queues_) notify(id, one);
}

void local_part::notify(mailbox_id id, const queue_share& queue) {
  using state = found_mailbox::state;
  const auto found = queue.port ? found_mailbox{state::here, queue.port} : find_source(id, queue.name);
  if (found.is == state::here) {
    found.port->post(hold_changed{queue.hold});
  } else if (found.is != state::not_ready) {
    // A group adopts a queue only after the queue has applied its holds.
    if (found.is == state::replaced && queue.hold->is == hold_stage::applying) {
      in_.node.log(node_context::severity::error, "a committed transaction in vhost '" + identity_.vhost +
                                                      "' may have lost its acks in queue '" + queue.name +
                                                      "', which was recovered meanwhile");
    }
    queue.hold->on_applied();
  }
}

void local_part::on_applied(mailbox_id id) {
  const auto found = queues_.find(id);
  if (!when_applied_ || found == queues_.end()) return;
  in_.unlist(id, found->second.hold);
  queues_.erase(found);
  if (queues_.empty()) std::exchange(when_applied_, nullptr)();
}

void local_part::abort() {
  when_held_ = nullptr;
  reservations_.clear();
  for (const auto& [id, one] : std::exchange(queues_, {})) {
    one.hold->is = hold_stage::aborted;
    in_.unlist(id, one.hold);
    notify(id, one);
  }
}

}  // namespace posthorn::two_phase_commit
