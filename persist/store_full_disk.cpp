// Commits of a store without room for new messages: first whatever frees room, then what fits.
#include "persist/store.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/batch_annotations.hpp"
#include "mailbox/queue/transaction_records.hpp"

#include <algorithm>
#include <iterator>
#include <set>

namespace posthorn {

namespace {

// After so many transactions that found no room, there is none.
constexpr unsigned failures_max = 8;

bool is_removal(const topology_change& change) noexcept {
  return std::holds_alternative<exchange_removed>(change) || std::holds_alternative<queue_removed>(change) ||
         std::holds_alternative<binding_removed>(change);
}

// Consumers that acknowledge in transactions need these small records to free any space.
bool is_transaction_without_messages(const mailbox_write& one) noexcept {
  return one.mailbox == receipts_of({}) && one.with->transfers.empty() && !one.with->changes_actors() &&
         std::ranges::all_of(one.with->records,
                             [](const mailbox_record& r) { return is_transaction_key(r.key); });
}

// Returns the write at `index` and those that join it.
std::span<const mailbox_write> joined_writes(std::span<const mailbox_write> all, std::size_t index) noexcept {
  auto end = index + 1;
  while (end < all.size() && all[end].joins_previous) ++end;
  return all.subspan(index, end - index);
}

bool only_frees_room(const mailbox_write& one) noexcept {
  return (one.with == nullptr || is_transaction_without_messages(one)) &&
         (one.batch == nullptr || annotations_size_of(*one.batch) == 0);
}

// Whether a write goes into one of these mailboxes.
bool writes_into(const mailbox_write& one, const std::set<mailbox_id>& those) {
  if (those.contains(one.mailbox)) return true;
  return one.with != nullptr && std::any_of(one.with->transfers.begin(), one.with->transfers.end(),
                                            [&](const auto& t) { return those.contains(t.to); });
}

}  // namespace

result<void> store::commit_definitions(const commit_request& request) {
  if (auto r = empty_log(); !r) return r;
  const bool only_removes =
      request.access.empty() &&
      std::all_of(request.topologies.begin(), request.topologies.end(),
                  [](const auto& t) { return std::all_of(t.changes.begin(), t.changes.end(), is_removal); });
  commit_limits limits;
  if (!only_removes) limits.growth_max = room_.left_for_others();
  return commit_within(limits, {.topologies = request.topologies, .access = request.access});
}

result<std::vector<bool>> store::relieve(std::span<const mailbox_write> mailboxes) {
  if (auto r = empty_log(); !r) return r.error();
  std::vector<bool> done(mailboxes.size());
  std::vector<mailbox_write> some;
  std::set<mailbox_id> failed;  // their writes found no room alone, or depend on such a write
  unsigned failures = 0;
  // Batches that only free room go first: the others may need it.
  for (const bool with_others : {false, true}) {
    std::vector<std::size_t> which;
    for (std::size_t i = 0; i < mailboxes.size(); ++i) {
      if (!mailboxes[i].joins_previous && only_frees_room(mailboxes[i]) != with_others) which.push_back(i);
    }
    std::vector<std::span<const std::size_t>> left;
    if (!which.empty()) left.emplace_back(which);
    while (!left.empty() && failures < failures_max) {
      const auto now = left.back();
      left.pop_back();
      const auto halve = [&] {
        left.push_back(now.subspan(now.size() / 2));
        left.push_back(now.first(now.size() / 2));
      };
      some.clear();
      for (const auto i : now) std::ranges::copy(joined_writes(mailboxes, i), std::back_inserter(some));
      for (auto& one : some) one.without_appends = true;
      // An actor's messages must not be written before the record that the mailbox is its own.
      if (std::any_of(some.begin(), some.end(), [&](const auto& m) { return writes_into(m, failed); })) {
        // A turn that is left out may be the one that creates its actor.
        if (now.size() == 1) failed.insert(some.front().mailbox);
        if (now.size() > 1) halve();
        continue;
      }
      const auto written = relieve_at_once(some, with_others ? room_.left_for_others() : UINT64_MAX / 2);
      if (written) {
        for (const auto i : now) done[i] = true;
      } else if (written.error().code != errc::overloaded) {
        return written.error();
      } else if (now.size() > 1) {
        halve();
      } else {
        ++failures;
        failed.insert(some.front().mailbox);
      }
    }
  }
  return done;
}

// Each record that is erased may take a page for a while. To leave all of them to later takes next to none, and makes them
// gone as well.
result<void> store::relieve_at_once(std::span<const mailbox_write> mailboxes, std::uint64_t growth_max) {
  auto written = commit_within({growth_max, erased_at_once_max}, {.mailboxes = mailboxes});
  if (!written && written.error().code == errc::overloaded)
    written = commit_within({growth_max, 0}, {.mailboxes = mailboxes});
  return written;
}

}  // namespace posthorn
