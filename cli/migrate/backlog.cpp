#include "cli/migrate/backlog.hpp"

#include "base/answer_field.hpp"
#include "cli/migrate/link_setup.hpp"
#include "cli/migrate/plan_checks.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::migration {
namespace {

using queue_backlogs = std::map<object_name, queue_backlog>;

const char* why_not_linked(queue_class kind) {
  switch (kind) {
    case queue_class::stream: return "it is a stream";
    case queue_class::temporary: return "it is exclusive or auto-delete";
    case queue_class::of_plugin: return "it belongs to a plugin";
    case queue_class::movable: break;
  }
  return "Posthorn has no such queue; run `posthorn migrate` again";
}

queue_backlog source_side_of(const json::value& queue, const snapshot& source) {
  queue_backlog out{.name = name_of(queue)};
  const auto exact = source.ready.find(out.name);
  const bool is_exact = exact != source.ready.end();
  out.is_counted = class_of(queue) == queue_class::movable ? is_exact : part(queue, "messages").is_number();
  out.ready = is_exact ? exact->second : number_at(queue, "messages_ready");
  out.unacked = number_at(queue, "messages_unacknowledged");
  out.listed = number_at(queue, "messages");
  out.publish_rate = decimal_at(part(part(queue, "message_stats"), "publish_details"), "rate").value_or(0);
  return out;
}

void add_target_side(const json::value& there, const json::value& here, const mailbox_rules& rules,
                     queue_backlog& out) {
  out.is_linked = true;
  out.link_state = "missing";
  out.ready_here = number_at(here, "messages_ready");
  out.consumers_here = number_at(here, "consumers");
  const auto size = number_at(there, "message_bytes_ready") + number_at(here, "message_bytes_ready");
  out.fits = out.ready == 0 || (out.ready + out.ready_here <= rules.length_max.value_or(UINT64_MAX) &&
                                size <= rules.size_max.value_or(UINT64_MAX));
  // With a consumer here, the federation link moves the messages whenever the queue is empty.
  if (!out.fits && out.consumers_here == 0 && !out.has_shovel)
    out.why_stuck = "they would exceed its length limit here; start a consumer, or raise the limit";
}

void add_link(const json::value& row, const char* state_field, queue_backlog& out) {
  out.link_state = text_at(row, state_field);
  out.link_error = out.link_state == "running" ? "" : text_at(row, "last_error");
  if (text_at(row, "blocked_status") == "blocked") {
    out.link_state = "blocked";
    out.link_error = "the queue is full here, or Posthorn has an alarm";
  }
  out.forwarded += number_at(row, "forwarded");
  out.links[text_at(row, "id")] = {number_at(row, "forwarded"), number_at(row, "returned")};
  out.pending += number_at(row, "pending");
}

void add_links(const snapshot& target, queue_backlogs& queues) {
  for (const auto& row : target.federation_links) {
    const auto queue = queues.find({text_at(row, "vhost"), text_at(row, "queue")});
    if (queue != queues.end() && text_at(row, "upstream") == own_name) add_link(row, "status", queue->second);
  }
  const auto shovels = by_name(target.shovels);
  for (auto& [name, queue] : queues) {
    if (const auto row = shovels.find(shovel_name_of(name)); row != shovels.end())
      add_link(*row->second, "state", queue);
  }
}

void add_consumers(const snapshot& source, queue_backlogs& queues) {
  for (const auto& each : source.consumers) {
    const auto queue = queues.find(name_of(part(each, "queue")));
    if (queue == queues.end() || text_at(each, "consumer_tag").starts_with(own_name)) continue;
    const auto& channel = part(each, "channel_details");
    queue->second.consumers.push_back(text_at(channel, "user") + '@' + text_at(channel, "peer_host"));
  }
}

void add_clients(const vhost_names& vhosts, const snapshot& source, backlog& out) {
  for (const auto& each : source.connections) {
    if (!vhosts.contains(text_at(each, "vhost"))) continue;
    auto label = text_at(part(each, "client_properties"), "connection_name");
    // The command's own connections begin with the name, and those of its links contain it.
    if (label.find(own_name) == std::string::npos) {
      out.clients.push_back({name_of(each), text_at(each, "user"), std::move(label)});
    } else if (!label.starts_with(own_name)) {
      ++out.own_connection_count;
    }
  }
  for (const auto& each : source.parameters) {
    if (vhosts.contains(text_at(each, "vhost")) && is_user_link(each))
      out.source_links.push_back(text_at(each, "component") + ' ' + name_of(each).shown());
  }
}

std::string awaited_text(const queue_backlog& queue) {
  const auto start = "queue " + queue.name.shown();
  if (!queue.is_counted) return start + " does not answer on the source; is its node down?";
  return start + " has " + counted(queue.left(), "message") + ", " + std::to_string(queue.unacked) +
         " of them unacknowledged" +
         (queue.link_error.empty() ? "" : "; its link failed: " + queue.link_error);
}

}  // namespace

std::uint64_t queue_backlog::left() const noexcept { return std::max({ready, listed, pending}); }

backlog backlog_of(const vhost_names& vhosts, const snapshot& source, const snapshot& target) {
  backlog out{.is_outdated = !policies_to_link(vhosts, source, target).empty()};
  const auto linked = linked_queues(vhosts, source, target);
  const auto here = by_name(target.queues), parameters = by_name(target.parameters);
  auto policies = user_policies_of(target);
  queue_backlogs queues;
  for (const auto& [name, there] : by_name(source.queues)) {
    if (!vhosts.contains(name.vhost)) continue;
    auto& queue = queues[name] = source_side_of(*there, source);
    queue.has_shovel = parameters.contains(shovel_name_of(name));
    if (linked.contains(name)) {
      add_target_side(*there, *here.at(name), rules_for(*here.at(name), policies[name.vhost]), queue);
    } else {
      queue.why_stuck = why_not_linked(class_of(*there));
      out.is_outdated = out.is_outdated || class_of(*there) == queue_class::movable;
    }
  }
  add_links(target, queues);
  add_consumers(source, queues);
  for (auto& each : queues) out.queues.push_back(std::move(each.second));
  add_clients(vhosts, source, out);
  for (const auto& [name, exchange] : by_name(source.exchanges)) {
    if (const auto count = number_at(*exchange, "messages_delayed");
        count != 0 && vhosts.contains(name.vhost))
      out.delayed[name] = count;
  }
  return out;
}

drain_step next_step(const backlog& now, const finish_options& options) {
  drain_step out;
  vhost_names in_use;
  for (const auto& [connection, user, label] : now.clients) {
    in_use.insert(connection.vhost);
    out.clients.push_back("connection " + connection.shown() + " of user '" + user + '\'' +
                          (label.empty() ? "" : " (" + label + ')'));
  }
  for (const auto& each : now.source_links)
    out.clients.push_back(each + ", which does not run here until you delete it there");
  for (const auto& [name, count] : now.delayed)
    out.stuck.push_back(counted(count, "message") + " in exchange " + name.shown() +
                        ": they are not due yet");
  auto shovel_count =
      static_cast<std::size_t>(std::ranges::count(now.queues, true, &queue_backlog::has_shovel));
  for (const auto& queue : now.queues) {
    const bool is_with_clients = in_use.contains(queue.name.vhost) && queue.ready + queue.pending == 0 &&
                                 queue.listed <= queue.unacked;
    const auto messages = (queue.is_counted ? counted(queue.left(), "message") : "any messages") +
                          " in queue " + queue.name.shown();
    if (queue.is_counted && (queue.left() == 0 || is_with_clients)) {
      if (queue.left() != 0) out.clients.push_back(messages + ", delivered but not acknowledged");
      if (queue.has_shovel) out.drained.push_back(queue.name);
    } else if (!queue.why_stuck.empty()) {
      out.stuck.push_back(messages + ": " + queue.why_stuck);
    } else {
      out.awaited.push_back(awaited_text(queue));
      out.message_count += queue.left();
      if (queue.ready != 0 && queue.fits && !queue.has_shovel && shovel_count++ < shovels_max)
        out.to_shovel.push_back(queue.name);
    }
  }
  out.is_refused =
      (!out.clients.empty() && !options.ignores_clients) || (!out.stuck.empty() && !options.leaves_messages);
  return out;
}

}  // namespace posthorn::migration
