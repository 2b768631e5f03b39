#include "cluster/recovery/last_decisions.hpp"

#include "broker/transactions/journal_calls.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "persist/store/stored_transactions.hpp"

#include <utility>
#include <variant>

namespace posthorn::cluster {

namespace {

result<std::vector<transaction_record>> transactions_in_replica(const node_context& node, group_id group,
                                                                const replica_end& end) {
  auto out = read_transaction_records(node.store, group);
  if (!out) return out;
  for (const auto& bytes : end.changes) {
    const auto change = posthorn::decode_change(bytes, node.clock.cluster_ahead());
    if (!change) return change.error();
    for (const auto& batch : change->batches) {
      for (const auto& one : batch.with.records) {
        if (one.of != receipts_of(group) || !is_transaction_key(one.key) || one.value.empty()) continue;
        auto record = read_transaction_record(one.key, one.value);
        if (!record) return record.error();
        out->push_back(std::move(*record));
      }
    }
  }
  return out;
}

}  // namespace

last_decisions::last_decisions(node_context& node, group_id group, const replica_end& end)
    : node_{node}, began_at_{node.now()} {
  const auto records = transactions_in_replica(node, group, end);
  if (!records) {
    node.on_store_failure("cannot read from the store: transactions: " + records.error().text);
    return;
  }
  for (const auto& record : *records) {
    const auto* const decision = std::get_if<decision_record>(&record);
    if (decision == nullptr) continue;
    for (const auto to : decision->participants) {
      const auto& one = notices_.emplace_back(std::make_shared<notice>());
      one->id = decision->id;
      one->to = to;
    }
  }
}

bool last_decisions::deliver() {
  using namespace two_phase_commit;
  // A participant may be a lost group too, which waits for this one. The time is in milliseconds.
  constexpr std::int64_t wait_max = 600'000;
  std::erase_if(notices_, [this](const auto& one) {
    return one->is == notice::stage::done || is_journal_lost(node_, one->to);
  });
  for (const auto& one : notices_) {
    if (one->is != notice::stage::unsent) continue;
    one->is = notice::stage::sent;
    call_journal(
        node_, one->to, bare_request(commit_step::commit, one->id), [one](const result<commit_reply>& reply) {
          one->is =
              reply && reply->status == reply_status::done ? notice::stage::done : notice::stage::unsent;
        });
  }
  return notices_.empty() || node_.now() - began_at_ > wait_max;
}

}  // namespace posthorn::cluster
