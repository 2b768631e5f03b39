#include "broker/transactions/commit_plan.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/topology/late_mailbox.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn::two_phase_commit {

namespace {

struct journal_share {
  request_ptr request = std::make_shared<commit_request>();
  std::size_t answer_count = 0, range_count = 0, size = 0;
  bool has_durable_source = false, has_durable_target = false;
};
using journal_shares = std::map<journal_key, journal_share>;

void add_source_share(journal_shares& shares, transaction_work::source& source) {
  if (source.answers.empty()) return;
  const auto& port = port_of(*source.queue);
  auto& share = shares[journal_key_of(port)];
  share.has_durable_source = share.has_durable_source || port.durable;
  for (const auto& answer : source.answers) {
    share.range_count += answer.which.size();
    for (const auto range : answer.which) share.answer_count += range.last.value - range.first.value + 1;
  }
  share.request->part.queues.push_back({port.id, port.origin->name, std::move(source.answers)});
}

void address_to_late_mailbox(node_context& node, const std::string& vhost, transaction_work::target& target) {
  const auto* const late = late_mailbox_behind(*target.queue);
  const auto host = late != nullptr ? node.access->follow.find_vhost(vhost) : nullptr;
  auto found = host ? late->find(*host) : nullptr;
  if (!found) return;
  target.queue = std::move(found);
  late->count(node, target.messages.size());
}

// Returns false for an actor whose kind is unknown, and for a late mailbox that could not be declared.
bool add_target_share(node_context& node, journal_shares& shares, transaction_work::target& target) {
  if (target.messages.empty()) return true;
  auto port = receiving_port(node, *target.queue);
  if (port->is_forwarding_port()) return false;
  if (auto successor = port->successor.load().lock()) port = std::move(successor);
  auto& share = shares[journal_key_of(*port)];
  share.has_durable_target = share.has_durable_target || port->durable;
  const auto& name = port->origin->name;
  commit_target made{port->path.empty() ? port->id : id_of_actor(name), name, {}, std::move(target.messages)};
  made.sizes.reserve(made.messages.size());
  for (const auto& one : made.messages) {
    made.sizes.push_back(message_size::of(*one));
    share.size += one->bytes().size();
  }
  share.request->targets.push_back(std::move(made));
  return true;
}

std::optional<refusal> check_commit_limits(const journal_shares& shares) {
  std::size_t size = 0, range_count = 0;
  for (const auto& [key, one] : shares) {
    size += one.size;
    range_count += one.range_count;
  }
  if (size > commit_size_max) {
    return refusal{refusal::kind::not_allowed, "the transaction puts more than " +
                                                   std::to_string(commit_size_max >> 20U) +
                                                   " MiB into its queues: commit more often"};
  }
  if (range_count > answer_range_count_max) {
    return refusal{refusal::kind::not_allowed, "the transaction acknowledges more than " +
                                                   std::to_string(answer_range_count_max) +
                                                   " separate ranges of messages: commit more often"};
  }
  return std::nullopt;
}

// The coordinator's answers need no prepare, and a Raft group outlives a node. A node without durable queues
// can be forgotten without --force, so it comes last.
journal_key choose_coordinator(const journal_shares& shares) {
  const auto rank = [](const journal_shares::value_type& one) {
    const auto& its = one.second;
    return std::tuple{its.has_durable_source, one.first.group != group_id{},
                      its.has_durable_source || its.has_durable_target, its.answer_count, its.size};
  };
  return std::ranges::max_element(shares, {}, rank)->first;
}

}  // namespace

std::variant<commit_plan, refusal> plan_commit(node_context& node, transaction_work work) {
  journal_shares shares;
  for (auto& one : work.sources) add_source_share(shares, one);
  for (auto& one : work.targets) {
    address_to_late_mailbox(node, work.vhost, one);
    if (!add_target_share(node, shares, one))
      return refusal{refusal::kind::precondition_failed, port_of(*one.queue).described + " is not available"};
  }
  if (auto excess = check_commit_limits(shares)) return std::move(*excess);
  if (shares.empty()) shares.try_emplace(journal_key{{}, node.number});
  commit_plan out{choose_coordinator(shares)};
  out.decide = shares.at(out.coordinator).request;
  out.is_abandoned = std::move(work.is_abandoned);
  out.decide->step = commit_step::decide;
  for (auto& [key, share] : shares) {
    auto& request = *share.request;
    request.part.vhost = work.vhost;
    request.part.coordinator = out.coordinator;
    if (key == out.coordinator) continue;
    if (!request.part.queues.empty()) out.decide->participants.push_back(key);
    for (auto& one : request.targets)
      out.decide->targets.push_back({one.id, one.name, one.sizes, std::exchange(one.messages, {})});
    out.prepares.emplace(key, share.request);
  }
  return out;
}

}  // namespace posthorn::two_phase_commit
