#include "persist/replicas/mailbox_salvage.hpp"

#include "mailbox/queue/transaction_records.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "persist/replicas/replica_view.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>

namespace posthorn {

namespace {

void erase_remains(log_remains& from, sequence_range range) {
  if (range.last < range.first) return;
  from.messages.erase(from.messages.lower_bound(range.first), from.messages.upper_bound(range.last));
  from.erased.add(range);
}

bool publishes_in_transaction(const carried_batch& batch) {
  return !batch.messages.empty() &&
         std::ranges::any_of(batch.with.records, [](const auto& one) { return is_transaction_key(one.key); });
}

// The erasures of a batch that moves messages are ignored, because the copies may be lost.
result<void> add_remains(const carried_batch& batch, bool moves, std::map<mailbox_id, log_remains>& to) {
  for (const auto& one : batch.messages) {
    moves = moves || one.mailbox != batch.mailbox;
    const auto its = to.find(one.mailbox);
    if (its == to.end()) continue;
    auto message = envelope::read_stored(one.bytes);
    if (!message) return message.error();
    its->second.messages[one.at] = {one.at, std::move(*message), one.expires_at};
    its->second.used = std::max(its->second.used, one.at);
  }
  const auto its = to.find(batch.mailbox);
  if (its == to.end() || moves) return {};
  for (const auto& range : batch.erasures) erase_remains(its->second, range);
  for (const auto& part : batch.with.binned) {
    for (const auto& range : part.sequences.ranges()) erase_remains(its->second, range);
  }
  return {};
}

}  // namespace

result<std::map<mailbox_id, log_remains>> read_log_remains(
    std::span<const std::shared_ptr<const std::string>> changes, const std::set<mailbox_id>& wanted,
    std::int64_t clock_ahead) {
  std::map<mailbox_id, log_remains> out;
  for (const auto id : wanted) out[id];
  for (const auto& bytes : changes) {
    const auto change = decode_change(bytes, clock_ahead);
    if (!change) return change.error();
    bool moves = false;
    for (const auto& batch : change->batches) {
      // The acks of a transaction are batches of their own, which follow its messages.
      moves = publishes_in_transaction(batch) || (moves && batch.messages.empty());
      if (const auto added = add_remains(batch, moves, out); !added) return added.error();
    }
  }
  return out;
}

result<sequence_set> stored_sequences(const replicas& store, mailbox_id id) {
  sequence_set out;
  mailbox_extract unwritten{id};
  const auto stored = store.writer().snapshot([&](const replica_writer::group_map& groups) {
    for (const auto& [group, its] : groups) {
      const auto found = its.mailboxes().find(id);
      if (found == its.mailboxes().end()) continue;
      unwritten.delta = found->second.delta;
      for (const auto& [at, message] : found->second.messages) out.add({at, at});
    }
  });
  if (!stored) return stored.error();
  const auto read =
      replica_view{*stored, unwritten}.each_outline({{0}, sequence_end}, [&out](const message_outline& one) {
        out.add({one.at, one.at});
      });
  if (!read) return read.error();
  return out;
}

result<mailbox_salvage> mailbox_salvage::open(const replicas& store, mailbox_id id, log_remains of_log,
                                              sequence_set taken) {
  const auto used = store.used(id);
  if (!used) return used.error();
  const auto bin = store.bin_of(id);
  if (!bin) return bin.error();
  mailbox_salvage out;
  out.id_ = id;
  out.log_ = std::move(of_log);
  out.log_.used = std::max(out.log_.used, *used);
  for (const auto& entry : *bin) out.log_.erased.add(entry.sequences);
  out.taken_ = std::move(taken);
  return out;
}

result<std::vector<loaded_message>> mailbox_salvage::next(const replicas& store) {
  std::vector<loaded_message> stored;
  if (from_ != sequence_end) {
    auto read = store.load(id_, {{taken_.first_outside(from_), sequence_end},
                                 load_request::count_most,
                                 load_request::size_most,
                                 true});
    if (!read) return read.error();
    stored = std::move(*read);
    from_ = stored.empty() ? sequence_end : sequence{stored.back().at.value + 1};
  }
  std::map<sequence, loaded_message> all;
  // The end of a log takes a few megabytes at most.
  while (!log_.messages.empty() && log_.messages.begin()->first < from_) {
    auto one = log_.messages.extract(log_.messages.begin());
    if (!taken_.contains(one.key())) all.insert(std::move(one));
  }
  for (auto& one : stored) {
    if (taken_.contains(one.at) || log_.erased.contains(one.at)) continue;
    committed_.add({one.at, one.at});
    all[one.at] = std::move(one);
  }
  std::vector<loaded_message> out;
  out.reserve(all.size());
  for (auto& [at, one] : all) out.push_back(std::move(one));
  return out;
}

}  // namespace posthorn
