#include "gateway/mqtt/sender.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "gateway/mqtt/addresses.hpp"

namespace posthorn::mqtt {
namespace {

// The packet identifiers below this one follow from sequences. As many from here on are counted by the connection, and
// the session's actor assigns the rest.
constexpr std::uint16_t counted_ids = 0x4000;

// The prefetch limits what comes from queues.
std::size_t waiting_size_of(const pending_message& one) {
  if (one.is_extra_copy) return sizeof one;
  return one.tag != 0 ? 0 : sizeof one + one.message.envelope->footprint();
}

}  // namespace

void sender::offer_live(const message_view& view, const outbound_message& how) {
  if (!replaced_.empty() && is_replaced(view)) return;
  const bool is_unnumbered = how.qos == 0 && hold_count_ == 0;
  if (is_unnumbered && unnumbered_.empty() && !c_.connection.is_congested()) {
    if (write(view, how, {})) c_.session().count_delivery(view.message, mqtt_subscribers_queue);
    return;
  }
  if ((is_unnumbered && unnumbered_.size() >= c_.shared.config.mailbox_soft_limit) ||
      (how.qos == 0 && waiting_size_ > waiting_size_max / 2))
    return c_.count_drop(discard_cause::mqtt_slow_client, view.topic());
  if (waiting_size_ > waiting_size_max)
    return c_.fail(reason::quota_exceeded, "more than 64 MiB wait for this client: use a persistent session");
  pending_message one{how};
  one.message.envelope = view.message;
  offer(std::move(one));
}

void sender::offer(pending_message one) {
  if (one.is_extra_copy && waiting_size_ > waiting_size_max)
    return c_.fail(reason::quota_exceeded,
                   "too many copies wait for this client: use fewer overlapping filters");
  waiting_size_ += waiting_size_of(one);
  if (hold_count_ != 0) {
    held_.push_back(std::move(one));
    return;
  }
  enqueue(std::move(one));
  pump();
}

void sender::skip_values_before(const message_view& retained, std::uint64_t epoch) {
  constexpr std::size_t topics_max = 4096;
  const std::chrono::milliseconds age{c_.shared.node.clock.date() - retained.arrived_at};
  if (epoch == 0 || age > state_wait_max || replaced_.size() == topics_max) return;
  if (replaced_.empty()) forget_replaced_later();
  replaced_[std::string{retained.topic()}] = {std::string{retained.publisher}, epoch, retained.uid};
}

void sender::forget_replaced_later() {
  c_.connection.call_after(state_wait_max,
                           [this] { hold_count_ == 0 ? replaced_.clear() : forget_replaced_later(); });
}

// The uid of a will is below the epoch of its connection, so a will is never skipped.
bool sender::is_replaced(const message_view& view) const {
  const auto found = view.retain ? replaced_.find(view.topic()) : replaced_.end();
  if (found == replaced_.end()) return false;
  const auto& [publisher, after, before] = found->second;
  return view.publisher == publisher && after < view.uid && view.uid < before &&
         hub::node_of_stamp(view.uid) == hub::node_of_stamp(before);
}

void sender::enqueue(pending_message one) {
  const bool is_shared = one.tag != 0 && one.at.value == 0;
  if (!replaced_.empty() && !is_shared && is_replaced(view_of(*one.message.envelope).value())) {
    waiting_size_ -= waiting_size_of(one);
    if (!one.is_extra_copy) acknowledge(one.tag);
    return;
  }
  auto& to = one.message.qos == 0 ? unnumbered_ : waiting_;
  to.push_back(std::move(one));
}

void sender::pop(ring<pending_message>& from) {
  waiting_size_ -= waiting_size_of(from.front());
  from.pop_front();
}

void sender::release() {
  if (--hold_count_ != 0) return;
  for (; !held_.empty(); held_.pop_front()) enqueue(std::move(held_.front()));
  pump();
}

void sender::send_retained(std::vector<outbound_message> page, bool is_last, std::function<void()> then) {
  for (auto& message : page) {
    pending_message one{std::move(message)};
    waiting_size_ += waiting_size_of(one);
    enqueue(std::move(one));
  }
  on_page_sent_ = std::move(then);
  is_last_page_ = is_last;
  pump();
}

void sender::on_stored(std::vector<outbound_message> messages, bool are_duplicates) {
  for (auto& message : messages) {
    end_move(message.uid);
    if (message.envelope) stored_size_ += message.envelope->footprint();
    stored_.push_back({.message = std::move(message), .is_duplicate = are_duplicates});
  }
  pump();
}

void sender::pump() {
  while (c_.is_accepted && !c_.is_leaving && !c_.connection.is_congested() && !c_.connection.is_closing()) {
    if (!unnumbered_.empty()) {
      transmit(unnumbered_.front(), 0);
      pop(unnumbered_);
    } else if (!stored_.empty() ? !send_stored() : waiting_.empty() || !send_waiting()) {
      break;
    }
  }
  if (on_page_sent_ && unnumbered_.empty() && waiting_.empty() &&
      (!is_last_page_ || (moving_.empty() && stored_.empty())))
    c_.connection.handle().post(std::exchange(on_page_sent_, nullptr));
}

bool sender::send_stored() {
  const auto& one = stored_.front();
  const auto id = one.message.stored_id();
  if (!one.message.envelope) {
    in_flight_[id] = {packet_type::pubcomp, true};
    append_ack(c_.connection.out(), c_.version, {packet_type::pubrel, id});
  } else if (in_flight_.size() < c_.window) {
    transmit(one, id);
  } else {
    return false;
  }
  stored_.pop_front();
  return true;
}

bool sender::send_waiting() {
  if (in_flight_.size() + moving_.size() >= c_.window) return false;
  const auto& one = waiting_.front();
  const auto expires_at = one.tag != 0 ? one.expires_at : view_of(*one.message.envelope).value().expires_at;
  if (!one.is_duplicate && expires_at != 0 && expires_at < c_.shared.node.clock.date()) {
    if (!one.is_extra_copy) acknowledge(one.tag);
  } else if (!one.share.empty() || one.is_extra_copy ||
             (c_.is_persistent && (one.message.qos == 2 || one.tag == 0))) {
    const auto size = one.message.envelope->footprint();
    if (stored_size_ > stored_size_max || !moving_.emplace(one.message.uid, size).second) return false;
    stored_size_ += size;
    one.share.empty() ? move_to_session(one) : take_from_share(one);
  } else {
    if (!moving_.empty()) return false;  // It would overtake them.
    const auto id = one.at.value == 0
                        ? free_id()
                        : static_cast<std::uint16_t>(1 + (one.at.value - 1) % (counted_ids - 1));
    if (in_flight_.contains(id)) return false;
    transmit(one, id);
  }
  pop(waiting_);
  return true;
}

std::uint16_t sender::free_id() {
  do {
    last_id_ = static_cast<std::uint16_t>(counted_ids + (last_id_ + 1) % counted_ids);
  } while (in_flight_.contains(last_id_));
  return last_id_;
}

void sender::move_to_session(const pending_message& one) {
  if (one.tag == 0) c_.session().count_delivery(one.message.envelope, mqtt_subscribers_queue);
  const bool is_deduplicated = one.tag != 0 && one.message.qos == 2;
  if (is_deduplicated && one.is_extra_copy) extra_uids_.emplace(one.tag, one.message.uid);
  c_.link->add({.what = operation::verb::take, .number = is_deduplicated ? 1U : 0U, .message = one.message});
  c_.link->when_committed([this, tag = one.is_extra_copy ? 0 : one.tag, uid = one.message.uid] {
    end_move(uid);  // The actor may have had it before.
    acknowledge(tag);
    if (tag != 0) unerased_.push_back(uid);
    confirm_erasures();
    pump();
  });
}

// The share's actor passes the message on to a persistent session in the same commit [mqtt 16].
void sender::take_from_share(const pending_message& one) {
  const auto taken = c_.is_persistent ? one.message : outbound_message{.uid = one.message.uid};
  c_.call(one.share, {{.what = operation::verb::take, .message = taken}},
          [this, one](state_response& response) {
            if (response.is_refused || !c_.is_persistent) end_move(one.message.uid);
            if (response.is_refused || c_.is_persistent) {
              acknowledge(one.tag);
            } else {
              transmit(one, free_id());
            }
            pump();
          });
}

void sender::end_move(std::uint64_t uid) {
  if (const auto found = moving_.extract(uid)) stored_size_ -= found.mapped();
}

void sender::confirm_erasures() {
  if (unerased_.empty() || awaits_erasure_) return;
  const auto* const queue = c_.session().snapshot().find_queue(session_queue(c_.id()));
  if (queue == nullptr) return;
  awaits_erasure_ = true;
  c_.session().await_erased(*queue, [this, uids = std::exchange(unerased_, {})](reply& answer) {
    awaits_erasure_ = false;
    for (const auto uid : uids) {
      if (!std::holds_alternative<refusal>(answer.what) && !is_waiting(uid))
        c_.link->add({operation::verb::erased, uid});
    }
    confirm_erasures();
  });
}

// After a failover, the queue may have delivered a message again before it got the ack.
bool sender::is_waiting(std::uint64_t uid) const {
  for (const auto* const list : {&held_, &waiting_}) {
    for (std::size_t at = 0; at < list->size(); ++at) {
      if ((*list)[at].message.uid == uid) return true;
    }
  }
  return false;
}

void sender::transmit(const pending_message& one, std::uint16_t packet_id) {
  const auto& message = one.message;
  const bool is_stored = message.serial != 0;
  const in_flight entry{message.qos == 2 ? packet_type::pubrec : packet_type::puback, is_stored, one.tag,
                        is_stored ? message.envelope->footprint() : 0};
  const bool is_written =
      write(view_of(*message.envelope).value(), message,
            {.packet_id = packet_id, .dup = one.is_duplicate, .expires_at = one.expires_at});
  if (is_written && one.tag == 0 && !is_stored)
    c_.session().count_delivery(message.envelope, mqtt_subscribers_queue);
  if (!is_written || message.qos == 0) return finish(packet_id, entry);
  in_flight_[packet_id] = entry;
}

// A message beyond the client's Maximum Packet Size counts as delivered [mqtt 17].
bool sender::write(const message_view& view, const outbound_message& how, delivery_fields fields) {
  fields.version = c_.version;
  fields.qos = how.qos;
  fields.retain = how.retain;
  fields.subscription_ids = how.subscription_ids;
  fields.size_max = c_.packet_max;
  if (view.expires_at != 0 || fields.expires_at != 0) fields.now = c_.shared.node.clock.date();
  if (const auto known = aliases_.find(view.topic()); known != aliases_.end()) {
    fields.topic_alias = known->second;
    fields.omits_topic = true;
  } else if (aliases_.size() < c_.alias_max) {
    fields.topic_alias = static_cast<std::uint16_t>(aliases_.size() + 1);
  }
  if (append_publish(c_.connection.out(), view, fields)) {
    if (fields.topic_alias != 0 && !fields.omits_topic) aliases_.emplace(view.topic(), fields.topic_alias);
    return true;
  }
  fields.omits_topic = false;
  if (std::exchange(fields.topic_alias, 0) != 0 && append_publish(c_.connection.out(), view, fields))
    return true;
  c_.count_drop(discard_cause::mqtt_packet_size, view.topic());
  return false;
}

void sender::on_ack(const ack_packet& ack) {
  const auto id = ack.packet_id;
  const auto release_message = [this, id](reason code) {
    append_ack(c_.connection.out(), c_.version, {packet_type::pubrel, id, code});
  };
  const auto found = in_flight_.find(id);
  const bool is_receipt = ack.type == packet_type::pubrec && !is_error(ack.code);
  if (found == in_flight_.end()) {
    // A stored message that is about to be sent again must not be released before that.
    if (is_receipt && stored_.empty()) release_message(reason::packet_identifier_not_found);
    return;
  }
  auto& entry = found->second;
  if (is_receipt && entry.awaited == packet_type::pubcomp) return release_message(reason::success);
  if (ack.type != entry.awaited) return;
  if (!is_receipt) {
    finish(id, entry);
    in_flight_.erase(found);
    return pump();
  }
  entry.awaited = entry.is_stored ? packet_type::pubrel : packet_type::pubcomp;
  if (!entry.is_stored) return release_message(reason::success);
  c_.link->add({operation::verb::received, id});
  c_.link->when_committed([this, id, release_message] {
    in_flight_.at(id).awaited = packet_type::pubcomp;
    release_message(reason::success);
  });
}

void sender::finish(std::uint16_t packet_id, const in_flight& entry) {
  acknowledge(entry.tag);
  stored_size_ -= entry.size;
  if (entry.is_stored) c_.link->add({operation::verb::complete, packet_id});
}

void sender::acknowledge(std::uint64_t tag) {
  if (tag == 0) return;
  (void)c_.session().answer(c_.session().channel(), tag, false, outcome::acknowledged);
  if (!extra_uids_.contains(tag)) return;
  while (const auto copy = extra_uids_.extract(tag)) unerased_.push_back(copy.mapped());
  confirm_erasures();
}

}  // namespace posthorn::mqtt
