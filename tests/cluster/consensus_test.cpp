// Histories that are too rare for chance, played by hand under the simulator's invariants.
#include "cluster/consensus/flat_log.hpp"
#include "cluster/consensus/peer_message.hpp"
#include "cluster/simulator/folder.hpp"
#include "tests/cluster/printed_errors.hpp"
#include "tests/cluster/raft_invariants.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <set>

namespace posthorn::cluster::simulated {
namespace {

replica_set voters(std::initializer_list<std::uint64_t> stores) {
  replica_set made;
  for (const auto store : stores) made.push_back({{store}, true});
  return made;
}

// Nothing happens unless the test says so. Disks are instant, and the stores count from 1.
class stage {
public:
  using party = std::set<std::uint64_t>;
  std::chrono::milliseconds now{10'000};

  explicit stage(const replica_set& replicas, consensus_settings settings = {}) : settings_(settings) {
    const auto first = std::make_shared<const group_entry>(group_entry{1, {}, replicas});
    for (const auto& one : replicas) {
      auto& node = nodes_[one.store.value];
      REQUIRE(node.log.create());
      REQUIRE(node.log.append({{.marks = {.term = 1}, .first = 1, .entries = {first}}}));
      restart(one.store.value);
    }
  }

  consensus& operator[](std::uint64_t store) { return *nodes_.at(store).raft; }

  // Writes that were not carried out yet are lost.
  void restart(std::uint64_t store, const std::function<void(group_state&)>& spoil = {}) {
    auto& node = nodes_.at(store);
    node.log = {node.files, 0, 4096};
    auto state = node.log.recover().value().at({});
    if (spoil) spoil(state);
    node.raft.emplace(group_id{}, store_id{store}, std::move(state), now, store, settings_);
    node.seen = {};
  }

  // These talk until they have nothing more to say. All that goes to others is lost.
  void talk(const party& among, bool only_of_votes = false) {
    for (bool is_busy = true; std::exchange(is_busy, false);) {
      for (const auto from : among) {
        auto& node = nodes_.at(from);
        auto effects = node.raft->take_effects();
        is_busy = is_busy || !effects.writes.empty() || !effects.notes.empty();
        for (const auto& change : effects.writes) {
          node.log.append({change}).value();
          node.raft->on_written(now);
          check(from);
        }
        for (auto& note : effects.notes) {
          const auto to = std::exchange(note.peer, store_id{from}).value;
          if (!among.contains(to) || (only_of_votes && note.what == raft_note::kind::append)) continue;
          (*this)[to].on_note(std::move(note), now);
          check(to);
        }
      }
    }
  }

  // The others do not hear from the winner yet.
  bool elect(std::uint64_t who, const party& among) {
    for (int attempt = 0; attempt < 4 && !(*this)[who].leads(); ++attempt) {
      now += std::chrono::seconds{5};
      (*this)[who].on_time(now);
      talk(among, true);
    }
    return (*this)[who].leads();
  }

  void beat(std::uint64_t leader, const party& among) {
    now += settings_.heartbeat;
    (*this)[leader].on_time(now);
    talk(among);
  }

  void lead(std::uint64_t who, const party& among) {
    REQUIRE(elect(who, among));
    beat(who, among);
  }

private:
  struct player {
    folder files;
    flat_log log{files, 0, 4096};
    std::optional<consensus> raft;
    raft_invariants::cursor seen;
  };
  void check(std::uint64_t store) { invariants_.check({store}, (*this)[store], nodes_.at(store).seen); }

  consensus_settings settings_;
  std::map<std::uint64_t, player> nodes_;
  raft_invariants invariants_;
};

constexpr const char* leaders_have_all = "a committed entry is in every later leader's log";

// Two leaders each remove another voter of four, and each change finds a majority of its own three.
void play_membership_hole(bool is_guarded) {
  stage on{voters({1, 2, 3, 4}), {.changes_replicas_in_own_term = is_guarded}};
  on.lead(1, {1, 2, 3, 4});
  on[1].change_replicas(voters({1, 2, 4}), {}, on.now);
  on.talk({1});
  REQUIRE(on.elect(2, {2, 3, 4}));
  if (on[2].can_change_replicas()) on[2].change_replicas(voters({2, 3, 4}), {}, on.now);
  on.beat(2, {2, 3});
  on.restart(1);
  on.elect(1, {1, 4});
  demand(on[1].leads(), "the first leader comes back");
  on.beat(1, {1, 4});
}

}  // namespace

TEST_CASE("the membership hole loses a committed entry, unless a leader first commits in its own term",
          "[consensus]") {
  CHECK_THROWS_WITH(play_membership_hole(false), leaders_have_all);
  CHECK_NOTHROW(play_membership_hole(true));
}

TEST_CASE("a vote outlasts a crash, and a forgotten one is found", "[consensus]") {
  stage on{voters({1, 2, 3})};
  REQUIRE(on.elect(1, {1, 2}));
  SECTION("kept") {
    on.restart(2);
    REQUIRE(on.elect(3, {2, 3}));
    CHECK(on[3].term() > on[1].term());
  }
  SECTION("forgotten") {
    on.restart(2, [](group_state& state) { state.marks.vote = {}; });
    CHECK_THROWS_WITH(on.elect(3, {2, 3}), "a term has one leader");
  }
}

TEST_CASE("a wiped voter under its old id is found", "[consensus]") {
  stage on{voters({1, 2, 3})};
  on.lead(1, {1, 2, 3});
  on[1].submit("confirmed", on.now);
  on.talk({1, 2});
  CHECK(!on.elect(3, {2, 3}));
  on.restart(2, [](group_state& state) { state = {}; });
  CHECK_THROWS_WITH(on.elect(3, {2, 3}), leaders_have_all);
}

TEST_CASE("an only voter leads each time in a new term", "[consensus]") {
  stage on{voters({1})};
  on.lead(1, {1});
  const auto term = on[1].term();
  on.restart(1);
  on.lead(1, {1});
  CHECK(on[1].term() == term + 1);
}

TEST_CASE("a learner votes for a leader that has made it a voter, before it knows so", "[consensus]") {
  stage on{{{{1}, true}, {{2}, false}}};
  on.lead(1, {1, 2});
  on[1].change_replicas(voters({1, 2}), {}, on.now);
  on.talk({1});
  on.restart(1);
  CHECK(on.elect(1, {1, 2}));
}

TEST_CASE("the longest log wins although its term is far behind", "[consensus]") {
  stage on{voters({1, 2, 3})};
  on.lead(1, {1, 2});
  on.restart(3, [](group_state& state) { state.marks.term = 9; });
  CHECK(on.elect(2, {2, 3}));
}

TEST_CASE("a late note takes back neither the commit index nor a snapshot", "[consensus]") {
  stage on{voters({1, 2}), {.trailing_max = 0}};
  on.lead(1, {1, 2});
  on[1].submit("change", on.now);
  on.talk({1, 2});
  const raft_note late{.peer = {1}, .term = on[1].term(), .commit = 4, .entries = {on[1].entry(1)}};
  on[2].on_note(late, on.now);
  CHECK(on[2].commit_index() == 3);
  on[2].compact(3, "value");
  on[2].on_note(late, on.now);
  CHECK(on[2].last_index() == 3);
}

TEST_CASE("a frame that no node would send is refused", "[consensus]") {
  const auto is_taken = [](peer_message::content what) {
    return read_peer_message(to_frame({{}, std::move(what)}), {1}).has_value();
  };
  const auto entry = std::make_shared<const group_entry>(group_entry{2});
  CHECK(is_taken(group_note{{}, {.term = 2, .entries = {entry}}}));
  CHECK(!is_taken(group_note{{}, {.term = 1, .entries = {entry}}}));
  CHECK(!is_taken(group_note{{}, {.term = 2, .index = 5}}));
  CHECK(!is_taken(group_note{{}, {.term = 2, .replicas = voters({1, 1})}}));
  CHECK(!is_taken(member_start{.store = {2}}));
  CHECK(!is_taken(proposal_batch{.store = {1}}));
}

namespace {

// The entry "confirmed" is committed on 1 and 2 alone. Then 2 restarts without it, and knows that it may have lost a write.
void lose_a_committed_entry(stage& on) {
  on.lead(1, {1, 2, 3});
  on[1].submit("confirmed", on.now);
  on.talk({1, 2});
  REQUIRE(on[1].commit_index() == on[1].last_index());
  on.restart(2, [](group_state& state) {
    REQUIRE(state.entries.back()->data == "confirmed");
    state.entries.pop_back();
    state.marks.commit = std::min<std::uint64_t>(state.marks.commit, state.entries.size());
    state.marks.doubted_term = state.marks.term;
  });
}

}  // namespace

TEST_CASE("a replica that may have lost a write elects nobody until all voters have answered",
          "[consensus]") {
  stage on{voters({1, 2, 3})};
  lose_a_committed_entry(on);
  on.restart(1);
  for (const stage::party& among : {stage::party{2, 3}, stage::party{1, 2, 3}}) {
    CHECK(!on.elect(3, among));
    CHECK(!on.elect(2, among));
  }
  on.lead(1, {1, 2});
  on.beat(1, {1, 2});
  CHECK(!on[2].is_in_doubt());
  CHECK(on[2].last_index() == on[1].last_index());
}

TEST_CASE("a leader sends again what a follower has acknowledged and lost", "[consensus]") {
  stage on{voters({1, 2, 3})};
  lose_a_committed_entry(on);
  const auto term = on[1].term();
  for (int beat = 0; beat < 3; ++beat) on.beat(1, {1, 2});
  CHECK(on[2].failure() == consensus::fault::none);
  CHECK(on[2].entry(on[1].last_index())->data == "confirmed");
  CHECK(on[2].term() == term);
  on.restart(2);
  CHECK(!on[2].is_in_doubt());
  CHECK(on.elect(2, {2, 3}));
}

TEST_CASE("after a power cut that tears the last write of every voter, the longest log wins", "[consensus]") {
  stage on{voters({1, 2, 3})};
  on.lead(1, {1, 2, 3});
  on[1].submit("last", on.now);
  on.talk({1, 3});
  for (const auto store : {1U, 2U, 3U})
    on.restart(store, [](group_state& state) { state.marks.doubted_term = state.marks.term; });
  CHECK(!on.elect(3, {1, 3}));
  CHECK(!on.elect(2, {1, 2, 3}));
  CHECK(on.elect(3, {1, 2, 3}));
}

TEST_CASE("a replica in doubt does not wait for a voter whose disk is lost", "[consensus]") {
  stage on{voters({1, 2, 3})};
  on.lead(1, {1, 2, 3});
  on.restart(2, [](group_state& state) { state.marks.doubted_term = state.marks.term; });
  CHECK(!on.elect(3, {2, 3}));
  on[2].on_gone({1});
  CHECK(on.elect(3, {2, 3}));
}

}  // namespace posthorn::cluster::simulated
