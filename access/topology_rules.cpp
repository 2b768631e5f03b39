#include "access/topology_rules.hpp"

#include "access/limits.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/topics.hpp"

#include <span>
#include <utility>
#include <variant>

namespace posthorn {

namespace {

std::size_t limited_queue_count(const topology& where) {
  return where.queue_count() - (where.find_queue(kept_queue) != nullptr ? 1U : 0U);
}

// The limit is the last thing that is looked at, and only if there would be one more queue [amqp 19].
std::optional<refusal> declare_within_limit(topology& next, const vhost_entry* rules,
                                            const declare_queue& command, topology::changes& changes) {
  if (rules == nullptr || !rules->what.limits.queues_max || command.name == kept_queue ||
      next.find_queue(command.name) != nullptr) {
    return next.on(command, changes);
  }
  const auto before = next;
  const auto changes_before = changes.size();
  auto refused = next.on(command, changes);
  if (refused || changes.size() == changes_before) return refused;
  auto full = check_queue(rules->what.limits, limited_queue_count(before), command.name, before.vhost());
  if (full) {
    next = before;
    changes.erase(changes.begin() + static_cast<std::ptrdiff_t>(changes_before), changes.end());
  }
  return full;
}

// Each partition counts as a queue.
std::optional<refusal> declare_topic_within_limit(topology& next, const vhost_limits& limits,
                                                  const declare_exchange& command,
                                                  topology::changes& changes) {
  auto trial = next;
  topology::changes made;
  if (auto refused = trial.on(command, made)) return refused;
  if (trial.queue_count() > next.queue_count()) {
    const auto& last = *std::get<queue_added>(made.back()).queue;
    if (auto full = check_queue(limits, limited_queue_count(trial) - 1, last.name, next.vhost())) return full;
  }
  next = std::move(trial);
  changes.insert(changes.end(), made.begin(), made.end());
  return std::nullopt;
}

}  // namespace

std::optional<refusal> decide(topology& next, const vhost_entry* rules, const topology_command& command,
                              topology::changes& changes) {
  if (const auto* declare = std::get_if<declare_queue>(&command))
    return declare_within_limit(next, rules, with_default_type(*declare, rules), changes);
  if (const auto* declare = std::get_if<declare_exchange>(&command);
      declare != nullptr && rules != nullptr && kafka::declares_topic(*declare))
    return declare_topic_within_limit(next, rules->what.limits, *declare, changes);
  return std::visit([&](const auto& c) { return next.on(c, changes); }, command);
}

declare_queue with_default_type(declare_queue command, const vhost_entry* rules) {
  if (rules == nullptr || !rules->what.default_queue_type) return command;
  const auto& type = *rules->what.default_queue_type;
  if (type != "classic" && (!command.durable || command.exclusive || command.auto_delete)) return command;
  auto arguments = decode_table(std::as_bytes(std::span{command.arguments}));
  if (!arguments || arguments->contains("x-queue-type")) return command;
  arguments->add("x-queue-type", field_value::of_string(type));
  std::string encoded;
  encode_table(*arguments, encoded);
  command.arguments = encoded.substr(4);  // behind its length
  return command;
}

bool is_there(const topology& where, const topology_command& command) {
  if (const auto* exchange = std::get_if<declare_exchange>(&command))
    return where.find_exchange(exchange->name) != nullptr;
  if (const auto* queue = std::get_if<declare_queue>(&command))
    return where.find_queue(queue->name) != nullptr;
  return !std::holds_alternative<bind>(command);
}

refusal being_deleted(const std::string& vhost) {
  return {refusal::kind::not_allowed, "vhost " + quoted_name(vhost) + " is being deleted"};
}

}  // namespace posthorn
