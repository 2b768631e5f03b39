#include "cluster/standby/causal_cut.hpp"

#include "broker/interfaces/causal_stamps.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/decoded_change.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

std::uint64_t snapshot_index_of(const group_state& log) { return log.snapshot ? log.snapshot->index : 0; }

bool lacks_cause(const received_log& in, log_position cause) {
  const auto base = snapshot_index_of(in.log);
  if (!in.is_used || in.log.marks.lacks_store || cause.index <= base) return false;
  const auto& entries = in.log.entries;
  return cause.index - base > entries.size() || entries[cause.index - base - 1]->term != cause.term;
}

template <class MustWait>
std::size_t count_before_waiting(group_id group, const received_log& one, const MustWait& must_wait) {
  const auto& entries = one.log.entries;
  const auto base = snapshot_index_of(one.log);
  // The store cannot take back a change that it has got from a copy, or after too long a wait.
  if (one.log.marks.lacks_store || one.stored_index < base || must_wait(one.stored_stamp))
    return entries.size();
  change_joiner joiner;
  std::size_t complete_count = one.stored_index - base;
  for (auto next = complete_count; next < entries.size(); ++next) {
    const auto change = joiner.add(entries[next]);
    if (change && must_wait(stamp_in(group, change))) return complete_count;
    if (entries[next]->rest == 0) complete_count = next + 1;
  }
  return entries.size();
}

}  // namespace

// The store reports a change that cannot be decoded.
std::optional<log_stamp> stamp_in(group_id group, const change_ptr& change) {
  const auto decoded = posthorn::decode_change(change, 0);
  if (!decoded || decoded->batches.empty()) return std::nullopt;
  for (const auto& one : decoded->batches.back().with.records) {
    if (one.of == receipts_of(group) && one.key == stamp_record_key) return log_stamp::read(one.value);
  }
  return std::nullopt;
}

bool cut_to_causes(std::map<group_id, received_log>& all, std::uint64_t cluster,
                   std::uint64_t metadata_index) {
  const auto is_missing = [&all](const auto& cause) {
    const auto found = all.find(cause.first);
    return found != all.end() && lacks_cause(found->second, cause.second);
  };
  const auto must_wait = [&](const std::optional<log_stamp>& stamp) {
    return stamp && stamp->cluster == cluster &&
           (stamp->metadata_index > metadata_index || std::ranges::any_of(stamp->groups, is_missing));
  };
  for (auto& [group, one] : all) one.log.entries.resize(count_before_waiting(group, one, must_wait));
  return std::ranges::none_of(all, [&must_wait](const auto& entry) {
    const auto& one = entry.second;
    const bool is_empty =
        one.log.marks.lacks_store || snapshot_index_of(one.log) + one.log.entries.size() == 0;
    return one.is_used && (is_empty || must_wait(one.stored_stamp));
  });
}

}  // namespace posthorn::cluster
