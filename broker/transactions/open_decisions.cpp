#include "broker/transactions/open_decisions.hpp"

#include "broker/transactions/participant.hpp"

#include <utility>

namespace posthorn::two_phase_commit {

void open_decisions::add(const decision_record& record) {
  all_.emplace(record.id, decision{record, in_.node.now()});
  in_.list(record);
}

void open_decisions::notify(const transaction_id& id) {
  auto& one = all_.at(id);
  for (const auto to : one.record.participants) {
    if (!one.called.insert(to).second) continue;
    call_journal(
        in_.node, to, bare_request(commit_step::commit, id),
        in_.callback([this, id, to](const result<commit_reply>& reply) { on_reply(id, to, reply); }));
  }
}

void open_decisions::notify_all() {
  for (const auto& [id, one] : all_) notify(id);
}

void open_decisions::when_finished(const transaction_id& id, std::function<void()> then) {
  const auto found = all_.find(id);
  if (found == all_.end()) return then();
  found->second.waiters.push_back(std::move(then));
}

void open_decisions::on_reply(const transaction_id& id, journal_key from, const result<commit_reply>& reply) {
  auto& one = all_.at(id);
  one.called.erase(from);
  if (!reply || reply->status != reply_status::done) {
    if (in_.node.now() - one.known_since < lost_journal_wait || !is_journal_lost(in_.node, from)) return;
    in_.node.log(node_context::severity::error,
                 "a committed transaction in vhost '" + one.record.vhost + "' may have lost its acks in " +
                     describe_journal(in_.node, from) + ", which is no longer in the cluster");
  }
  std::erase(one.record.participants, from);
  if (!one.record.participants.empty()) return in_.list(one.record);
  in_.unlist(one.record);
  in_.erase(
      one.record, [] {}, /*may_linger=*/true);
  const auto gone = all_.extract(id);
  for (const auto& then : gone.mapped().waiters) then();
}

}  // namespace posthorn::two_phase_commit
