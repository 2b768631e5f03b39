#include "cluster/leads/journal_outboxes.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/outbox_order.hpp"
#include "broker/queues/port_factory.hpp"
#include "cluster/queues/traffic_transport.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>
#include <string>

namespace posthorn::cluster {

namespace {

std::string name_of_journal(const node_context& node, const journal* lead) {
  return journal_name(node.number, lead != nullptr ? lead->group() : group_id{});
}

bool is_delivered(queue_port& outbox) {
  const std::lock_guard guard{outbox.reserved_mutex};
  return outbox.reserved_count == 0 && outbox.outbox.is_empty;
}

}  // namespace

journal_outboxes::journal_outboxes(node_context& node, std::shared_ptr<journal> lead, sequence unused)
    : node_{node},
      lead_{std::move(lead)},
      unused_{unused},
      sender_hash_{lasting_hash(name_of_journal(node, lead_.get()) + " to ")} {}

mailbox_id journal_outboxes::outbox_for_queue(mailbox_id queue) const {
  return outbox_between(lasting_hash(std::to_string(queue.value), sender_hash_), outbox_for::queue);
}

mailbox_id journal_outboxes::outbox_for_actor(std::string_view name) const {
  std::string to{name.substr(0, name.find('/'))};
  const auto access = node_.access->snapshot();
  if (const auto* placed = access->placement_of(to); placed != nullptr && placed->is_sharded()) {
    // An outbox stalls at a kind that the leader lacks, which must not hold up the other kinds of the shard.
    to += '/' + std::to_string(access->group_of_actor(name).value);
  } else if (is_name_of_client(name)) {
    const auto home = node_.actors->home_of_actor(name);
    to += '/' + (home ? std::to_string(home->value) : std::string{});
  }
  return outbox_between(lasting_hash(to, sender_hash_), outbox_for::actors);
}

std::vector<mailbox_id> journal_outboxes::line_for(std::string_view actor) const {
  return outboxes_in_order(*node_.access->snapshot(), node_.number, lead_ ? lead_->group() : group_id{},
                           actor);
}

bool journal_outboxes::has_earlier_messages(mailbox_id id, std::string_view actor) const {
  const auto line = line_for(actor);
  const auto own = std::find(line.begin(), line.end(), id);
  return own != line.end() && std::any_of(line.begin(), own, [this](mailbox_id earlier) {
           const auto found = outboxes_.find(earlier);
           return found != outboxes_.end() && !is_delivered(*found->second.port);
         });
}

bool journal_outboxes::are_empty() const {
  return std::all_of(outboxes_.begin(), outboxes_.end(),
                     [](const auto& one) { return is_delivered(*one.second.port); });
}

journal_outboxes::outbox& journal_outboxes::open(mailbox_id id, recovered_mailbox recovered) {
  auto& one = outboxes_[id];
  if (one.port) return one;
  recovered.used = std::max(recovered.used, unused_);
  one.port = add_outbox(node_, *node_.actors->clients(), id, recovered, lead_);
  return one;
}

void journal_outboxes::go_on_with(mailbox_id id, const recovered_mailbox& recovered) { open(id, recovered); }

replication::way journal_outboxes::way_to(const queue_port& to, const envelope& message) {
  const auto& name = to.origin->name;
  if (!to.path.empty()) return {open(outbox_for_actor(name), {}).port, with_address(name, message)};
  auto& one = open(outbox_for_queue(to.id), {});
  if (!one.queue) one.queue = address_of(to);
  return {one.port, with_address(as_label(*one.queue), message)};
}

std::shared_ptr<queue_port> journal_outboxes::find(const queue_port& to) const {
  const auto found =
      outboxes_.find(to.path.empty() ? outbox_for_queue(to.id) : outbox_for_actor(to.origin->name));
  return found == outboxes_.end() ? nullptr : found->second.port;
}

std::vector<mailbox_id> journal_outboxes::missing_queues(const address_registry& addresses) {
  std::vector<mailbox_id> out;
  for (auto& [id, one] : outboxes_) {
    if (is_outbox_for_actors(id)) continue;
    if (!one.queue) {
      // The outbox itself reports a message that cannot be read.
      const auto first = node_.store.load(id, {{{1}, {UINT64_MAX}}, 1, 0, true, /*as_stored=*/true});
      if (!first || first->empty()) continue;
      if (const auto letter = decrypt_addressed(first->front().message, node_.store.keys()))
        one.queue = address_on(letter->to);
    }
    if (one.queue) one.queue = addresses.latest(std::move(*one.queue));
    if (one.queue && !addresses.port_at(*one.queue)) out.push_back(one.queue->id);
  }
  return out;
}

std::shared_ptr<queue_port> journal_outboxes::remove(mailbox_id queue) {
  // The outbox for a queue that was recovered has the id of its former mailbox.
  const auto found =
      std::find_if(outboxes_.begin(), outboxes_.end(), [&, id = outbox_for_queue(queue)](const auto& one) {
        return one.second.queue ? one.second.queue->id == queue : one.first == id;
      });
  if (found == outboxes_.end()) return nullptr;
  auto port = std::move(outboxes_.extract(found).mapped().port);
  port->close_to_others();
  port->post(queue_removed_now{port});
  return port;
}

std::vector<std::shared_ptr<queue_port>> journal_outboxes::ports() const {
  std::vector<std::shared_ptr<queue_port>> out;
  out.reserve(outboxes_.size());
  for (const auto& [id, one] : outboxes_) out.push_back(one.port);
  return out;
}

}  // namespace posthorn::cluster
