// The part of a durable actor that erases its recorded replies and its dead letters when it is forgotten.
//
// The turn that forgets the actor empties a first batch of replies. If more is left to do, it stores an entry and a timer.
// The timer repeats until the rest is erased, so a crash or a change of leader only delays that.
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "durable/controls/states/letter_eraser.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/with_header.hpp"

namespace posthorn {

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

bool actor_handler::has_traces_to_erase() const { return open_trace_erasure::in(entries_).has_value(); }

void actor_handler::set_traces_timer(outgoing& sent, std::int64_t due) const {
  sent.writes.timers.push_back({{state_.path, std::string{actor_erasure::timer_name}, due, 0,
                                 order_text{order_text::verb::erase_traces}.as_message(name_)}});
}

void actor_handler::begin_erasing_traces(outgoing& sent, const occasion& when, sequence last_message) {
  // A member of the previous release would overlook the emptied replies, and remove the actor with their keys.
  if (is_internal_actor(name_) || !is_upgraded_everywhere(node_.schema)) return;
  const auto until = when.now + std::chrono::milliseconds{requests::key_retention}.count();
  const bool has_more = replies_.erase_contents(until, sent.writes);
  if (has_more || has_traces_to_erase() ||
      find_letters(port_, kind_->dead_letter_queue(), when.box) != letter_whereabouts::nowhere)
    open_trace_erasure{random_id(node_), last_message, has_more ? until : 0}.store(entries_, sent.writes);
}

message_handler::answer actor_handler::erase_traces(outgoing& sent, const occasion& when) {
  auto pending = open_trace_erasure::in(entries_);
  if (!pending) return end_if_unborn(sent, when);
  if (pending->replies_until != 0) {
    if (!replies_.erase_contents(pending->replies_until, sent.writes)) pending->replies_until = 0;
    pending->store(entries_, sent.writes);
    set_traces_timer(sent, when.now);
    return {};
  }
  const auto queue = kind_->dead_letter_queue(), id = std::to_string(pending->id);
  const auto letters = find_letters(port_, queue, when.box);
  if (letters == letter_whereabouts::nowhere) return end_erasing_traces(id, sent);
  const bool are_moving = letters == letter_whereabouts::on_their_way;
  if (!are_moving) letter_eraser_of(node_).add(queue, name_, id);
  set_traces_timer(sent, when.now + (are_moving ? moving_letters_delay : letter_erasure_retry));
  return {};
}

message_handler::answer actor_handler::end_erasing_traces(std::string_view id, outgoing& sent) {
  // The actor may have been forgotten again.
  if (const auto pending = open_trace_erasure::in(entries_); !pending || std::to_string(pending->id) != id)
    return without_effect();
  entries_.set({open_trace_erasure::entry_tag}, std::nullopt);
  entries_.commit_turn(sent.writes);
  sent.writes.timers.push_back(no_deadline(actor_erasure::timer_name));
  return {};
}

void actor_handler::spare_new_letter(dead_letter& dead) const {
  if (const auto pending = open_trace_erasure::in(entries_); pending && dead.at > pending->last_message) {
    dead.message = with_header(dead.message, actor_erasure::spared_header,
                               field_value::of_string(std::to_string(pending->id)));
  }
}

}  // namespace posthorn
