#include "broker/transactions/journal_calls.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/interfaces/replication.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::two_phase_commit {

namespace {

// All successors of a split shard inherit its records. Only the first one serves its transactions.
journal_key current_journal(const node_context& node, journal_key which) {
  if (which.group == group_id{}) return which;
  const auto access = node.access->snapshot();
  if (access->find_group(which.group) != nullptr) return which;
  std::shared_ptr<const group_record> first;
  for (const auto& one : access->groups()) {
    const bool is_successor =
        std::find(one->ancestors.begin(), one->ancestors.end(), which.group) != one->ancestors.end();
    if (is_successor && (!first || one->range.first < first->range.first)) first = one;
  }
  return first ? journal_key{first->id, {}} : which;
}

// A backup must not contain a record without the records in other journals that led to it.
bool links_records(const commit_request& request) {
  if (request.step == commit_step::prepare) return !request.part.queues.empty();
  if (request.step == commit_step::decide) return !request.participants.empty();
  return request.step != commit_step::release;
}

std::chrono::seconds timeout_of_step(commit_step step) {
  return std::chrono::seconds{step == commit_step::decide ? 60 : 5};
}

call_payload payload_for(const node_context& node, journal_key to, const request_ptr& request) {
  const bool is_local =
      node.groups == nullptr ||
      (to.group == group_id{} ? to.node == node.number : node.groups->leader_of(to.group) == node.number);
  if (is_local) return {{}, {}, request};
  call_payload out{encode_request(*request)};
  for (const auto& one : request->targets)
    out.messages.insert(out.messages.end(), one.messages.begin(), one.messages.end());
  return out;
}

}  // namespace

request_ptr bare_request(commit_step step, const transaction_id& id) {
  auto out = std::make_shared<commit_request>();
  out->step = step;
  out->part.id = id;
  return out;
}

void call_journal(node_context& node, journal_key to, const request_ptr& request,
                  std::function<void(result<commit_reply>)> then) {
  to = current_journal(node, to);
  node.calls->call(
      to, call_service::queues, payload_for(node, to, request),
      links_records(*request) ? leader_calls::in_backup::fails : leader_calls::in_backup::goes_on,
      [then = std::move(then)](const result<call_payload>& reply) {
        then(reply ? decode_reply(reply->bytes) : result<commit_reply>{reply.error()});
      },
      timeout_of_step(request->step));
}

bool is_journal_lost(const node_context& node, journal_key which) {
  if (node.others == nullptr) return which != journal_key{{}, node.number};
  if (lease_of(node.schema) != lease_state::held) return false;
  if (which.group == group_id{}) return node.others->name_of(which.node).empty();
  const auto group = current_journal(node, which).group;
  return node.access->snapshot()->find_group(group) == nullptr;
}

bool is_journal_down(const node_context& node, journal_key which) {
  if (node.others == nullptr) return false;
  const auto is_down = [&node](node_number one) { return one != node.number && !node.others->is_up(one); };
  if (which.group == group_id{}) return is_down(which.node);
  const auto voters = node.groups->replicas_of(which.group);
  return !voters.empty() && 2 * std::count_if(voters.begin(), voters.end(), is_down) >= std::ssize(voters);
}

bool is_journal_splitting(const node_context& node, journal_key which) {
  const auto access = node.access->snapshot();
  const auto* const group = access->find_group(which.group);
  return group != nullptr ? group->pieces != 0 : current_journal(node, which) != which;
}

std::string describe_journal(const node_context& node, journal_key which) {
  if (which.group != group_id{}) return "Raft group " + std::to_string(which.group.value);
  const auto name = node.others != nullptr ? node.others->name_of(which.node) : node.node_name;
  return "node " + (name.empty() ? std::to_string(which.node.value) : "'" + name + "'");
}

}  // namespace posthorn::two_phase_commit
