#include "management/api/definitions/policy_losses.hpp"

#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/stream_arguments.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>

namespace posthorn::http {
namespace {

// The limits that erase messages which a queue already has. A TTL is none, because queued messages keep their expiry time.
struct erasing_limits {
  std::optional<std::uint64_t> length{}, size{};
  std::optional<std::chrono::milliseconds> idle_time{}, age{};

  friend bool operator==(const erasing_limits&, const erasing_limits&) = default;
};

erasing_limits erasing_limits_of(const queue_definition& queue, const field_table& arguments,
                                 const vhost_policies& policies) {
  const auto subject = policy_subject_of(arguments);
  const auto definition = posthorn::apply(policies, subject, queue.name).definition;
  if (subject == policy_subject::stream) {
    const auto rules = stream_rules_of(effective_arguments(arguments, definition));
    return {.size = rules.size_max, .age = rules.age_max};
  }
  const auto rules = effective_rules(arguments, definition);
  if (rules.on_overflow != mailbox_rules::overflow::drop_head || rules.dead_letter_exchange)
    return {.idle_time = rules.expires};
  return {.length = rules.length_max, .size = rules.size_max, .idle_time = rules.expires};
}

template <class Limit>
std::optional<Limit> limit_if_lower(const std::optional<Limit>& after, const std::optional<Limit>& before) {
  return after && (!before || *after < *before) ? after : std::nullopt;
}

std::uint64_t messages_beyond(const erasing_limits& lower, const queue_summary& queue) {
  const auto waiting = queue.messages_ready + queue.messages_delayed;
  if (lower.idle_time && queue.consumers == 0)
    return waiting + queue.messages_unacknowledged + queue.messages_dead_waiting;
  // A stream keeps its last segment.
  if (queue.stream && queue.stream->segments <= 1) return 0;
  if (lower.age || (lower.size && queue.message_bytes > *lower.size)) return waiting;
  return lower.length ? waiting - std::min(waiting, *lower.length) : 0;
}

}  // namespace

void policy_losses::add(const call& asked, const std::string& vhost, const vhost_policies& after) {
  const auto entry = asked.access->find_vhost(vhost);
  const auto within = find_topology(asked, vhost);
  if (!entry || !within) return;
  std::map<std::string, erasing_limits, std::less<>> lowered;
  within->for_each_queue([&](const queue_ptr& queue) {
    if (queue->of_actor || queue->is_hidden() || queue->name == kept_queue ||
        queue->role != stream_role::plain)
      return;
    auto decoded = decode_table(std::as_bytes(std::span{queue->arguments}));
    const auto arguments = decoded ? std::move(*decoded) : field_table{};
    const auto now = erasing_limits_of(*queue, arguments, entry->policies);
    const auto then = erasing_limits_of(*queue, arguments, after);
    const erasing_limits lower{limit_if_lower(then.length, now.length), limit_if_lower(then.size, now.size),
                               limit_if_lower(then.idle_time, now.idle_time),
                               limit_if_lower(then.age, now.age)};
    if (lower != erasing_limits{}) lowered.emplace(queue->name, lower);
  });
  if (lowered.empty()) return;
  const auto is_lowered = [&lowered](std::string_view name) { return lowered.contains(name); };
  const auto found = asked.node.broker.list_queues(vhost, {.chosen = is_lowered, .with_actors = false});
  if (!found) return;
  for (const auto& queue : found->queues) {
    const bool is_uncounted = queue.state == "starting" || queue.state == "damaged" || queue.state == "down";
    const auto count = is_uncounted ? 0 : messages_beyond(lowered.at(queue.name), queue);
    if (count == 0 && !is_uncounted) continue;
    messages_ += count;
    if (is_uncounted) ++uncounted_queues_;
    if (queues_++ == 0) first_queue_ = queue.name;
  }
}

boost::json::object policy_losses::to_json() const {
  boost::json::object out{
      {"messages", messages_}, {"queues", queues_}, {"uncounted_queues", uncounted_queues_}};
  out["first_queue"] = queues_ == 0 ? boost::json::value(nullptr) : boost::json::value(text_of(first_queue_));
  return out;
}

void answer_with_counts(const call& asked, const responder& answer,
                        std::function<response(const call&)> plan) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(plan(asked));
  const auto run = [plan = std::move(plan)](const call& again, const responder& to) { to(plan(again)); };
  cluster->survey([later = postponed(run, asked), answer] { later(answer); });
}

}  // namespace posthorn::http
