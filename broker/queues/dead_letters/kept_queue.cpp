#include "broker/queues/dead_letters/kept_queue.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/queues/writing/guarded_receivers.hpp"
#include "broker/queues/writing/target_capacity.hpp"

#include <string>
#include <utility>

namespace posthorn {

namespace {

bool has_room_to_keep(const journal& from, queue_port& kept, keep_reason reason, std::int64_t now) {
  if (capacity_of(from, kept, now) != capacity::free) return false;
  if (!is_stray(reason)) return true;
  // A proxy shows the size that the queue's node has reported last.
  const working_port working{kept};
  std::uint64_t size = working->coming_size + working->ready_size;
  if (const auto outbox = outbox_between_ports(from, kept)) size += outbox->coming_size + outbox->outbox.size;
  return size < stray_size_max(*kept.rules());
}

}  // namespace

keep_outcome keep(node_context& node, vhost_port& vhost, const journal& from, outgoing& next,
                  const envelope& message, const keeping& why, std::int64_t now) {
  const auto queue = want_kept_queue(node, vhost);
  if (!queue) return is_upgraded_everywhere(node.schema) ? keep_outcome::not_yet : keep_outcome::no_room;
  auto& port = port_of(*queue);
  if (!has_room_to_keep(from, port, why.reason, now)) return keep_outcome::no_room;
  const auto letter = make_kept_letter(message, why, std::chrono::seconds{node.clock.date_of(now) / 1000});
  // An administrator deletes the queue just now.
  if (!next.add(from, port, letter, now)) return keep_outcome::not_yet;
  next.claim_capacity(*letter);
  return keep_outcome::kept;
}

bool is_kept_without_queue(const envelope& message) noexcept {
  const auto name = message.routing_key();
  return message.persistent() && message.exchange().empty() && !name.starts_with("amq.") &&
         !is_name_of_client(name);
}

envelope_ptr make_stray_letter(const node_context& node, const envelope_ptr& message, keep_reason reason) {
  expects(is_stray(reason), "no queue has had the message");
  const auto* const text = reason == keep_reason::no_queue ? "no queue or actor had this name"
                                                           : "the queue or actor was full or unavailable";
  return make_kept_letter(*without_private_key(message), {reason, message->routing_key(), text},
                          std::chrono::seconds{node.clock.date() / 1000});
}

queue_ptr find_kept_queue(const vhost_port& vhost) {
  const auto where = vhost.snapshot();
  const auto* const found = where->find_queue(kept_queue);
  return found != nullptr && (*found)->port ? *found : nullptr;
}

queue_ptr want_kept_queue(node_context& node, vhost_port& vhost) {
  if (auto queue = find_kept_queue(vhost)) return queue;
  if (!is_upgraded_everywhere(node.schema) || vhost.declares_kept_queue.exchange(true)) return nullptr;
  vhost.post(import_topology{{kept_queue_declaration()}, [weak = vhost.weak_from_this()](const auto&) {
                               if (const auto alive = weak.lock()) alive->declares_kept_queue = false;
                             }});
  return nullptr;
}

// It names its type, so that the virtual host's default does not apply.
declare_queue kept_queue_declaration() {
  std::string arguments;
  encode_table({{"x-queue-type", field_value::of_string("classic")}}, arguments);
  declare_queue command;
  command.name = kept_queue;
  command.durable = command.server_named = true;
  command.arguments = arguments.substr(sizeof(std::uint32_t));
  return command;
}

}  // namespace posthorn
