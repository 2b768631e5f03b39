// Random histories in which an operator works on a mailbox between publishers, consumers, batches and restarts. The model is
// a list of the messages with their states.
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/browser.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace mailbox_repair_test {

using namespace posthorn;

class history {
public:
  explicit history(std::uint64_t seed, bool has_selectors = false)
      : random_{seed}, has_selectors_{has_selectors} {
    limits_.resident_max = std::size_t{400} << below(6);
    if (below(2) == 0) rules_.priority_max = 2;
    box_ = mailbox{true, limits_, {}, rules_};
  }

  void step() {
    for (int n = 0; has_selectors_ && n < 3; ++n) below(2) == 0 ? select() : answer();
    if (has_selectors_ && below(20) == 0) browse();
    if (has_selectors_ && below(3) == 0) publish();
    switch (below(16)) {
      case 0:
      case 1:
      case 2: publish(); break;
      case 3:
      case 4: fetch(); break;
      case 5: answer(); break;
      case 6: take_some(mailbox::keep::in_bin); break;
      case 7: take_some(mailbox::keep::nowhere); break;
      case 8: take_all(); break;
      case 9: restore(); break;
      case 10: below(3) == 0 ? erase() : send_from_elsewhere(); break;
      case 11: below(5) == 0 ? restart() : arrive(); break;
      default: write_or_commit();
    }
    fx_.clear();
    compare();
  }

  // Everything comes out once, and the store is empty then.
  void finish() {
    arrive();
    while (!bin_.empty()) restore();
    while (!known_.empty()) {
      fetch();
      answer();
    }
    flush();
    REQUIRE(store_.empty());
    REQUIRE(box_.resident_size() == 0);
  }

private:
  enum class state : std::uint8_t { ready, returned, held, binned };
  struct known {
    envelope_ptr message;
    state is = state::ready;
    consumer_id by{};
  };
  static constexpr consumer_id holder{1};

  std::uint64_t below(std::uint64_t end) { return random_() % end; }
  static bool waits(const known& m) { return m.is == state::ready || m.is == state::returned; }
  [[nodiscard]] int level_of(const known& m) const {
    return rules_.priority_max ? *priority_of(m.message->properties()) : 0;
  }

  envelope_ptr some_message(bool persistent) {
    basic_properties properties;
    properties.priority = static_cast<std::uint8_t>(below(3));
    if (has_selectors_) properties.type = std::to_string(below(4));
    std::string encoded;
    encode_properties(properties, encoded);
    const std::string body(below(40), 'x');
    return make_envelope("", "q", std::as_bytes(std::span{encoded}), persistent,
                         std::as_bytes(std::span{body}));
  }

  std::vector<loaded_message> load(const load_request& request) {
    std::vector<loaded_message> out;
    const auto most = std::min<std::size_t>(request.count_max, 1 + below(6));
    for (auto at = store_.lower_bound(request.where.first);
         at != store_.end() && at->first <= request.where.last && out.size() < most; ++at)
      out.push_back({at->first, at->second});
    if (out.empty() && !request.may_find_none) FAIL("the store lacks what the mailbox asks for");
    return out;
  }

  void write_or_commit() {
    if (!under_way_) {
      if (auto batch = box_.take_batch({.count_max = 1 + below(12)}); !batch.empty())
        under_way_ = std::move(batch);
      return;
    }
    auto batch = *std::exchange(under_way_, std::nullopt);
    if (below(8) == 0) return box_.on_not_committed(std::move(batch), fx_);
    for (const auto& a : batch.appends) store_[a.at] = a.message;
    for (const auto& range : batch.erasures)
      store_.erase(store_.lower_bound(range.first), store_.upper_bound(range.last));
    box_.on_committed(fx_);
  }
  void flush() {
    while (under_way_ || box_.has_unsent()) write_or_commit();
  }

  void publish() {
    box_.skip_to({last_.value + 1});
    std::vector<arrival> messages(1 + below(6));
    for (auto& m : messages) m.message = known_[{++last_.value}].message = some_message(below(3) != 0);
    box_.publish(messages, fx_);
  }
  void send_from_elsewhere() {
    const auto& m = on_their_way_.emplace_back(loaded_message{{++last_.value}, some_message(true)});
    store_[m.at] = m.message;
  }
  void arrive() {
    for (const auto& m : on_their_way_) known_[m.at] = {m.message};
    box_.arrive(on_their_way_);
    on_their_way_.clear();
  }

  void fetch() {
    fx_.clear();
    while (!box_.fetch(holder, true, fx_) && fx_.load) {
      auto loaded = load(*std::exchange(fx_.load, std::nullopt));
      box_.on_loaded(loaded);
    }
    REQUIRE(fx_.deliveries.size() == (next_for(holder) ? 1U : 0U));
    take_deliveries();
  }
  // The consumers 2 and 3 select the type 0 and the type of their own number.
  static bool wants(consumer_id id, const known& m) {
    const auto type = text_property(m.message->properties(), property::type);
    return id == holder || type == "0" || type == std::to_string(id.value);
  }
  [[nodiscard]] std::optional<std::uint64_t> next_for(consumer_id id) const {
    // The highest level goes first; in it, those that were returned; then the oldest.
    std::set<std::tuple<int, bool, sequence>> order;
    for (const auto& [at, m] : known_) {
      if (waits(m) && wants(id, m)) order.emplace(-level_of(m), m.is != state::returned, at);
    }
    if (order.empty()) return std::nullopt;
    return std::get<2>(*order.begin()).value;
  }
  void take_deliveries() {
    for (const auto& d : std::exchange(fx_.deliveries, {})) {
      REQUIRE(d.at.value == next_for(d.to).value_or(0));
      known_.at(d.at) = {d.message, state::held, d.to};
    }
  }

  scan_budget small_budget() { return {.count = scan_budget::count_max - 1 - below(30)}; }
  void select() {
    constexpr std::uint32_t prefetch = 3;
    const auto ids = {consumer_id{2}, consumer_id{3}};
    for (const auto id : ids) {
      if (box_.known(id)) continue;
      const auto selector = message_selector::parse("JMSType IN (0, " + std::to_string(id.value) + ")");
      box_.add_consumer({.id = id, .prefetch = prefetch, .credit = INT32_MAX, .selector = selector.value()});
    }
    box_.limit_memory(INT32_MAX);  // This lifts the limit of held bodies for good.
    box_.limit_memory(limits_.resident_max);
    box_.forget_selected();
    auto budget = small_budget();
    box_.select(
        mailbox::select_pass::before_dispatch, budget, [this](const auto& request) { return load(request); },
        fx_, 0);
    REQUIRE(budget.count <= scan_budget::count_max);
    take_deliveries();
    if (box_.next_expiry()) return;
    for (const auto id : ids) {
      const auto held = std::count_if(known_.begin(), known_.end(), [id](const auto& m) {
        return m.second.is == state::held && m.second.by == id;
      });
      REQUIRE((held == prefetch || !next_for(id)));
    }
  }
  void browse() {
    std::vector<std::uint64_t> seen, expected;
    for (queue_browser browser{{.browse_from = {1}}, last_}; !browser.is_done();) {
      browser.spec.credit += 300;
      auto budget = small_budget();
      for (const auto& d : browser.read(
               box_, [this](const auto& request) { return load(request); }, budget, 0))
        seen.push_back(d.at.value);
    }
    for (const auto& [at, m] : known_) {
      if (waits(m)) expected.push_back(at.value);
    }
    REQUIRE(seen == expected);
  }

  void answer() {
    for (auto m = known_.begin(); m != known_.end(); ++m) {
      if (m->second.is != state::held || below(2) == 0) continue;
      const sequence_range which[] = {{m->first, m->first}};
      if (below(3) == 0) {
        box_.give_back(m->second.by, which);
        m->second.is = state::returned;
      } else {
        box_.acknowledge(m->second.by, which, fx_);
        known_.erase(m);
      }
      return;
    }
  }

  std::vector<seen_message> look() {
    std::vector<seen_message> all;
    for (std::optional from{sequence{}}; from;) {
      const auto page =
          box_.look(*from, 1 + below(20), [this](const auto& request) { return load(request); });
      all.insert(all.end(), page.messages.begin(), page.messages.end());
      from = page.next;
    }
    return all;
  }

  void take_some(mailbox::keep where) {
    auto some = look();
    std::erase_if(some, [this](const seen_message& m) { return !m.waits() || below(4) != 0; });
    const auto taken = box_.take_out(some, where, fx_);
    for (const auto& m : some) {
      known_.at(m.at).is = state::binned;
      if (where == mailbox::keep::nowhere) known_.erase(m.at);
    }
    if (where == mailbox::keep::in_bin && !some.empty()) bin_.push_back(taken.sequences);
  }
  void take_all() {
    if (below(4) == 0) {
      REQUIRE(box_.purge(fx_) == std::erase_if(known_, [](const auto& m) { return waits(m.second); }));
      return;
    }
    if (const auto taken = box_.bin_all(); taken.count != 0) bin_.push_back(taken.sequences);
    for (auto& [at, m] : known_) m.is = waits(m) ? state::binned : m.is;
  }

  sequence_set some_entry() {
    std::swap(bin_[below(bin_.size())], bin_.back());
    auto entry = std::move(bin_.back());
    bin_.pop_back();
    return entry;
  }
  void restore() {
    if (bin_.empty()) return;
    const auto entry = some_entry();
    flush();
    recovered_mailbox counted;
    for (const auto& [at, message] : store_) {
      if (entry.contains(at)) counted.count_message(at, *message, 0);
    }
    do {  // clients go on meanwhile
      if (below(3) == 0) publish();
      fetch();
      write_or_commit();
      answer();
    } while (!box_.restore_from_bin(entry, counted));
    for (auto& [at, m] : known_) m.is = entry.contains(at) ? state::ready : m.is;
  }
  void erase() {
    if (bin_.empty() || under_way_) return;
    const auto entry = some_entry();
    box_.erase_from_bin(entry, fx_);
    std::erase_if(known_, [&](const auto& m) { return entry.contains(m.first); });
  }

  void restart() {
    arrive();
    flush();
    std::erase_if(store_, [](const auto& m) { return !m.second->persistent(); });
    std::erase_if(known_, [](const auto& m) { return !m.second.message->persistent(); });
    recovered_mailbox found{.used = last_};
    for (const auto& entry : bin_) found.binned.add(entry);
    for (const auto& [at, message] : store_) {
      if (!found.binned.contains(at)) found.count_message(at, *message, 0);
    }
    for (auto& [at, m] : known_) m.is = m.is == state::binned ? m.is : state::ready;
    box_ = mailbox{true, limits_, found, rules_};
  }

  void compare() {
    std::vector<std::uint64_t> seen, expected;
    std::uint64_t count = 0, size = 0;
    for (const auto& m : look()) seen.push_back(m.at.value * 10 + (m.waits() ? 0 : 1));
    for (const auto& [at, m] : known_) {
      if (m.is != state::binned) expected.push_back(at.value * 10 + (waits(m) ? 0 : 1));
      count += waits(m) ? 1U : 0U;
      size += waits(m) ? m.message->body().size() : 0;
    }
    seen.insert(seen.end(), {box_.ready_count(), box_.ready_size()});
    expected.insert(expected.end(), {count, size});
    if (seen != expected) REQUIRE(seen == expected);
  }

  std::mt19937_64 random_;
  bool has_selectors_;
  mailbox_limits limits_;
  mailbox_rules rules_;
  mailbox box_{true, {}};
  effects fx_;
  std::map<sequence, envelope_ptr> store_;
  std::optional<journal_batch> under_way_;
  std::vector<loaded_message> on_their_way_;
  std::map<sequence, known> known_;
  std::vector<sequence_set> bin_;
  sequence last_{};
};

TEST_CASE("whatever an operator takes out and brings back, each message is there once, in its order",
          "[mailbox]") {
  for (std::uint64_t round = 0; round < 500; ++round) {
    const auto seed = std::uint64_t{Catch::getSeed()} * 1000 + round;
    CAPTURE(seed);
    history one{seed};
    for (int step = 0; step < 150; ++step) one.step();
    one.finish();
  }
}

TEST_CASE("selectors and browsers get their messages in order, whatever else happens to the mailbox",
          "[mailbox][selector]") {
  for (std::uint64_t round = 0; round < 150; ++round) {
    const auto seed = std::uint64_t{Catch::getSeed()} * 1000 + round;
    CAPTURE(seed);
    history one{seed, true};
    for (int step = 0; step < 200; ++step) one.step();
    one.finish();
  }
}

}  // namespace mailbox_repair_test
