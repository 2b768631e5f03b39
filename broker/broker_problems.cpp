// The broker gathers the problems of a node for its operators.
#include "access/held_copy.hpp"
#include "actors/supervisor.hpp"
#include "base/readable_text.hpp"
#include "broker/auth/auth_chain.hpp"
#include "broker/broker.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/journal/map_limit.hpp"
#include "broker/kafka/topic_problems.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/monitoring/kept_report.hpp"
#include "broker/monitoring/queue_problems.hpp"
#include "broker/publishing/service_subscriptions.hpp"
#include "broker/queues/loading/unread_queues.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "broker/transactions/transaction_manager.hpp"
#include "persist/lmdb/disk_write.hpp"
#include "persist/lmdb/lock_file.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

// An actor that has stopped after failures still runs, and may list its problem before its start is reported.
bool is_stopped_by_itself(const problem_list& problems, const std::string& path) {
  const auto known = problems.find(std::array{problem_kind::given_up}, path);
  return known && known->cause == stop_cause::repeated_failures;
}

bool goes_on(const problem& which, const supervisor& tree) {
  const auto now = tree.show(which.path);
  if (which.cause == stop_cause::group_ended) return true;
  if (!now) return false;
  if (which.cause == stop_cause::repeated_failures) return true;
  if (which.what == problem_kind::given_up) return now->state == child_state::failed;
  return now->figures && now->figures->busy_for > now->rules.handler_limit;
}

// Nobody answers for a group in a dynamic one: it leaves the tree, and only this problem tells of it.
void note_end_of_group(const supervision_event& last, const supervisor& tree, problem_list& problems) {
  const auto group = last.path.substr(0, last.path.rfind('/'));
  const auto above = tree.show(group.substr(0, group.rfind('/')));
  if (!above || above->how != strategy::dynamic) return;
  problems.begin(problem_kind::given_up, group,
                 std::string{end_of_group} + last.path.substr(group.size() + 1) + ": " + last.why.reason,
                 last.at, stop_cause::group_ended);
}

void find_ending_certificate(const node_context& node, std::vector<problem>& out) {
  const auto check = [&](std::int64_t end, const char* path, const std::string& which, const char* users) {
    constexpr std::int64_t hour = 3'600'000, day = 24 * hour;
    const auto left = end - node.clock.date();
    if (end == 0 || left >= 14 * day) return;
    const auto time =
        left < 2 * day ? std::to_string(left / hour) + " h" : std::to_string(left / day) + " days";
    out.push_back(
        {problem_kind::certificate, path,
         left < 0 ? which + " has expired, and " + users + " reject it" : which + " expires in " + time});
  };
  check(node.certificate_ends_at, "/", "the node's certificate", "clients");
  check(node.cluster_certificate_ends_at, "cluster", "the node's cluster certificate or its issuer",
        "other nodes");
}

// The store's errors name a mailbox by its id, and operators need the name of its queue.
void find_damaged_replicas(const broker& running, std::vector<problem>& out) {
  for (const auto& damaged : running.context().store.replicas().writer().scrub().damaged_groups()) {
    const auto& why = damaged.second;
    auto reason =
        "this node's replica of group " + std::to_string(damaged.first.value) + " is damaged: " + why;
    for (const auto& vhost : running.vhosts()) {
      vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
        if (queue->group != damaged.first) return;
        const auto mailbox = "mailbox " + std::to_string(queue->id.value);
        if (why.find(mailbox + ":") != std::string::npos || why.find(mailbox + " ") != std::string::npos)
          reason += " (queue " + in_quotes(queue->name) + " in vhost " + in_quotes(vhost->name()) + ")";
      });
    }
    out.push_back({problem_kind::replica_damaged, "/journal", std::move(reason)});
  }
}

}  // namespace

void broker::note_problem(const supervision_event& event) {
  using kind = supervisor_effects::event_kind;
  auto& problems = context().problems;
  switch (event.kind) {
    case kind::gave_up: return problems.begin(problem_kind::given_up, event.path, event.why.reason, event.at);
    case kind::overran:
      return problems.begin(problem_kind::handler_stuck, event.path, event.why.reason, event.at);
    case kind::stopped:
      if (const auto known = problems.find(std::array{problem_kind::given_up}, event.path);
          known && known->cause == stop_cause::group_ended)
        return;
      return problems.end(problem_kind::given_up, event.path);
    case kind::started:
    case kind::restarted:
      if (!is_stopped_by_itself(problems, event.path)) problems.end(problem_kind::given_up, event.path);
      return;
    case kind::escalated:
      if (!context().stopping && event.path.starts_with("/user/")) note_end_of_group(event, tree(), problems);
      return;
    case kind::failed:
    case kind::start_failed: return;
  }
}

std::optional<problem> broker::durability_problem() const {
  const auto& faults = settings_.faults;
  // A simulated node has no power to lose.
  if (settings_.simulated != nullptr || (!faults.skip_fsync && !faults.confirm_before_commit))
    return std::nullopt;
  return problem{problem_kind::not_durable, "/journal",
                 std::string{"CONFIRMED MESSAGES CAN BE LOST: faults."} +
                     (faults.skip_fsync ? "skip_fsync" : "confirm_before_commit") + " is set"};
}

std::vector<problem> broker::problems() const {
  const auto& node = context();
  auto out = actor_problems();
  if (node.removals_wait || lock_file_lacks_room())
    out.push_back(
        {problem_kind::journal, "/journal", "the disk is full, and acknowledgements cannot be saved"});
  for (auto& one : node.unread->problems()) out.push_back(std::move(one));
  find_damaged_replicas(*this, out);
  std::vector<low_restarts> low;
  tree().find_low_restarts(low);
  for (auto& one : low)
    out.push_back({problem_kind::restarts_low, std::move(one.path), std::move(one.reason)});
  for (auto& one : piles().find(node, vhosts())) out.push_back(std::move(one));
  find_kept_problems(vhosts(), out);
  node.discards.find_problems(out);
  node.quotas->find_problems(out);
  find_subscription_problems(node, out);
  auth_chain_->find_problems(out);
  if (node.others != nullptr) node.others->find_stalled_outboxes(node, out);
  find_topic_problems(node, vhosts(), out);
  find_stuck_transactions(node, out);
  find_ending_certificate(node, out);
  find_key_problems(node, out);
  if (const auto since = held_since(*access()))
    out.push_back({problem_kind::held_copy, "/",
                   "this is a restored copy, and its shovels, federation links and schedules do not run",
                   *since});
  for (auto& one : node.advice.of(problem_kind::unreplicated)) out.push_back(std::move(one));
  std::stable_sort(out.begin(), out.end(),
                   [](const problem& a, const problem& b) { return a.what < b.what; });
  if (auto worst = durability_problem()) out.insert(out.begin(), std::move(*worst));
  return out;
}

std::vector<problem> broker::actor_problems() const {
  auto& node = context();
  // Nobody says when these are over.
  for (const auto what : {problem_kind::given_up, problem_kind::handler_stuck}) {
    for (const auto& one : node.problems.of(what)) {
      if (!goes_on(one, tree())) node.problems.end(what, one.path);
    }
  }
  auto out = node.problems.by_reason();
  node.durable->find_problems(out);
  for (const auto& port : node.durable->dead_letter_queues()) {
    const working_port queue{*port};
    const auto count = std::min(queue->ready.load(), queue->unhandled_max.load());
    if (count == 0 || queue->is_proxy()) continue;
    out.push_back({problem_kind::dead_letters, queue->origin->name,
                   "durable actors have dead-lettered messages that need attention", 0, count, "/"});
  }
  for (const auto& [which, what] :
       {std::pair{resource::disk, problem_kind::disk}, {resource::memory, problem_kind::memory}}) {
    if (!alarms_.of(which).is_raised()) continue;
    auto reason = "publishers are blocked: low on " + std::string{to_string(which)};
    if (!alarms_.of(which).is_low) {
      reason += " (alarm raised manually)";
    } else if (which == resource::disk && is_limited_by_map(node, settings_.map_size)) {
      reason += " (the store has nearly reached store.map_size)";
    }
    out.insert(out.begin(), {what, "/", reason, 0, 1});
  }
  if (const auto hang = disk_write::find_hang()) {
    out.insert(out.begin(),
               {problem_kind::disk_hangs, "/journal",
                "the disk of the node " + in_quotes(node.node_name) + " hangs: a write to " + hang->file +
                    " has not returned for " + std::to_string(hang->duration.count() / 1000) + " s",
                node.clock.date() - hang->duration.count()});
  }
  return out;
}

}  // namespace posthorn
