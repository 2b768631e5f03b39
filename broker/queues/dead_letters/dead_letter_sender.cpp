#include "broker/queues/dead_letters/dead_letter_sender.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/guarded_receivers.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "mailbox/message/amqp10_annotations.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/waiting_letters_limit.hpp"

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

constexpr std::size_t texts_max = 1000;   // the others go without
constexpr std::int64_t making_time = 50;  // milliseconds until a queue is there

// A full queue of another journal does not count here: the letter waits for it in the outbox.
bool has_room_for_letter(const journal& from, queue_port& to, std::int64_t now) {
  if (const auto queue = port_within(from, to)) return !is_full_with_coming(*queue);
  return !to.is_full() && capacity_of_outbox(from, to, now) == capacity::free;
}

// The queue has turned many letters away that it cannot keep, so further ones wait at their source.
bool is_overrun(const journal& from, queue_port& to) {
  const auto limited = rejects_overflow(to) ? port_within(from, to) : nullptr;
  return limited && limited->dead_waiting >= waiting_letters_max && is_full_with_coming(*limited);
}

// A queue that may be full decides by itself, since its consumers may take some letters at once. It keeps the others.
bool add_letter(outgoing& next, const journal& from, queue_port& to, const envelope_ptr& letter,
                bool has_room, std::int64_t now) {
  const auto limited = rejects_overflow(to) ? port_within(from, to) : nullptr;
  const bool may_be_full = limited && !has_room && is_full_with_coming(*limited);
  if (!next.add(from, to, letter, now)) return false;
  if (may_be_full) {
    next.parcels.back().messages.is_offered = true;
  } else if (limited || has_room) {
    next.claim_capacity(*letter);
  }
  return true;
}

// The publisher has chosen the letter's routing key, and its right to that name was never checked.
bool has_forbidden_key(const queue_port& from, const topology& where, const envelope& letter) {
  const auto& node = from.origin->node;
  for (const auto& to : find_guarded(node, where, "", letter.routing_key(), letter.properties())) {
    if (from.path.empty()) return true;
    if (is_served(node, to) && to.name != from.origin->name) return true;
  }
  return false;
}

// The `reply_to` of a message to a queue was never checked, and an actor would write its reply into that topic.
bool has_forbidden_reply_to(const queue_port& from, const topology& where, const envelope& letter) {
  const auto address = reply_to_of(letter.properties());
  const auto* const queue = from.path.empty() && address ? where.find_queue(*address) : nullptr;
  if (queue == nullptr || (*queue)->role != stream_role::partition) return false;
  const auto receivers =
      find_guarded(from.origin->node, where, letter.exchange(), letter.routing_key(), letter.properties());
  return !std::ranges::all_of(receivers, &guarded_receiver::is_topic);
}

// One attempt to find a place for a dead letter, whose message is at hand.
class letter_placement {
public:
  enum class verdict : std::uint8_t {
    placed,
    circles,  // Its TTL or a length limit has sent it round, back to a queue that it has left for the same reason.
    queue_is_coming,  // The queue of kept messages is being declared.
    no_place,
  };

  letter_placement(queue_port& from, vhost_port& vhost, const dead_letter& dead, const mailbox_rules& rules,
                   outgoing& next, std::int64_t now)
      : port_{from},
        node_{from.origin->node},
        vhost_{vhost},
        dead_{dead},
        rules_{rules},
        next_{next},
        now_{now} {
    const bool is_from_client = port_.path.empty() && !dead.message->dead_lettered();
    message_ = is_from_client ? without_private_key(dead.message) : dead.message;
    if (!dead.annotations.empty()) message_ = amqp10::with_annotations(message_, dead.annotations);
  }

  [[nodiscard]] verdict place() {
    const bool passes_overflow_on = rules_.on_overflow == mailbox_rules::overflow::reject_publish_dlx;
    if (dead_.is_turned_away && !(passes_overflow_on && rules_.dead_letter_exchange))
      return keep_here(keep_reason::queue_full, "");
    if (rules_.dead_letter_exchange) return route();
    if (dead_.why == death_reason::rejected) return keep_here(keep_reason::rejected, "");
    if (dead_.why != death_reason::delivery_limit)
      return keep_here(keep_reason::no_route, "a policy change removed the dead-letter exchange");
    return node_.faults.limit_erases ? verdict::placed : keep_here(keep_reason::delivery_limit, "");
  }

private:
  struct letter_targets {
    std::vector<std::shared_ptr<queue_port>> ports;
    std::vector<std::string_view> histories;
    std::vector<std::string> without_kind;  // actors whose kinds the program lacks
    std::string forbidden;                  // the part of the letter that needs write permission, if any
    bool circles = false;
  };

  [[nodiscard]] verdict route() {
    const auto where = vhost_.snapshot();
    const auto copy = copy_for_exchange();
    if (!copy)
      return rules_.at_least_once ? verdict::no_place : keep_here(keep_reason::no_route, copy.error().text);
    const auto to = targets_of(*where, **copy);
    const auto& from = port_.origin->journal;
    const bool needs_room = rules_.at_least_once && dead_.waits();
    const bool is_obstructed = !to.forbidden.empty() || !to.without_kind.empty();
    const auto has_room = [&](const auto& port) { return has_room_for_letter(from, *port, now_); };
    if (needs_room && (is_obstructed || to.ports.empty() || !std::ranges::all_of(to.ports, has_room)))
      return verdict::no_place;
    if (std::ranges::any_of(to.ports, [&](const auto& port) { return is_overrun(from, *port); }))
      return verdict::no_place;
    // This comes first, so that a letter which has to wait has sent no copy.
    if (const auto kept = is_obstructed ? keep_obstructed(to, **copy) : verdict::placed;
        kept != verdict::placed)
      return kept;

    auto letter = *copy;
    node_.mark_fan_out(letter, to.ports.size());
    // A queue that closes meanwhile goes with what it has.
    const auto added_count = std::ranges::count_if(
        to.ports, [&](const auto& port) { return add_letter(next_, from, *port, letter, needs_room, now_); });
    auto out = verdict::placed;
    if (added_count == 0 && !is_obstructed && (needs_room || to.histories.empty()))
      out = needs_room ? verdict::no_place : keep_unrouted(to, *letter);
    if (out == verdict::placed || out == verdict::circles) report(*where, to, letter);
    return out;
  }

  // The dead letter as the dead-letter exchange gets it.
  [[nodiscard]] result<envelope_ptr> copy_for_exchange() const {
    death event;
    event.queue = port_.origin->name;
    event.reason = dead_.why;
    event.exchange = *rules_.dead_letter_exchange;
    event.time = std::chrono::seconds{node_.clock.date_of(now_) / 1000};
    event.dead_lettered_before = dead_.message->dead_lettered();
    event.failures = std::max(dead_.failures, dead_.message->failures());
    event.text = dead_.text;
    if (rules_.dead_letter_routing_key) event.routing_key = *rules_.dead_letter_routing_key;
    auto letter = make_dead_letter(*message_, event);
    if (!letter || port_.path.empty() || !is_late_reply_to(*message_, event.queue)) return letter;
    return with_expiration(*letter, late_reply_retention);
  }

  [[nodiscard]] letter_targets targets_of(const topology& where, const envelope& letter) const {
    letter_targets out;
    auto queues = route_of(where, letter, {.chance = node_.next_chance(), .histories = &out.histories});
    const bool is_default_exchange = rules_.dead_letter_exchange->empty();
    if (is_default_exchange && !rules_.dead_letter_routing_key && has_forbidden_key(port_, where, letter)) {
      out.forbidden = "routing key " + in_quotes(letter.routing_key());
    } else if (has_forbidden_reply_to(port_, where, letter)) {
      out.forbidden = "reply_to " + in_quotes(*reply_to_of(letter.properties()));
    }
    if (!out.forbidden.empty())
      std::erase_if(queues, [](const queue_ptr& queue) { return may_be_guarded(*queue); });
    for (const auto& to : queues) {
      if (would_cycle(letter, to->name, dead_.why)) {
        out.circles = true;
      } else if (auto port = node_.durable->port_for(*to)) {
        out.ports.push_back(std::move(port));
      } else {
        out.without_kind.push_back(to->name);
      }
    }
    if (!queues.empty() || !is_default_exchange || !out.forbidden.empty()) return out;
    // The default exchange leads to durable actors, too, but not to the node's own, which have no definition.
    const auto name = letter.routing_key();
    out.circles = would_cycle(letter, name, dead_.why);
    if (out.circles || (node_.durable->knows(name) && !node_.durable->definition_of(name))) return out;
    if (auto actor = node_.durable->find(name)) out.ports.push_back(std::move(actor));
    return out;
  }

  [[nodiscard]] verdict keep_obstructed(const letter_targets& to, const envelope& letter) {
    if (!to.forbidden.empty())
      return keep_here(keep_reason::no_route, to.forbidden + " needs write permission");
    if (to.without_kind.size() > 1)
      return keep_here(keep_reason::no_kind,
                       "it is for " + in_quotes(to.without_kind.front()) + " and others");
    return keep_letter(letter, {keep_reason::no_kind, to.without_kind.front(), dead_.text});
  }

  [[nodiscard]] verdict keep_unrouted(const letter_targets& to, const envelope& letter) {
    const bool is_asked_for = dead_.why != death_reason::delivery_limit && !dead_.is_turned_away;
    if (to.circles && is_asked_for) return verdict::circles;
    return keep_here(keep_reason::no_route,
                     "no route for " + route_detail(letter.exchange(), letter.routing_key()));
  }

  // `send-back` returns the message to this mailbox.
  [[nodiscard]] verdict keep_here(keep_reason reason, const std::string& obstacle) {
    auto text = obstacle.empty() ? "" : std::string{to_string(dead_.why)} + ", and " + obstacle;
    text += (text.empty() || dead_.text.empty() ? "" : ": ") + dead_.text;
    return keep_letter(*message_, {reason, port_.origin->name, text, dead_.failures});
  }

  [[nodiscard]] verdict keep_letter(const envelope& message, const keeping& why) {
    if (!dead_.waits()) return verdict::placed;  // Its publisher was refused, and still has it.
    switch (keep(node_, vhost_, port_.origin->journal, next_, message, why, now_)) {
      case keep_outcome::kept: return verdict::placed;
      case keep_outcome::not_yet: return verdict::queue_is_coming;
      case keep_outcome::no_room: break;
    }
    return verdict::no_place;
  }

  void report(const topology& where, const letter_targets& to, const envelope_ptr& letter) {
    node_.tracer.on_dead_letter(port_.origin->name, dead_, *letter);
    next_.note_passage(vhost_.shared_from_this(), to.histories, letter);
    if (!node_.flows.is_on()) [[likely]]
      return;
    const auto self = flow_end::of_mailbox(port_.origin->name, !port_.path.empty());
    next_.flows.add_route(node_.flows, where.vhost(), self, letter->exchange(), to.ports);
  }

  queue_port& port_;
  node_context& node_;
  vhost_port& vhost_;
  const dead_letter& dead_;
  const mailbox_rules& rules_;
  outgoing& next_;
  std::int64_t now_;
  envelope_ptr message_;  // with its annotations, and without a private key
};

}  // namespace

bool dead_letter_sender::send(dead_letter& dead, const mailbox_rules& rules, outgoing& next, effects& fx,
                              std::int64_t now) {
  using placement = letter_placement::verdict;
  if (!dead.message) dead.message = std::move(writer_.load({{dead.at, dead.at}, 1, 0}).front().message);
  const auto text = texts_.find(dead.at);
  if (dead.text.empty() && text != texts_.end()) dead.text = text->second;
  const auto vhost = port_.origin->vhost.lock();
  const auto how =
      vhost ? letter_placement{port_, *vhost, dead, rules, next, now}.place() : placement::no_place;
  if (dead.waits() && how != placement::placed && how != placement::circles) {
    if (text == texts_.end() && !dead.text.empty() && texts_.size() < texts_max) texts_[dead.at] = dead.text;
    wait(dead, rules, how == placement::queue_is_coming, now);
    return false;
  }
  node_.counters.dead_lettered->inc();
  if (!dead.waits()) return true;
  if (text != texts_.end()) texts_.erase(text);
  const auto by_rule = dead.why == death_reason::expired ? departure::expired : departure::maxlen;
  box_.on_dead_letter_routed(dead.at, fx, how == placement::placed ? departure::dead_lettered : by_rule);
  if (box_.waiting_dead_count() != 0) return true;
  lacks_way_ = false;
  awaits_queue_since_ = 0;
  return true;
}

void dead_letter_sender::wait(const dead_letter& dead, const mailbox_rules& rules, bool is_queue_coming,
                              std::int64_t now) {
  const auto interval = node_.limits.dead_letter_retry.count();
  const auto retry_after = [&](std::int64_t delay) {
    box_.on_dead_letter_unroutable(dead.at, now - interval + delay);
  };
  node_.counters.dead_letter_retries->inc();
  if (is_queue_coming) {
    // A cluster without a majority declares nothing, so the delays grow.
    if (awaits_queue_since_ == 0) awaits_queue_since_ = now;
    return retry_after(
        std::min(std::max(kept_queue_making_time.count(), (now - awaits_queue_since_) / 2), interval));
  }
  const bool is_news = !std::exchange(lacks_way_, true);
  if (is_news && rules.makes_dead_letter_queue) {
    make_queue(rules);
    return retry_after(making_time);
  }
  // Consumers can make any number of letters. Each retry reads one, so their rate is limited.
  const auto rounds = rules.at_least_once ? 0 : box_.waiting_dead_count() / (2 * waiting_letters_max);
  retry_after(interval * static_cast<std::int64_t>(1 + rounds));
  if (!is_news) return;
  node_.log(node_context::severity::warning,
            "dead letters of " + port_.described + " are kept and retried every " + std::to_string(interval) +
                " ms: " +
                (rules.at_least_once ? "exchange '" + rules.dead_letter_exchange.value_or("") +
                                           "' routes them to no queue, or to a full queue"
                                     : "queue " + in_quotes(kept_queue) +
                                           " is full, or waits for the upgrade of all members"));
}

// Nobody waits for the answer: the dead letter is tried again.
void dead_letter_sender::make_queue(const mailbox_rules& rules) {
  const auto vhost = port_.origin->vhost.lock();
  if (!vhost) return;
  declare_queue command;
  command.name = rules.dead_letter_routing_key.value_or("");
  command.durable = true;
  vhost->post(topology_request{{}, 0, std::move(command)});
}

}  // namespace posthorn
