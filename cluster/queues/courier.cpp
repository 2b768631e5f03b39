#include "cluster/queues/courier.hpp"

#include "actors/durable/actor_homes.hpp"
#include "actors/journal/outgoing.hpp"
#include "mailbox/sequence_set.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

void end_errand(courier::errand& one, std::optional<receipt> answer) {
  one.answer = std::move(answer);
  one.is_answered = true;
  if (const auto outbox = one.outbox.lock()) outbox->post(arrived{});
}

// How many of the letters fit into a queue that refuses what is too much.
std::size_t room_in(queue_port& queue, const std::vector<parcel::letter>& letters) {
  const auto rules = queue.rules();
  if (rules->on_overflow == mailbox_rules::overflow::drop_head) return letters.size();
  std::uint64_t length = queue.ready, size = queue.ready_size;
  std::size_t count = 0;
  for (; count < letters.size(); ++count) {
    if ((rules->length_max && length >= *rules->length_max) || (rules->size_max && size >= *rules->size_max))
      break;
    ++length;
    size += letters[count].message->body().size();
  }
  return count;
}

}  // namespace

// --- sending ------------------------------------------------------------------------------------------------------

std::shared_ptr<const courier::errand> courier::carry(node_number to, parcel what, queue_port& outbox) {
  auto made = std::make_shared<errand>();
  made->outbox = outbox.weak_from_this();
  way_.network.post([this, to, made, sent = std::move(what)]() mutable {
    // A kind of actors whose home was forgotten may live on this node by now.
    const bool has_way =
        to == way_.node.number || (way_.network.is_up(to) && way_.network.has_room(to, topic::queues));
    if (!has_way) return end_errand(*made, std::nullopt);
    under_way_[{to, sent.to.id}] = made;
    way_.send_one(to, std::move(sent));
  });
  return made;
}

void courier::on(node_number from, const receipt& last) {
  if (const auto one = under_way_.extract({from, last.outbox})) end_errand(*one.mapped(), last);
}

void courier::on_down(node_number node) {
  std::erase_if(under_way_, [node](const auto& one) {
    if (one.first.first == node) end_errand(*one.second, std::nullopt);
    return one.first.first == node;
  });
}

// --- receiving ----------------------------------------------------------------------------------------------------

void courier::on(node_number from, const parcel& come) {
  auto& node = way_.node;
  const auto outbox = come.to.id;
  if (writing_.contains({from, outbox})) return;
  const auto last = node.store.read_receipt(outbox, from);
  if (!last) return node.on_fatal("cannot read from the store: a receipt: " + last.error().text);
  auto taken = std::make_shared<outgoing>();
  std::size_t count = 0;
  if (last->number == come.after && !node.disk_low) {
    count =
        source_of(outbox) == id_source::outbox ? take_for_actors(come, *taken) : take_for_queue(come, *taken);
  }
  if (count == 0) return way_.send_one(from, *last);
  sequence_set sequences;
  for (std::size_t i = 0; i < count; ++i) sequences.add({come.letters[i].at, come.letters[i].at});
  const receipt next{outbox, from, last->number + 1, sequences.ranges()};
  taken->writes.receipts.push_back(next);
  writing_.insert({from, outbox});
  const auto answer = [this, next] {
    writing_.erase({next.from, next.outbox});
    way_.send_one(next.from, next);
  };
  node.journal->write({nullptr, outbox, {}, std::move(taken), [this, answer] { way_.network.post(answer); }});
}

// A queue that is not here is waited for: if it was deleted, the schema tells the outbox so.
std::size_t courier::take_for_queue(const parcel& come, outgoing& into) const {
  const auto queue = way_.find(come.to);
  if (!queue) return 0;
  const auto room = room_in(*queue, come.letters);
  const auto now = way_.node.now();
  std::size_t count = 0;
  while (count < room && into.add(*way_.node.journal, *queue, come.letters[count].message, now)) ++count;
  return count;
}

// A full mailbox takes them all the same, for it would hold up all other actors of its kind. A kind that the program has not
// added yet is waited for; a client that has gone is not.
std::size_t courier::take_for_actors(const parcel& come, outgoing& into) const {
  const auto now = way_.node.now();
  std::size_t count = 0;
  for (const auto& letter : come.letters) {
    const auto actor = way_.find({id_of_actor(letter.actor), {}, letter.actor});
    if (actor ? !into.add(*way_.node.journal, *actor, letter.message, now) : !is_name_of_client(letter.actor))
      break;
    ++count;
  }
  return count;
}

}  // namespace posthorn::cluster
