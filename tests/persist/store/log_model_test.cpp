// Commits the same random turns to a store with a log, to a replica and to a store without a log, and compares everything that
// they show. The long form is `[log-model-long]`.
#include "persist/lmdb/keys.hpp"
#include "persist/tables/run_index.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/replica_bench.hpp"

#include <array>
#include <random>
#include <string>
#include <vector>

namespace log_model_test {

using namespace posthorn;

namespace {

using strings = std::vector<std::string>;

constexpr std::array paths{"/actors/a/1", "/actors/a/10", "/actors/a/2", "/actors/a/3", "/actors/b/1"};
constexpr std::array keys{"m1", "m12", "m2", "m3", "icolour", "i%"};
constexpr std::array prefixes{"", "m", "m1", "i"};
constexpr std::array names{"x", "xy", "z"};

std::vector<std::byte> bytes_of(std::string_view text) {
  const auto bytes = as_key(text);
  return {bytes.begin(), bytes.end()};
}

strings described(const result<std::vector<timer_record>>& timers) {
  strings out;
  for (const auto& one : timers.value()) {
    out.push_back(one.path + ' ' + one.name + ' ' + std::to_string(one.due) + ' ' +
                  std::to_string(one.period) + (one.message ? body_of(*one.message) : ""));
  }
  return out;
}

strings runs_of(const store& s, run_scan scan) {
  strings out;
  scan.take = [&out](std::string_view position, std::string_view) {
    out.emplace_back(position);
    return true;
  };
  REQUIRE(s.scan_runs(scan));
  return out;
}

std::array<std::uint64_t, 5> verified_counts(const scratch_directory& directory) {
  const auto report = verify(directory.path()).value();
  REQUIRE(report.clean());
  return {report.actors, report.timers, report.actor_events, report.actor_entries, report.messages};
}

class twin_stores {
public:
  explicit twin_stores(std::uint64_t seed) : random_{seed} { open(); }

  void step() {
    commit();
    if (below(12) == 0) REQUIRE(logged_->empty_log());
    if (below(12) == 0) replica_.flush({.due = below(2) == 0 ? 0 : UINT64_MAX});
    if (below(100) == 0) crash();
    for (std::size_t actor = 0; actor < paths.size(); ++actor) compare_actor(actor);
    compare_lists();
  }

  std::uint64_t logged_count = 0, rejected_count = 0;

private:
  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  std::int64_t any_time() { return static_cast<std::int64_t>(below(6)); }
  std::size_t any_count() { return below(3) == 0 ? SIZE_MAX : 1 + below(3); }
  template <class List>
  const char* one_of(const List& list) {
    return list.at(below(list.size()));
  }

  void open() {
    logged_ = open_store(logged_directory_, small_map, small_log / 4);
    plain_ = open_store(plain_directory_);
    REQUIRE(recover(*logged_).actors == recover(*plain_).actors);
  }

  // Closing a store does not empty its log.
  void crash() {
    logged_.reset();
    plain_.reset();
    REQUIRE(verified_counts(logged_directory_) == verified_counts(plain_directory_));
    open();
    replica_.crash();
    while (replica_.index < changes_.size()) replica_.carry_out(changes_.at(replica_.index));
  }

  entry_write any_entry(const char* path) {
    if (below(8) == 0) return {path, {one_of(prefixes)}, entry_write::action::erase_prefix};
    const std::string key = one_of(keys);
    if (below(4) == 0) return {path, {key}, entry_write::action::erase};
    if (key != run_index_key) return {path, {key, bytes_of(one_of(names))}};
    const indexed_run run{
        static_cast<std::uint8_t>(below(2)), any_time(), any_time(), {1 + below(2), 3 + below(2)}};
    return {path, {key, run.entry_value()}};
  }

  void add_records(const char* path, atomic_writes& turn) {
    if (below(12) == 0) turn.timers.push_back({{path, "", 0, 0, nullptr}, true});
    while (below(2) == 0) {
      const auto message = below(2) == 0 ? message_of(one_of(names)) : envelope_ptr{};
      turn.timers.push_back({{path, one_of(names), any_time(), any_time(), message}, below(3) == 0});
    }
    while (below(4) != 0) turn.entries.push_back(any_entry(path));
    while (below(2) == 0) turn.events.push_back({path, 1 + below(8), bytes_of(one_of(names))});
    if (below(6) == 0) turn.prune_events.emplace_back(path, below(4) == 0 ? UINT64_MAX : below(8));
  }

  atomic_writes any_turn() {
    atomic_writes turn;
    const auto actor = below(paths.size());
    auto& mailbox = mailboxes_.at(actor);
    const bool is_new = mailbox == mailbox_id{};
    if (is_new) mailbox = {++serial_};
    actor_state state{paths.at(actor),
                      mailbox,
                      {++serial_},
                      1,
                      serial_,
                      bytes_of(one_of(names)),
                      2,
                      3,
                      {"question"},
                      static_cast<actor_life>(below(3))};
    if (!is_new && below(25) == 0) {
      turn.states.push_back({state, true});
      mailbox = {};
      return turn;
    }
    // This makes the turn invalid, with an unknown mailbox or that of another actor.
    if (!is_new && below(25) == 0) state.mailbox = below(2) == 0 ? mailbox_id{++serial_} : mailboxes_.front();
    if (is_new || below(2) == 0) {
      turn.states.push_back({state, false, !is_new && below(2) == 0});
    } else if (below(2) == 0) {
      turn.uses.push_back({state.path, state.mailbox, state.used});
    }
    if (below(4) == 0) turn.transfers.push_back({mailbox, {++serial_}, message_of(one_of(names))});
    add_records(paths.at(actor), turn);
    return turn;
  }

  void commit() {
    const auto before = mailboxes_;
    std::vector<atomic_writes> turns(1 + below(3));
    std::vector<mailbox_write> writes;
    journal_batch nothing;
    for (auto& turn : turns) {
      turn = any_turn();
      writes.push_back({{}, &nothing, &turn});
    }
    const auto logged_before = logged_->figures_of_log().commits;
    const bool is_valid = plain_->commit({.mailboxes = writes}).has_value();
    REQUIRE(logged_->commit({.mailboxes = writes}).has_value() == is_valid);
    logged_count += logged_->figures_of_log().commits - logged_before;
    for (const auto mailbox : before) REQUIRE(bodies(*logged_, mailbox) == bodies(*plain_, mailbox));
    if (is_valid) {
      replica_.carry_out(
          changes_.emplace_back(std::make_shared<const std::string>(encoded({.mailboxes = writes}))));
      return;
    }
    ++rejected_count;
    mailboxes_ = before;
  }

  template <class Read>
  void compare(Read read, int line = __builtin_LINE()) const {
    const auto expected = read(*plain_);
    if (read(*logged_) != expected) FAIL("the store with a log differs in line " << line);
    if (read(*replica_.s) != expected) FAIL("the replica differs in line " << line);
  }

  void compare_actor(std::size_t actor) {
    const auto *const path = paths.at(actor), *const name = one_of(names);
    const auto count = any_count(), from = below(8);
    const entry_range range{path, one_of(prefixes), below(2) == 0 ? "" : one_of(keys), count};
    compare([&](const store& s) { return s.read_state(path).value(); });
    compare([&](const store& s) { return s.read_entries(range).value(); });
    compare([&](const store& s) { return s.read_history(path, from, count).value(); });
    compare([&](const store& s) { return s.has_timer(path, name).value(); });
    compare([&](const store& s) { return described(s.timers_of(path, count)); });
    REQUIRE(logged_->survey(mailboxes_.at(actor)).value().used ==
            plain_->survey(mailboxes_.at(actor)).value().used);
    compare([&](const store& s) { return s.last_actor_mailbox(mailboxes_.at(actor)).value(); });
  }

  void compare_lists() {
    actor_selection which{below(3) == 0 ? "/actors/a/1" : "/actors/a/", below(2) == 0 ? "" : one_of(paths),
                          any_count()};
    which.accepts = [other = one_of(paths)](std::string_view path) { return path != other; };
    compare(
        [&](const store& s) { return s.actor_paths(which.prefix, which.after, which.count_max).value(); });
    compare([&](const store& s) { return s.select_actors(which).value(); });
    which.index = "colour";
    which.value = one_of(names);
    compare([&](const store& s) { return s.select_actors(which).value(); });
    const auto from = any_time(), until = from + any_time();
    compare([&](const store& s) { return described(s.timers_due(until, which.count_max, from)); });
    compare([&](const store& s) { return s.next_timer_due(from - 1).value(); });
    run_scan scan{"/actors/a/", below(2) == 0 ? run_order::by_start : run_order::by_end, {0, 1}};
    auto& terms = scan.term_sets.emplace_back();
    for (const auto term : {1 + below(2), 3 + below(2)}) {
      if (below(2) == 0) terms.push_back(term);
    }
    compare([&](const store& s) { return runs_of(s, scan); });
  }

  std::mt19937_64 random_;
  scratch_directory logged_directory_, plain_directory_;
  std::unique_ptr<store> logged_, plain_;
  replica_bench replica_;
  std::vector<change_ptr> changes_;
  std::array<mailbox_id, paths.size()> mailboxes_{};  // An actor that does not exist has 0.
  std::uint64_t serial_ = 0;
};

void compare_stores(std::uint64_t seed) {
  constexpr unsigned step_count = 400;
  twin_stores stores{seed};
  for (unsigned step = 0; step < step_count; ++step) {
    CAPTURE(seed, step);
    stores.step();
  }
  CHECK(stores.logged_count > step_count / 2);
  CHECK(stores.rejected_count > 0);
}

}  // namespace

TEST_CASE("a store with a log shows the same as one without, through invalid turns and crashes", "[log]") {
  compare_stores(1);
}

TEST_CASE("a store with a log shows the same as one without, for many seeds", "[.][log-model-long]") {
  for (std::uint64_t seed = 2; seed < 100; ++seed) compare_stores(seed);
}

}  // namespace log_model_test
