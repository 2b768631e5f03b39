#include "broker/monitoring/queue_problems.hpp"

#include "access/session_queues.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <unordered_set>
#include <utility>

namespace posthorn {
namespace {

// A queue whose oldest message is younger than this, in milliseconds, only has a busy moment.
constexpr std::int64_t busy_moment = 5000;
constexpr double filling_seconds_max = 3600;
constexpr std::int64_t long_absence = 86'400'000;

struct piled_queue {
  const topology* within = nullptr;
  const queue_definition* queue = nullptr;
  std::uint64_t ready = 0;
  std::int64_t since = 0;            // by the node's clock for durations; 0: unknown
  bool has_waiting_letters = false;  // If set, `ready` counts the dead letters that wait in the queue.
};

struct nearest_limit {
  const char* key = "";
  std::uint64_t value = 0;
  double seconds_left = 0;
};

std::string counted_things(std::uint64_t count, const std::string& thing) {
  return std::to_string(count) + ' ' + thing + (count == 1 ? "" : "s");
}

std::string rough_time(std::int64_t seconds) {
  if (seconds < 120) return std::to_string(seconds) + " s";
  return seconds < 7200 ? std::to_string(seconds / 60) + " min" : std::to_string(seconds / 3600) + " h";
}

// Gives the limit that the queue reaches first at its present rate, if that is within an hour.
std::optional<nearest_limit> limit_ahead(const queue_port& port, const mailbox_rules& rules,
                                         std::uint64_t ready, std::int64_t now) {
  if (!rules.length_max && !rules.size_max) return std::nullopt;
  const auto rates = port.known_figures()->rates(now);
  const auto growth = rates[queue_event_count];
  if (rates[static_cast<std::size_t>(queue_event::published)] <= 0) return std::nullopt;
  std::optional<nearest_limit> out;
  const auto weigh = [&](const char* key, std::optional<std::uint64_t> limit, std::uint64_t used) {
    if (!limit || used == 0) return;
    const auto room =
        (static_cast<double>(*limit) / static_cast<double>(used) - 1) * static_cast<double>(ready);
    if (room >= 1 && growth <= 0) return;
    const auto seconds = room < 1 ? 0 : room / growth;
    if (seconds < (out ? out->seconds_left : filling_seconds_max)) out = nearest_limit{key, *limit, seconds};
  };
  weigh("max-length", rules.length_max, ready);
  weigh("max-length-bytes", rules.size_max, port.ready_size.load(std::memory_order_relaxed));
  return out;
}

std::string origin_of_limit(const node_context& node, const piled_queue& one, const nearest_limit& limit) {
  const auto vhost = node.access->snapshot()->find_vhost(one.within->vhost());
  const auto subject =
      port_of(*one.queue).is_quorum ? policy_subject::quorum_queue : policy_subject::classic_queue;
  for (const bool of_operator : {true, false}) {
    if (!vhost) break;
    const auto& policies = of_operator ? vhost->policies.of_operator : vhost->policies.ordinary;
    const auto* const applied = policies.match(subject, one.queue->name);
    const auto* const value = applied == nullptr ? nullptr : applied->definition.find(limit.key);
    if (value != nullptr && as_integer(*value) == static_cast<std::int64_t>(limit.value))
      return (of_operator ? "the operator policy " : "the policy ") + in_quotes(applied->name);
  }
  return "its arguments";
}

// Names the queues that others die into. A dead letter that keeps its own key may follow any binding of its exchange.
std::unordered_set<std::string> dead_letter_targets(const topology& within) {
  std::set<std::pair<std::string, std::string>> keyed;
  std::set<std::string> seen;
  within.for_each_queue([&](const queue_ptr& queue) {
    if (!queue->port || queue->of_actor) return;
    const auto rules = port_of(*queue).rules();
    if (!rules->dead_letter_exchange) return;
    if (rules->dead_letter_routing_key) {
      keyed.emplace(*rules->dead_letter_exchange, *rules->dead_letter_routing_key);
    } else {
      seen.insert(*rules->dead_letter_exchange);
    }
  });
  std::unordered_set<std::string> out;
  constexpr std::array<std::byte, 2> no_properties{};
  for (const auto& [name, key] : keyed) {
    std::vector<queue_ptr> reached;
    if (const auto* exchange = within.find_exchange(name))
      within.route(*exchange, key, no_properties, reached, {.is_first = true});
    for (const auto& queue : reached) out.insert(queue->name);
  }
  for (std::vector<std::string> open(seen.begin(), seen.end()); !open.empty();) {
    const auto* const exchange = within.find_exchange(open.back());
    open.pop_back();
    if (exchange == nullptr) continue;
    exchange->bindings.for_each([&](const std::string&, const binding_ptr& binding) {
      if (binding->kind == destination_kind::queue) {
        out.insert(binding->destination);
      } else if (seen.insert(binding->destination).second) {
        open.push_back(binding->destination);
      }
    });
  }
  return out;
}

// Returns the time since which the backlog has grown, or 0. The verdict of a queue that has fallen idle is out of date.
std::int64_t growing_since(const queue_port& port, std::int64_t now) {
  const auto& stats = *port.known_figures();
  const auto* const meter = stats.meter();
  if (meter == nullptr || now - meter->watched_at.load() >= backlog_growth::window) return 0;
  const auto depth = static_cast<std::int64_t>(port.ready.load() + port.held.load());
  return depth - meter->depth_before_growth.load() >= backlog_growth::messages_min
             ? meter->growing_since.load()
             : 0;
}

using piled_queues = std::map<problem_kind, std::vector<piled_queue>>;

void find_piled(const topology& within, const std::set<const queue_port*>& told, std::int64_t now,
                piled_queues& out) {
  std::optional<std::unordered_set<std::string>> targets;
  within.for_each_queue([&](const queue_ptr& queue) {
    if (!queue->port || queue->of_actor || queue->name == kept_queue) return;
    const working_port working{*queue};
    if (working->is_proxy()) return;
    const auto& port = *working;
    const auto ready = port.ready.load(std::memory_order_relaxed);
    const auto held = port.held.load(std::memory_order_relaxed);
    if (const auto dead = port.dead_waiting.load(std::memory_order_relaxed); dead != 0) {
      const bool is_full =
          port.rules()->at_least_once && ready + dead >= port.rules()->length_max.value_or(UINT64_MAX);
      out[is_full ? problem_kind::filling : problem_kind::stuck].push_back(
          {&within, queue.get(), dead, 0, true});
    }
    if (ready + held == 0 || port.stream || port.known_figures() == nullptr ||
        told.contains(&port_of(*queue)))
      return;
    const auto add = [&](problem_kind what, std::int64_t since) {
      out[what].push_back({&within, queue.get(), ready, since});
    };
    // Consumers without a prefetch limit take the whole backlog, so it may be unacked instead of ready.
    const auto add_if_growing = [&] {
      const auto since = port.consumers.load(std::memory_order_relaxed) == 0 ? 0 : growing_since(port, now);
      if (since != 0) out[problem_kind::growing].push_back({&within, queue.get(), ready + held, since});
    };
    if (ready == 0) return add_if_growing();
    const auto rules = port.rules();
    const auto head_since = port.head_since.load(std::memory_order_relaxed);
    const auto taken_at = port.known_figures()->taken_at();
    const auto is_long_ago = [&](std::int64_t at) {
      return at != 0 && now - at >= queue_problems::wait_max.count();
    };
    const bool is_filling = now - head_since >= busy_moment && limit_ahead(port, *rules, ready, now);
    if (is_filling) add(problem_kind::filling, 0);
    if (port.consumers.load(std::memory_order_relaxed) != 0) {
      // Messages wait beside consumers only if those have no room.
      if (held != 0 && is_long_ago(taken_at)) return add(problem_kind::stuck, taken_at);
      if (!is_filling) add_if_growing();
      return;
    }
    // Such a queue is a delay: its messages are meant to wait until they expire.
    if (rules->message_ttl && rules->dead_letter_exchange) return;
    if (!targets) targets = dead_letter_targets(within);
    if (targets->contains(queue->name) || queue->name == parking_queue)
      return add(problem_kind::dead_letters, head_since);
    const auto since = std::max(head_since, taken_at);
    if (!is_long_ago(since)) return;
    const bool is_absent = queue->name.starts_with(session_queue_prefix) && now - since >= long_absence;
    add(is_absent ? problem_kind::session_absent : problem_kind::nobody_takes, since);
  });
}

std::string reason_of_piled(const node_context& node, problem_kind what, const piled_queue& one,
                            std::int64_t now) {
  const working_port working{*one.queue};
  const auto& port = *working;
  const auto waiting = counted_things(one.ready, "message") + (one.ready == 1 ? " waits" : " wait");
  if (one.has_waiting_letters && !port.rules()->at_least_once)
    return waiting + " for room in queue " + in_quotes(kept_queue);
  if (one.has_waiting_letters) {
    return (what == problem_kind::filling ? "it is full: " : "") + waiting +
           " to be dead-lettered, because exchange " +
           in_quotes(port.rules()->dead_letter_exchange.value_or("")) +
           " has no route, or leads to a full queue";
  }
  if (what == problem_kind::dead_letters)
    return "contains dead letters from other queues that need attention";
  if (what == problem_kind::stuck) {
    return waiting + " behind " + std::to_string(port.held.load()) + " unacknowledged at " +
           counted_things(port.consumers.load(), "consumer") + ", with no acknowledgement for " +
           rough_time((now - one.since) / 1000);
  }
  if (what == problem_kind::growing) {
    const auto* const stats = port.known_figures();
    const auto* const meter = stats == nullptr ? nullptr : stats->meter();
    if (meter == nullptr) return waiting;  // this node has just lost the leadership
    const auto consumers = port.consumers.load();
    return "the backlog has grown from " + std::to_string(meter->depth_before_growth.load()) + " to " +
           counted_things(one.ready, "message") + " in " + rough_time((now - one.since) / 1000) +
           ": messages arrive faster than " + counted_things(consumers, "consumer") +
           (consumers == 1 ? " handles them" : " handle them");
  }
  if (what == problem_kind::session_absent) {
    return "the MQTT client of this session has been offline for at least " +
           rough_time((now - one.since) / 1000) + ": " + waiting + ", with " +
           counted_things(port.ready_size.load(), "byte");
  }
  if (what == problem_kind::nobody_takes) {
    auto last = port.last_consumer.load();
    // This node's clients leave their word at the proxy of a replicated queue.
    if (const auto own = port_of(*one.queue).last_consumer.load(); own && (!last || last->at < own->at))
      last = own;
    if (!last && port.is_replicated()) return waiting + "; it has no consumer";
    if (!last) return waiting + "; it has had no consumer since the node started";
    return waiting + "; its last consumer, " + last->who + ", left " + rough_time((now - last->at) / 1000) +
           " ago: " + last->why;
  }
  const auto limit = limit_ahead(port, *port.rules(), one.ready, now);
  if (!limit) return waiting;
  const auto seconds = static_cast<std::int64_t>(limit->seconds_left);
  return (seconds == 0 ? "it is full" : "it will be full in " + rough_time(seconds)) + ": " + waiting +
         ", and " + limit->key + " is " + std::to_string(limit->value) + " by " +
         origin_of_limit(node, one, *limit);
}

void name_the_fullest(const node_context& node, problem_kind what, std::vector<piled_queue>& all,
                      std::int64_t now, std::vector<problem>& out) {
  const auto named = std::min(all.size(), queue_problems::named_max);
  std::partial_sort(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(named), all.end(),
                    [](const piled_queue& a, const piled_queue& b) {
                      return std::tie(b.ready, a.queue->name) < std::tie(a.ready, b.queue->name);
                    });
  const auto count_of = [&](const piled_queue& one) {
    return what == problem_kind::dead_letters ? one.ready : 1;
  };
  for (const auto& one : std::span{all}.first(named)) {
    out.push_back({what, one.queue->name, reason_of_piled(node, what, one, now),
                   one.since == 0 ? 0 : node.clock.date_of(one.since), count_of(one), one.within->vhost()});
    if (!one.has_waiting_letters) continue;
    const working_port working{*one.queue};
    out.back().remedy = working->rules()->at_least_once
                            ? "declare the dead-letter exchange, and bind a queue with free room to it"
                            : "send back or delete the kept messages, and finish an upgrade of the cluster";
  }
  for (const auto& one : std::span{all}.subspan(named)) out.back().count += count_of(one);
  if (what == problem_kind::dead_letters && all.size() > named)
    out.back().reason += ", here and in " + counted_things(all.size() - named, "more queue");
}

}  // namespace

std::vector<problem> queue_problems::find(const node_context& node,
                                          const std::vector<std::shared_ptr<vhost_port>>& vhosts) {
  const auto has_backlog = [&](queue_type type) {
    const auto& all = node.figures.queues[static_cast<std::size_t>(type)];
    return all.ready.load() != 0 || all.held.load() >= backlog_growth::messages_min;
  };
  // The node has no total of waiting dead letters, but each of them has counted as a retry.
  const bool may_have_waiting_letters = node.counters.dead_letter_retries->value() != 0;
  if (!has_backlog(queue_type::classic) && !has_backlog(queue_type::quorum) && !may_have_waiting_letters)
    return {};
  const std::lock_guard guard{mutex_};
  const auto now = node.now();
  if (now < good_until_) return found_;
  std::set<const queue_port*> told;  // the actors' problems have these
  for (const auto& port : node.durable->dead_letter_queues()) told.insert(port.get());
  std::vector<topology_ptr> snapshots;
  piled_queues piled;
  std::size_t queue_count = 0;
  for (const auto& vhost : vhosts) {
    const auto& within = *snapshots.emplace_back(vhost->snapshot());
    queue_count += within.queue_count();
    find_piled(within, told, now, piled);
  }
  found_.clear();
  for (auto& [what, all] : piled) name_the_fullest(node, what, all, now, found_);
  good_until_ = now + static_cast<std::int64_t>(queue_count / 1000 * 100);
  return found_;
}

}  // namespace posthorn
