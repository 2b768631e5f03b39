#include "cluster/queues/outbox_relay.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/sequence_set.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/tables/receipt_table.hpp"

#include <algorithm>
#include <span>

namespace posthorn::cluster {

namespace {

// A leader that is deposed or frozen may never answer. A parcel is given up then, and after so many looks in any case.
constexpr std::chrono::milliseconds errand_look_interval{50};
constexpr unsigned errand_looks_max = 40;
// A frame of this size leaves at once, so that the link's window counts it.
constexpr std::size_t shared_frame_size_max = std::size_t{128} << 10U;

// A group keeps a receipt as a record of the queue that has taken the messages.
mailbox_record record_for(mailbox_id to, node_number from, group_id group) {
  return {is_outbox_for_actors(to) ? receipts_of(group) : to, 'r' + receipt_key(to, from), {}};
}

// The successors of a split group all inherit its last receipt. From then on their numbers must differ, or one
// would accept a parcel that answers the receipt of another.
std::uint64_t first_receipt_in(const node_context& node, group_id group) {
  if (group == group_id{}) return 0;
  const auto access = node.access->snapshot();
  const auto* const record = access->find_group(group);
  return record != nullptr && !record->ancestors.empty() ? group.value << 40U : 0;
}

void end_errand(outbox_relay::errand& one, std::optional<receipt> answer) {
  one.answer = std::move(answer);
  one.is_answered = true;
  if (const auto outbox = one.outbox.lock()) outbox->post(arrived{});
}

// How many of the letters fit into a queue that refuses what is too much. A receipt may be faster than the queue's actor, so
// earlier parcels count that it has not seen yet.
// Returns nullopt while the queue has not counted its stored messages.
std::optional<std::size_t> room_in(queue_port& queue, const std::vector<parcel::letter>& letters) {
  const auto rules = queue.rules();
  if (rules->on_overflow == mailbox_rules::overflow::drop_head) return letters.size();
  std::uint64_t length = queue.coming, size = queue.coming_size;
  if (queue.content != queue_port::content_state::known || length >= queue_port::all_room_count)
    return std::nullopt;
  length += queue.ready;
  size += queue.ready_size;
  // The queue has admitted the messages of prepared transactions, so they may exceed its limits.
  length -= std::min(length, queue.admitted.load());
  size -= std::min(size, queue.admitted_size.load());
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

outbox_relay::destination outbox_relay::destination_of(const parcel& what) const {
  auto& node = way_.node;
  if (is_outbox_for_actors(what.to.id)) {
    const auto group = node.actors->group_of(what.to.name);
    return {group,
            group != group_id{} ? node.groups->leader_of(group) : node.actors->home_of_actor(what.to.name)};
  }
  const auto port = addresses_.port_at(what.to);
  return port ? destination{port->group, port->home()} : destination{};
}

std::shared_ptr<const outbox_relay::errand> outbox_relay::carry(const destination& where, parcel what,
                                                                queue_port& outbox) {
  auto made = std::make_shared<errand>();
  made->outbox = outbox.weak_from_this();
  way_.network.post([this, to = *where.node, group = where.group, made, sent = std::move(what)]() mutable {
    const bool has_way =
        to == way_.node.number || (way_.network.is_up(to) && way_.network.has_room(to, topic::queues));
    if (!has_way || is_held) return end_errand(*made, std::nullopt);
    const route way{to, sent.sender()};
    // The outbox of an ended lead may send after its successor has.
    if (const auto other = std::exchange(under_way_[way], {made, group}).waiter)
      end_errand(*other, std::nullopt);
    if (group != group_id{}) watch_leaders();
    std::size_t size = 0;
    for (const auto& one : sent.letters) size += one.message->footprint();
    add_to_frame(to, std::move(sent), size);
  });
  return made;
}

void outbox_relay::add_to_frame(node_number to, traffic_item item, std::size_t size) {
  auto& next = frames_[to];
  if (next.items.empty()) way_.network.post([this, to] { send_frame(to); });
  next.items.push_back(std::move(item));
  next.size += sizeof(traffic_item) + size;
  if (next.size >= shared_frame_size_max) send_frame(to);
}

void outbox_relay::send_frame(node_number to) {
  if (const auto next = frames_.extract(to)) way_.send(to, std::move(next.mapped().items));
}

void outbox_relay::watch_leaders() {
  if (std::exchange(is_watching_, true)) return;
  way_.network.after(errand_look_interval, [this] {
    is_watching_ = false;
    for (auto next = under_way_.begin(); next != under_way_.end();) {
      const auto at = next++;
      auto& sent = at->second;
      if (sent.group == group_id{}) continue;
      watch_leaders();
      if (sent.check_count++ >= errand_looks_max ||
          way_.node.groups->leader_of(sent.group) != at->first.first)
        end_errand(*under_way_.extract(at).mapped().waiter, std::nullopt);
    }
  });
}

void outbox_relay::on(node_number from, const receipt& last) {
  if (const auto one = under_way_.extract({from, last.outbox}))
    end_errand(*one.mapped().waiter, is_held ? std::nullopt : std::optional{last});
}

void outbox_relay::on_down(node_number node) {
  frames_.erase(node);
  std::erase_if(under_way_, [node](const auto& one) {
    if (one.first.first == node) end_errand(*one.second.waiter, std::nullopt);
    return one.first.first == node;
  });
}

// --- receiving ----------------------------------------------------------------------------------------------------

void outbox_relay::on(node_number from, const parcel& come) {
  auto& node = way_.node;
  const route sender{from, come.sender()};
  // The outbox of a group is the same sender on whichever node it is led.
  const route key{is_between_journals(come.outbox) ? node_number{come.outbox.value} : from, come.to.id};
  const auto group = destination_of(come).group;
  const auto lead = group != group_id{} ? node.groups->journal_of(group) : nullptr;
  if ((group != group_id{} && !lead) || is_writing(key)) return respond(sender, {{}, {}, no_receipt, {}});
  auto& in = lead ? *lead : *node.journal;
  if (!lead || !is_last_written(lead, key, come.after)) {
    if (auto last = last_receipt(key, in); last.number != come.after) return respond(sender, std::move(last));
  }
  if (encrypt_elsewhere(from, key, come)) return;
  auto taken = std::make_shared<outgoing>();
  std::optional<std::size_t> accepted;
  if (!node.disk_low && !is_held) {
    accepted = is_outbox_for_actors(come.to.id) ? std::optional{take_for_actors(come, in, *taken)}
                                                : take_for_queue(come, in, *taken);
  }
  // The sender concludes from an unchanged receipt that the queue is full, so other obstacles get none.
  if (!accepted) return respond(sender, {{}, {}, no_receipt, {}});
  const auto count = *accepted;
  if (count == 0) return respond(sender, last_receipt(key, in));
  sequence_set sequences;
  for (std::size_t i = 0; i < count; ++i) sequences.add({come.letters[i].at, come.letters[i].at});
  receipt next{key.second, key.first, std::max(come.after, first_receipt_in(node, group)) + 1,
               sequences.ranges()};
  // The mailboxes of clients end with this process, so their receipts need not outlast it. That saves an `ask` a commit.
  if (!lead && is_outbox_for_actors(come.to.id) && is_name_of_client(come.to.name)) {
    expects(taken->writes.transfers.empty(), "the mailbox of a client stores nothing");
    client_receipts_[key] = next;
    taken->hand_over();
    return respond(sender, std::move(next));
  }
  write(sender, lead, std::move(taken), std::move(next));
}

void outbox_relay::write(const route& sender, const std::shared_ptr<journal>& leader,
                         std::shared_ptr<outgoing> taken, receipt next) {
  const route key{next.from, next.outbox};
  auto mailbox = next.outbox;
  if (leader) {
    auto& record = taken->writes.records.emplace_back(record_for(next.outbox, next.from, leader->group()));
    record.value = receipt_value(next);
    mailbox = record.of;
    // A queue's receipts are erased with it.
    if (is_outbox_for_actors(next.outbox)) receipt_numbers(leader)[key] = next.number;
  } else {
    taken->writes.receipts.push_back(next);
  }
  writing_[key] = leader;
  auto on_written = [this, key, sender, written = std::move(next)]() mutable {
    writing_.erase(key);
    respond(sender, std::move(written));
  };
  auto& in = leader ? *leader : *way_.node.journal;
  in.write({nullptr, mailbox, {}, std::move(taken), [this, then = std::move(on_written)] {
              way_.network.post(then);
            }});
}

void outbox_relay::respond(const route& to, receipt last) {
  last.outbox = to.second;
  const auto size = last.taken.size() * sizeof(sequence_range);
  add_to_frame(to.first, std::move(last), size);
}

bool outbox_relay::is_writing(const route& key) const {
  const auto found = writing_.find(key);
  return found != writing_.end() && !(found->second && found->second->is_over());
}

bool outbox_relay::is_last_written(const std::shared_ptr<journal>& leader, const route& key,
                                   std::uint64_t number) {
  const auto& numbers = receipt_numbers(leader);
  const auto found = numbers.find(key);
  return found != numbers.end() && found->second == number;
}

std::map<outbox_relay::route, std::uint64_t>& outbox_relay::receipt_numbers(
    const std::shared_ptr<journal>& leader) {
  if (auto& known = written_[leader->group()]; known.leader.lock() == leader) return known.numbers;
  std::erase_if(writing_, [](const auto& one) { return one.second && one.second->is_over(); });
  std::erase_if(written_, [](const auto& one) { return one.second.leader.expired(); });
  return (written_[leader->group()] = {leader, {}}).numbers;
}

bool outbox_relay::encrypt_elsewhere(node_number from, const route& key, const parcel& come) {
  // Encrypting less takes no longer than the two thread switches.
  constexpr std::size_t size_min = std::size_t{32} << 10U;
  const auto& keys = way_.node.store.keys();
  if (!keys.has_keys()) return false;
  std::size_t size = 0;
  for (const auto& one : come.letters) size += one.encrypted ? 0 : one.message->bytes().size();
  const auto current =
      keys.current(is_outbox_for_actors(come.to.id) ? default_key_vhost : std::string_view{come.to.vhost});
  if (size < size_min || !current) return false;
  writing_[key] = nullptr;
  way_.node.readers->post([this, from, key, current, copy = std::make_shared<parcel>(come)] {
    encryptor cipher{current};
    for (auto& one : copy->letters) one.encrypted = encrypt_envelope(*one.message, cipher);
    way_.network.post([this, from, key, copy] {
      writing_.erase(key);
      on(from, *copy);
    });
  });
  return true;
}

// A mailbox that was not always replicated may have its last receipt in the table of its first leader.
receipt outbox_relay::last_receipt(const route& key, const journal& in) const {
  if (const auto found = client_receipts_.find(key); found != client_receipts_.end()) return found->second;
  const auto& store = way_.node.store;
  const auto& [from, to] = key;
  const auto wanted = record_for(to, from, in.group());
  const auto kept = in.group() != group_id{} ? store.replicas().record(wanted.of, wanted.key)
                                             : result<std::string>{std::string{}};
  auto last = !kept           ? result<receipt>{kept.error()}
              : kept->empty() ? store.read_receipt(to, from)
                              : receipt_in(to, from, std::as_bytes(std::span{*kept}));
  if (!last) way_.node.on_store_failure("cannot read from the store: a receipt: " + last.error().text);
  return std::move(*last);
}

// A queue that is not here is waited for: if it was deleted, the schema tells the outbox so.
std::optional<std::size_t> outbox_relay::take_for_queue(const parcel& come, const journal& in,
                                                        outgoing& into) const {
  auto queue = addresses_.port_at(come.to);
  if (queue && queue->is_proxy()) queue = queue->led.load();
  const auto room = queue ? room_in(*queue, come.letters) : std::nullopt;
  if (!room) return std::nullopt;
  if (*room == 0) return 0;
  std::vector<envelope_ptr> messages, encrypted;
  std::size_t size = 0;
  for (const auto& letter : std::span{come.letters}.first(*room)) {
    messages.push_back(letter.message);
    encrypted.push_back(letter.encrypted);
    size += letter.message->body().size();
  }
  const bool is_open =
      into.add_in_order(in, *queue, messages, encrypted, way_.node.now(), queue->claim_room(*room, size));
  return is_open ? *room : 0;
}

// A full mailbox takes them all the same, for it would hold up all other actors of its kind. A kind that the program has not
// added yet is waited for; a client that has gone is not.
std::size_t outbox_relay::take_for_actors(const parcel& come, const journal& in, outgoing& into) const {
  const auto now = way_.node.now();
  into.parcels.reserve(come.letters.size());
  into.writes.transfers.reserve(come.letters.size());
  std::size_t count = 0;
  for (const auto& letter : come.letters) {
    const auto actor = in.group() != group_id{} ? way_.node.actors->find_led(letter.actor)
                                                : way_.find({id_of_actor(letter.actor), {}, letter.actor});
    // The sender may not know yet that the group was split.
    if (actor && actor->group != in.group()) break;
    if (actor ? !into.add(in, *actor, letter.message, now, letter.encrypted)
              : !is_name_of_client(letter.actor))
      break;
    ++count;
  }
  return count;
}

}  // namespace posthorn::cluster
