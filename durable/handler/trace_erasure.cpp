#include "durable/handler/trace_erasure.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "durable/controls/states/letter_eraser.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/with_header.hpp"

namespace posthorn::handling {

namespace {

// The timer repeats after these times, in milliseconds.
constexpr std::int64_t moving_letters_delay = 1000, letter_erasure_retry = 10'000;

struct open_trace_erasure {
  static constexpr char entry_tag = 'f';

  std::uint64_t id = 0;
  sequence last_message{};         // Later messages belong to the fresh actor. It is 0 after a command.
  std::int64_t replies_until = 0;  // Replies that expire up to this time are left. It is 0 if none is.

  static std::optional<open_trace_erasure> in(const actor_entries& entries) {
    const auto stored = entries.get({entry_tag});
    if (!stored) return std::nullopt;
    expects(stored->size() == 3 * sizeof(std::uint64_t), "an open erasure has three numbers");
    const auto number = [&stored](std::size_t index) {
      return big_endian::load<std::uint64_t>(stored->data() + index * sizeof(std::uint64_t));
    };
    return open_trace_erasure{number(0), {number(1)}, static_cast<std::int64_t>(number(2))};
  }

  void store(actor_entries& entries, atomic_writes& to) const {
    std::string encoded;
    for (const auto number : {id, last_message.value, static_cast<std::uint64_t>(replies_until)})
      big_endian::append(encoded, number);
    const auto bytes = std::as_bytes(std::span{encoded});
    entries.set({entry_tag}, actor_entries::value{bytes.begin(), bytes.end()});
    entries.commit_turn(to);
  }
};

enum class letter_whereabouts : std::uint8_t { nowhere, on_their_way, in_queue };

letter_whereabouts find_letters(queue_port& actor, const std::string& queue_name, const mailbox* box) {
  if (!actor.rules()->makes_dead_letter_queue) return letter_whereabouts::nowhere;
  const auto vhost = actor.origin->node.actors_vhost.lock();
  if (!vhost || (box != nullptr ? box->waiting_dead_count() : actor.dead_waiting.load()) != 0)
    return letter_whereabouts::on_their_way;
  const auto where = vhost->snapshot();
  const auto* const queue = where->find_queue(queue_name);
  if (queue == nullptr) return letter_whereabouts::nowhere;
  const auto outbox = outbox_between_ports(actor.origin->journal, port_of(**queue));
  return outbox && !outbox->outbox.is_empty ? letter_whereabouts::on_their_way : letter_whereabouts::in_queue;
}

}  // namespace

bool has_traces_to_erase(const actor_instance& actor) {
  return open_trace_erasure::in(actor.entries).has_value();
}

void set_traces_timer(const actor_instance& actor, outgoing& sent, std::int64_t due) {
  sent.writes.timers.push_back({{actor.state.path, std::string{actor_erasure::timer_name}, due, 0,
                                 order_text{order_text::verb::erase_traces}.as_message(actor.name)}});
}

void begin_erasing_traces(actor_instance& actor, const request& asked, sequence last_message) {
  // A member of the previous release would overlook the emptied replies, and remove the actor with their keys.
  if (is_internal_actor(actor.name) || !is_upgraded_everywhere(actor.node.schema)) return;
  // An earlier release may have kept its replies for longer, so the kind cannot tell when the last one expires.
  auto& replies = actor.records.replies();
  const auto until = replies.erase_contents(INT64_MAX, asked.sent.writes) ? replies.last_expiry() : 0;
  if (until != 0 || has_traces_to_erase(actor) ||
      find_letters(actor.port, actor.kind->dead_letter_queue(), asked.when.box) !=
          letter_whereabouts::nowhere)
    open_trace_erasure{random_id(actor.node), last_message, until}.store(actor.entries, asked.sent.writes);
}

answer erase_traces(actor_instance& actor, const request& asked) {
  auto pending = open_trace_erasure::in(actor.entries);
  if (!pending) return actor.end_if_unborn(asked);
  if (pending->replies_until != 0) {
    if (!actor.records.replies().erase_contents(pending->replies_until, asked.sent.writes))
      pending->replies_until = 0;
    pending->store(actor.entries, asked.sent.writes);
    set_traces_timer(actor, asked.sent, asked.when.now);
    return {};
  }
  const auto queue = actor.kind->dead_letter_queue(), id = std::to_string(pending->id);
  const auto letters = find_letters(actor.port, queue, asked.when.box);
  if (letters == letter_whereabouts::nowhere) return end_erasing_traces(actor, asked, id);
  const bool are_moving = letters == letter_whereabouts::on_their_way;
  if (!are_moving) letter_eraser_of(actor.node).add(queue, actor.name, id);
  set_traces_timer(actor, asked.sent,
                   asked.when.now + (are_moving ? moving_letters_delay : letter_erasure_retry));
  return {};
}

answer end_erasing_traces(actor_instance& actor, const request& asked, std::string_view id) {
  // The actor may have been forgotten again.
  if (const auto pending = open_trace_erasure::in(actor.entries);
      !pending || std::to_string(pending->id) != id)
    return without_effect();
  actor.entries.set({open_trace_erasure::entry_tag}, std::nullopt);
  actor.entries.commit_turn(asked.sent.writes);
  asked.sent.writes.timers.push_back(actor.cancellation_of(actor_erasure::timer_name));
  return {};
}

void spare_new_letter(const actor_instance& actor, dead_letter& dead) {
  if (const auto pending = open_trace_erasure::in(actor.entries);
      pending && dead.at > pending->last_message) {
    dead.message = with_header(dead.message, actor_erasure::spared_header,
                               field_value::of_string(std::to_string(pending->id)));
  }
}

}  // namespace posthorn::handling
