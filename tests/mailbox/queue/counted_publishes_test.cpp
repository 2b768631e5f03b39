// Nodes publish to a replicated mailbox while its leaders change, its disk fills, and answers are lost.
#include "mailbox/queue/counted_publishes.hpp"

#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <array>
#include <random>
#include <set>

namespace counted_publishes_test {

using namespace posthorn;

namespace {

envelope_ptr message_named(const std::string& name) {
  constexpr std::array<std::byte, 2> no_properties{};
  return make_envelope("", name, no_properties, false, {});
}

struct sender {
  std::uint64_t incarnation = 1, last = 0;
  publisher_id as{1 << 16};
  std::set<std::uint64_t> unanswered{};

  [[nodiscard]] std::uint64_t heard() const { return unanswered.empty() ? last : *unanswered.begin() - 1; }
};

// `faults` names all that went wrong in one history.
class history {
public:
  history(std::uint64_t seed, bool loses_records) : random_{seed}, loses_records_{loses_records} {
    lead_anew();
    for (int n = 0; n < 200; ++n) step();
    while (batch_ || box_->has_unsent() || counted_.has_decided()) batch_ ? commit() : write();
    for (const auto& one : senders_) note_unless(one.unanswered.empty(), "a publish has no answer");
    for (const auto& [name, rejected] : answers_) {
      if (rejected) note_unless(!written_.contains(name), "a refused message is there");
      if (!rejected && !purged_.contains(name))
        note_unless(written_.contains(name), "a confirmed message is lost");
    }
  }

  std::set<std::string> faults;

private:
  void note_unless(bool holds, const char* fault) {
    if (!holds) faults.insert(fault);
  }
  [[nodiscard]] std::string name_of(std::uint64_t node, std::uint64_t number) const {
    return std::to_string(node) + '.' + std::to_string(senders_[node].incarnation) + '/' +
           std::to_string(1'000'000 + number);
  }

  void step() {
    const auto node = random_() % senders_.size();
    switch (const auto what = random_() % 24) {
      case 0:
        if (batch_ && random_() % 2 == 0) store();
        return lead_anew();
      case 1: return send_again(node);
      case 2: senders_[node] = {senders_[node].incarnation + 1}; return;
      case 3: return fail();
      case 4: return purge();
      case 5:
        if (!batch_) return;
        is_cut_ = true;
        commit();
        is_cut_ = false;
        if (random_() % 2 == 0) return lead_anew();
        for (std::uint64_t each = 0; each < senders_.size(); ++each) send_again(each);
        return;
      default: return what < 14 ? publish(node) : batch_ ? commit() : write();
    }
  }

  void publish(std::uint64_t node) {
    auto& from = senders_[node];
    std::set<std::uint64_t> numbers;
    for (auto count = 1 + random_() % 4; count != 0; --count)
      numbers.insert(from.last += random_() % 4 == 0 ? 200 : 1);
    from.unanswered.insert(numbers.begin(), numbers.end());
    send(node, numbers);
  }
  void send_again(std::uint64_t node) {
    ++senders_[node].as.value;
    send(node, senders_[node].unanswered);
  }
  void send(std::uint64_t node, const std::set<std::uint64_t>& numbers) {
    const auto& from = senders_[node];
    std::vector<arrival> messages;
    for (const auto number : numbers)
      messages.push_back({message_named(name_of(node, number)), from.as, number});
    counted_.admit({node}, from.incarnation, from.heard(), messages);
    spoke_in_[node] = from.incarnation;
    box_->publish(messages, out_);
    hear();
  }
  void hear() {
    counted_.collect(out_.settlements);
    note_unless(out_.settlements.empty(), "a settlement has passed by the records");
    for (const auto& [node, all] : counted_.take_answers()) {
      auto& to = senders_[node.value];
      if (spoke_in_[node.value] != to.incarnation) continue;
      for (const auto& some : all) {
        note_unless(some.by == to.as, "an answer goes to an earlier publisher");
        for (auto number = some.first; number <= some.last; ++number) {
          const auto first = answers_.emplace(name_of(node.value, number), some.rejected).first;
          note_unless(first->second == some.rejected, "C2: two answers differ");
          note_unless(is_recorded(node, number), "C2: an answer comes before its record");
          if (!is_cut_) note_unless(to.unanswered.erase(number) == 1, "an answer comes twice");
        }
      }
    }
  }
  [[nodiscard]] bool is_recorded(node_number node, std::uint64_t number) const {
    std::vector<arrival> again{{{}, {}, number}};
    counted_publishes::read(records_)->admit(node, senders_[node.value].incarnation, 0, again);
    return again.empty();
  }

  void purge() {
    for (const auto& m : box_->look({}, 1000, {}).messages) purged_.emplace(m.message->routing_key());
    box_->purge(out_);
    hear();
  }
  void write() {
    if (counted_.has_decided()) box_->demand_batch();
    auto next = box_->take_batch({.count_max = 1 + random_() % 5});
    if (next.empty()) return;
    batch_ = std::move(next);
    under_way_ = counted_.take_records(box_->settled_by_batch());
  }
  void store() {
    for (const auto& [key, value] : under_way_) records_[key] = value;
    for (const auto& one : batch_->appends) {
      const std::string name{one.message->routing_key()};
      note_unless(written_.insert(name).second, "C1: a message is taken twice");
      note_unless(std::exchange(last_written_[name.substr(0, name.find('/'))], name) <= name,
                  "the order is wrong");
    }
  }
  void commit() {
    store();
    batch_.reset();
    counted_.on_written();
    box_->on_committed(out_);
    hear();
  }
  void fail() {
    if (!batch_) return;
    counted_.on_unwritten();
    box_->on_not_committed(*std::exchange(batch_, std::nullopt), out_);
    hear();
  }
  // Consumers have taken what the earlier leader had, and the next one has room for another number of messages.
  void lead_anew() {
    batch_.reset();
    mailbox_rules rules;
    rules.length_max = random_() % 20;
    rules.on_overflow = mailbox_rules::overflow::reject_publish;
    box_.emplace(true, mailbox_limits{}, recovered_mailbox{}, rules);
    box_->replicate(false);
    counted_ = loses_records_ ? counted_publishes{} : *counted_publishes::read(records_);
    for (std::uint64_t node = 0; node < senders_.size(); ++node) send_again(node);
  }

  std::mt19937_64 random_;
  bool loses_records_, is_cut_ = false;
  std::array<sender, 3> senders_;
  std::array<std::uint64_t, 3> spoke_in_{};  // answers for another incarnation reach nobody
  std::optional<mailbox> box_;
  counted_publishes counted_;
  effects out_;
  std::optional<journal_batch> batch_;
  counted_publishes::records records_, under_way_;
  std::set<std::string> written_, purged_;
  std::map<std::string, std::string> last_written_;
  std::map<std::string, bool> answers_;
};

}  // namespace

TEST_CASE("a publish that is sent again is taken once, in order, and gets the same answer", "[counted]") {
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    CAPTURE(seed);
    REQUIRE(history{seed, false}.faults == std::set<std::string>{});
  }
}

TEST_CASE("a leader that does not read the records is found out", "[counted]") {
  std::set<std::string> faults;
  for (std::uint64_t seed = 0; seed < 20; ++seed) faults.merge(history{seed, true}.faults);
  CHECK(faults.contains("C1: a message is taken twice"));
  CHECK(faults.contains("C2: two answers differ"));
}

TEST_CASE("an earlier incarnation of a node is not heard", "[counted]") {
  counted_publishes counted;
  std::vector<arrival> messages{{{}, {}, 1}};
  CHECK(counted.admit({2}, 5, 0, messages));
  CHECK(messages.size() == 1);
  messages.front().number = 2;
  CHECK_FALSE(counted.admit({2}, 4, 0, messages));
  CHECK(messages.empty());
}

TEST_CASE("a record has only what its node has not heard, and one that is cut off is damage", "[counted]") {
  counted_publishes counted;
  counted_publishes::records records;
  for (std::uint64_t number = 2; number < 1000; number += 2) {
    std::vector<arrival> one{{{}, {}, number}};
    counted.admit({1}, 1, number - 1, one);
    records = counted.take_records(std::array{settlement{one.front().from, number, number}});
    counted.on_written();
  }
  auto& value = records.at("publisher/1");
  CHECK(value == std::string{"\x01\xe5\x07\x01\xe6\x07\x00\x00", 8});
  while (!value.empty()) {
    value.pop_back();
    CHECK_FALSE(counted_publishes::read(records).has_value());
  }
}

}  // namespace counted_publishes_test
