// A store without groups gets the same changes by `store::commit`, and is the model of what replicas have to show.
#include "persist/replicas/replica_copy.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "tests/persist/replica_bench.hpp"

#include <catch2/catch_get_random_seed.hpp>

#include <array>
#include <random>
#include <set>
#include <sstream>

using namespace posthorn;

namespace {

// It has three queues and three actors, which come and go.
class random_group {
public:
  explicit random_group(std::uint32_t seed) : random_{seed} {}

  std::uint64_t below(std::uint64_t end) { return random_() % end; }

  void add_change() {
    const auto number = below(slots_.size());
    auto& its = slots_[number];
    const bool is_new = its.id == mailbox_id{};
    if (is_new) its = {{++last_id_}};
    journal_batch batch;
    atomic_writes with;
    if (!is_new && below(15) == 0) return end(number);
    if (number >= 3) add_turn(its, path_of(number), is_new, with);
    add_messages(its, batch, with);
    const auto key = std::to_string(below(3));
    with.records.push_back({its.id, key, its.records[key] = std::string(below(3), 'v')});
    REQUIRE(write(*model_.s, with, its.id, batch));
    log.push_back(change_of(its.id, batch, with));
  }

  // The replica carries out entries up to `end`, and writes some of them.
  void feed(replica_bench& to, std::uint64_t end) {
    while (to.index < end) {
      const auto serial = to.carry_out(log[to.index]);
      if (below(4) == 0) to.flush({.due = serial - std::min(serial, below(8))});
    }
  }

  void check_mailboxes(const replica_bench& b) const {
    std::map<mailbox_id, std::string> listed;
    const auto all = b.reads().mailboxes_of(b.group).value();
    for (const auto& one : all) listed[one.id] = one.path;
    for (std::size_t number = 0; number < slots_.size(); ++number) {
      const auto& its = slots_[number];
      if (its.id == mailbox_id{}) continue;
      const auto expected = messages_of(model_, its.id);
      REQUIRE(messages_of(b, its.id) == expected);
      if (number < 3 || !expected.empty()) REQUIRE(listed.at(its.id) == path_of(number));
      listed.erase(its.id);
      auto found = b.survey(its.id);
      const auto plain = model_.s->survey(its.id).value();
      REQUIRE(figures_of(found) == figures_of(plain));
      REQUIRE((found.binned == plain.binned && found.used == its.used));
      for (const auto& [key, value] : its.records)
        REQUIRE((found.records[key] == value && b.reads().record(its.id, key).value() == value));
      std::vector<past_deliveries::returned_message> counts;
      for (const auto& [at, count] : its.live) {
        if (!count.is_nothing()) counts.push_back(count);
      }
      REQUIRE((found.deliveries ? found.deliveries->returned == counts : counts.empty()));
    }
    REQUIRE(listed.empty());
  }

  void check_actors(const replica_bench& b) const {
    for (std::size_t number = 3; number < slots_.size(); ++number) {
      const auto path = path_of(number);
      REQUIRE(b.s->read_state(path).value() == model_.s->read_state(path).value());
      REQUIRE(b.s->read_history(path, 0, SIZE_MAX).value() ==
              model_.s->read_history(path, 0, SIZE_MAX).value());
    }
    REQUIRE(timers_in(b) == timers_in(model_));
  }

  std::vector<change_ptr> log;

private:
  struct slot {
    mailbox_id id{};
    sequence used{};
    std::uint64_t last_event = 0;
    std::map<sequence, past_deliveries::returned_message> live{};
    std::map<std::string, std::string> records{};
  };

  static std::string path_of(std::size_t number) {
    return number < 3 ? "" : "/actors/k/" + std::string(number - 2, 'a');
  }
  std::int64_t some_time() { return 100'000 + static_cast<std::int64_t>(below(1000)); }
  envelope_ptr some_message() {
    const auto body = std::to_string(random_()) + std::string(below(12) == 0 ? below(10'000) : 0, '.');
    const auto with_priority = std::string{'\x08', '\0', static_cast<char>(below(3))};
    return make_envelope("x", "key", as_key(below(2) == 0 ? with_priority : ""), true, as_key(body));
  }

  static std::vector<std::uint64_t> figures_of(const recovered_mailbox& all) {
    std::vector<std::uint64_t> out;
    const auto add = [&](std::uint64_t mark, const auto& of) {
      out.insert(out.end(), {mark, of.count, of.size, of.properties_size, of.first.value, of.last.value});
    };
    add(all.expires ? 1 : 0, all);
    for (const auto& [priority, level] : all.priorities) add(priority, level);
    return out;
  }

  static std::string messages_of(const replica_bench& b, mailbox_id id) {
    std::ostringstream out;
    const auto all = b.s->load(id, {{{0}, sequence_end}, SIZE_MAX, SIZE_MAX, true}).value();
    for (const auto& one : all)
      out << one.at.value << ' ' << (one.expires_at == 0 ? 0 : one.expires_at + b.clock_ahead) << ' '
          << body_of(*one.message) << '\n';
    return out.str();
  }

  static std::string timers_in(const replica_bench& b) {
    std::ostringstream out;
    const auto all = b.s->timers_due(INT64_MAX, SIZE_MAX).value();
    for (const auto& one : all)
      out << one.path << one.name << ' ' << one.due + (one.due < by_date ? b.clock_ahead : 0) << ' '
          << one.period << body_of(*one.message) << '\n';
    return out.str();
  }

  void end(std::size_t number) {
    const auto id = std::exchange(slots_[number], {}).id;
    if (number < 3) return log.push_back(change_of({}, {}, {}, {id}));
    atomic_writes with;
    with.states.push_back({{path_of(number), id, {}, 0, 0, {}}, true});
    REQUIRE(write(*model_.s, with));
    log.push_back(change_of({}, {}, with));
  }

  void add_turn(slot& its, const std::string& path, bool is_new, atomic_writes& with) {
    const std::vector<std::byte> bytes(below(40), std::byte{1});
    if (is_new || below(2) == 0) {
      with.states.push_back(
          {{path, its.id, its.used, 2, log.size(), bytes, its.last_event, 3, {"question"}}});
    } else {
      with.uses.push_back({path, its.id, its.used});
    }
    for (auto count = below(4); count != 0; --count) with.events.push_back({path, ++its.last_event, bytes});
    if (below(5) == 0) with.prune_events.emplace_back(path, below(its.last_event + 1));
    with.timers.push_back(
        {{path, std::to_string(below(4)), some_time() + (below(3) == 0 ? by_date : 0), 50, some_message()},
         below(3) == 0});
  }

  void add_messages(slot& its, journal_batch& batch, atomic_writes& with) {
    const auto next_of = [this](slot& to) {
      return to.live.try_emplace({to.used.value += below(3) == 0 ? 1 + below(150) : 1}).first->first;
    };
    for (auto count = below(5); count != 0; --count)
      batch.appends.push_back({next_of(its), some_message(), false, below(2) == 0 ? 0 : some_time()});
    if (auto& other = slots_[below(slots_.size())]; other.id != mailbox_id{})
      with.transfers.push_back({other.id, next_of(other), some_message(), some_time()});
    if (const auto found = its.live.lower_bound({below(its.used.value + 1)}); found != its.live.end()) {
      const auto attempts = static_cast<std::uint16_t>(below(3));
      batch.counts.push_back(found->second = {found->first, attempts, attempts, attempts == 2});
      if (below(3) == 0) {
        auto& part = with.binned.emplace_back();
        part.id = {1 + below(2)};
        part.mailbox = its.id;
        part.sequences.add({found->first, found->first});
      }
    }
    if (below(8) == 0) with.unbinned.push_back({1 + below(2)});
    const sequence first{below(its.used.value + 1)},
        last = std::min(its.used, sequence{first.value + below(250)});
    batch.erasures.push_back({first, last});
    its.live.erase(its.live.lower_bound(first), its.live.upper_bound(last));
  }

  std::mt19937 random_;
  replica_bench model_;
  std::array<slot, 6> slots_{};
  std::uint64_t last_id_ = 0;
};

void let_source_work(random_group& group, replica_bench& source, std::uint64_t count) {
  for (; count != 0; --count) group.add_change();
  if (group.below(25) == 0) source.crash();
  group.feed(source, group.log.size());
}

// The source works and both may crash meanwhile. False: the copy was given up.
bool try_copy(random_group& group, replica_bench& source, replica_bench& copy) {
  let_source_work(group, source, 10);
  source.flush();
  let_source_work(group, source, 10);
  // Either the copy begins empty and gets the entries between its slices, or it replaces an old replica and gets them afterwards.
  const bool is_interleaved = group.below(2) == 0;
  if (is_interleaved) REQUIRE(copy.writer().erase(copy.group));
  auto index = source.writer().stored_index(source.group);
  if (is_interleaved) copy.index = index;
  std::string name;
  do {
    const auto slice = source.slice(name, group.below(3000));
    let_source_work(group, source, group.below(3));
    REQUIRE(copy.take(slice));
    if (is_interleaved) group.feed(copy, index = source.writer().stored_index(source.group));
    if (!is_interleaved && group.below(15) == 0) {
      copy.crash();
      return false;
    }
    name = slice.next;
  } while (!name.empty());
  REQUIRE(copy.writer().end_copy(copy.group, copy.index = index));
  return true;
}

void copy_and_replay(std::uint32_t seed) {
  CAPTURE(seed);
  random_group group{seed};
  replica_bench source{4000}, copy{-9000};
  for (int round = 0; round < 3; ++round) {
    // After a copy that was given up, the replica gets another one, or goes on from its old index.
    while (!try_copy(group, source, copy) && group.below(2) == 0) group.check_mailboxes(source);
    group.feed(copy, group.below(group.log.size()));
    copy.crash();
    REQUIRE_FALSE(copy.s->has_pending_erasures());
    group.feed(copy, group.log.size());
    group.check_mailboxes(source);
    group.check_mailboxes(copy);
    REQUIRE(copy.digest() == source.digest());
    group.check_actors(copy);
  }
  const auto ours = copy.verified(), theirs = source.verified();
  CHECK((ours.clean() && ours.unfinished == 0 && ours.to_be_erased == 0));
  CHECK(ours.messages == theirs.messages);
}

}  // namespace

TEST_CASE("a copy and the entries behind it give what the source has, whenever either crashes", "[persist]") {
  for (std::uint32_t n = 0; n < 10; ++n) copy_and_replay(Catch::getSeed() + n);
}

TEST_CASE("the digest of a group tells a body, a count and a record apart", "[persist]") {
  replica_bench b;
  std::set<std::uint64_t> hashes;
  journal_batch counted;
  counted.counts.push_back({{1}, 1, 1});
  atomic_writes noted;
  noted.records.push_back({{1}, "key", "value"});
  for (const auto& change : {change_of({1}, {{append(1, "a")}, {}}), change_of({1}, {{append(1, "b")}, {}}),
                             change_of({1}, counted), change_of({1}, {}, noted)}) {
    b.carry_out(change);
    CHECK(hashes.insert(b.digest().hash).second);
  }
}

// A member erases a replica whose checksum differs from the others, also during a rolling upgrade.
TEST_CASE("a slice has the same bytes as in earlier versions", "[replicas]") {
  journal_batch batch;
  batch.erasures.push_back({{1}, {2}});
  atomic_writes turn;
  turn.states.emplace_back().now.path = "/actors/a/1";
  const std::vector<mailbox_write> writes(20, {{7}, &batch, &turn});
  const auto slice = encoded_slice({.mailboxes = writes}, "a", "b");
  CHECK(lasting_hash(slice) == 15860008470068339835U);
}
