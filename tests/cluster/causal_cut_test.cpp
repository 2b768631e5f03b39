#include "cluster/standby/causal_cut.hpp"

#include "broker/interfaces/causal_stamps.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/group_change.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster::causal_cut_test {
namespace {

constexpr group_id sender{1}, receiver{2};
constexpr std::uint64_t own_cluster = 7, own_metadata = 20, own_term = 3;

log_stamp after(log_position cause) {
  log_stamp out{own_cluster, own_metadata};
  out.raise(sender, cause);
  return out;
}

// The sender has two entries. The receiver has four, of which the second and third are one change with this stamp.
std::map<group_id, received_log> logs_with(const log_stamp& stamp) {
  atomic_writes with;
  with.records.push_back({receipts_of(receiver), std::string{stamp_record_key}, stamp.encoded()});
  const mailbox_write write{receipts_of(receiver), nullptr, &with};
  const auto change = posthorn::encoded(posthorn::group_change{.mailboxes = {&write, 1}});
  const auto piece = [](std::string data, std::uint64_t rest) {
    return std::make_shared<const group_entry>(
        group_entry{own_term, std::move(data), {}, entry_kind::change, rest});
  };
  const auto plain = std::make_shared<const group_entry>(group_entry{own_term});
  std::map<group_id, received_log> all;
  all[sender].log.entries = {plain, plain};
  all[receiver].log.entries = {plain, piece(change.substr(0, 8), change.size() - 8),
                               piece(change.substr(8), 0), plain};
  return all;
}

std::size_t kept_count(std::map<group_id, received_log> all) {
  cut_to_causes(all, own_cluster, own_metadata);
  return all.at(receiver).log.entries.size();
}

TEST_CASE("a promotion cuts a log before a change whose cause is missing", "[standby]") {
  CHECK(kept_count(logs_with(after({2, own_term}))) == 4);
  CHECK(kept_count(logs_with(after({3, own_term}))) == 1);
  CHECK(kept_count(logs_with(after({2, own_term + 1}))) == 1);
  CHECK(kept_count(logs_with({own_cluster, own_metadata + 1})) == 1);
}

TEST_CASE("a promotion keeps a change if cutting it would not help", "[standby]") {
  auto all = logs_with(after({3, own_term}));
  SECTION("the other group is removed") { all.erase(sender); }
  SECTION("the other group is unused") { all[sender].is_used = false; }
  SECTION("the other group is being copied") { all[sender].log.marks.lacks_store = true; }
  SECTION("the store has a part of the change") { all[receiver].stored_stamp = after({3, own_term}); }
  SECTION("the stamp is from before an earlier promotion") {
    all = logs_with({own_cluster + 1, own_metadata + 1});
  }
  CHECK(kept_count(all) == 4);
}

}  // namespace
}  // namespace posthorn::cluster::causal_cut_test
