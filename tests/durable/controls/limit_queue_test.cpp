// The core of call limits against a model that keeps all calls in plain lists.
#include "durable/controls/limits/limit_queue.hpp"

#include "base/random.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <set>

namespace limit_queue_test {

using namespace posthorn::permits;
using number = std::int64_t;

struct memory_limit : limit_host {
  boost::json::value get(std::string_view table, const std::string& key) const override {
    const auto found = rows.find({table, key});
    if (found == rows.end()) return nullptr;
    return found->second;
  }
  std::vector<row> page(std::string_view table, const std::string& after,
                        std::size_t count_max) const override {
    std::vector<row> out;
    for (auto at = rows.upper_bound({table, after});
         at != rows.end() && at->first.first == table && out.size() < count_max; ++at)
      out.emplace_back(at->first.second, at->second);
    return out;
  }
  void put(std::string_view table, const std::string& key, const boost::json::object& value) override {
    rows[{table, key}] = value;
  }
  void erase(std::string_view table, const std::string& key) override { rows.erase({table, key}); }
  bool send_offer(const waiting_call& call, number permit) override {
    if (call.id == unreachable) return false;
    offers.emplace_back(call.id, permit);
    return true;
  }

  void turn(const std::function<void(limit_queue&)>& what) {
    state = state_in(json_of(state));
    limit_queue queue{state, *this, now};
    if (what) what(queue);
    do {
      due = queue.advance();
    } while (due != 0 && due <= now);
  }
  void set(const std::optional<limit_rule>& rule) {
    turn([&](limit_queue& queue) { queue.set_rule(rule); });
  }
  void wait(const waiting_call& call) {
    turn([&](limit_queue& queue) { queue.wait(call); });
  }

  std::map<std::pair<std::string_view, std::string>, boost::json::object> rows;
  std::vector<std::pair<std::string, number>> offers;
  std::string unreachable;
  limit_state state;
  number now = 1'000'000, due = 0;
};

// It throws if an offer exceeds a bound, is unfair, or is missing.
class model {
public:
  using distortion = std::function<void(limit_rule&)>;
  // The two defects give the core another rule than the model has, or hide the keys from it.
  explicit model(std::uint64_t seed, distortion distort = {}, bool hides_keys = false)
      : random_{seed}, distort_{std::move(distort)}, hides_keys_{hides_keys} {}

  void run() {
    change_rule();
    for (int step = 0; step < 400; ++step) {
      const auto choice = draw(20);
      choice == 0   ? change_rule()
      : choice < 8  ? add_call()
      : choice < 17 ? continue_call()
                    : pass(draw(9) == 0 ? 31'000 : draw(700));
      check();
    }
    limit_.set(std::nullopt);
    require(std::cmp_equal(limit_.offers.size(), count(phase::waiting)), "a removal has lost a call");
    limit_.now += 100'000;
    limit_.turn({});
    require(limit_.rows.empty() && limit_.due == 0 && !limit_.state.total.has_calls(), "a row is left");
  }

private:
  enum class phase : std::uint8_t { waiting, offered, running };
  struct call : waiting_call {
    phase is = phase::waiting;
    number permit = 0, until = 0;
  };
  using scope = std::optional<std::string>;  // a key, or all calls

  static void require(bool holds, const char* what) {
    if (!holds) throw std::runtime_error{what};
  }
  number draw(number end) { return static_cast<number>(posthorn::next_random(random_) >> 1U) % end; }
  number count(phase which, const scope& key = {}) const {
    return std::ranges::count_if(
        calls_, [&](const call& one) { return one.is == which && (!key || one.key == key); });
  }
  bool has_room(const scope& key, bool counts_offers = true) const {
    const auto& within = key ? rule_.per_key : rule_.total;
    const auto offered = counts_offers ? count(phase::offered, key) : 0;
    const auto recent = std::ranges::count_if(starts_, [&](const auto& one) {
      return one.first + within.period > limit_.now && (!key || one.second == key);
    });
    return (key || !rule_.is_paused) &&
           (within.at_once == 0 || count(phase::running, key) + offered < within.at_once) &&
           (within.rate == 0 || recent + offered < within.rate);
  }

  void change_rule() {
    rule_ = {{draw(5), has_rate_ ? 1 + draw(5) : 0, 1000},
             {draw(3), has_key_rate_ ? 1 + draw(2) : 0, 1500},
             2000,
             draw(5) == 0};
    if (hides_keys_) rule_.per_key = {};
    auto given = rule_;
    if (distort_) distort_(given);
    limit_.set(given);
  }
  void wait(waiting_call given) {
    if (hides_keys_) given.key.clear();
    limit_.wait(given);
  }
  void add_call() {
    calls_.push_back({{std::to_string(++last_call_), std::string(static_cast<std::size_t>(draw(4)), 'k'), "",
                       draw(4) == 0}});
    wait(calls_.back());
  }
  void start(call& one) {
    one.is = phase::running;
    one.until = one.is_lasting ? 0 : limit_.now + rule_.lease;
    starts_.emplace_back(limit_.now, one.key);
  }
  bool hold(const call& one, number holder) {
    bool is_held = false;
    limit_.turn([&](limit_queue& queue) { is_held = queue.hold(one.permit, holder); });
    return is_held;
  }

  void continue_call() {
    if (calls_.empty()) return;
    const auto one = calls_.begin() + draw(std::min<number>(8, std::ssize(calls_)));
    const bool is_leased = one->is == phase::running && !one->is_lasting;
    if (draw(one->is == phase::running ? 2 : 5) == 0) {
      limit_.turn(
          [&](limit_queue& queue) { is_leased ? queue.release(one->permit, 1) : queue.leave(one->id); });
      calls_.erase(one);
    } else if (is_leased) {
      limit_.turn([&](limit_queue& queue) { queue.leave(one->id), queue.release(one->permit, 2); });
      require(!hold(*one, 2) && hold(*one, 1), "a lease has the wrong holder");
      one->until = limit_.now + rule_.lease;
    } else if (one->is == phase::offered) {
      const bool may_start = has_room({}, false) && has_room(one->key, false);
      require(hold(*one, 1) == may_start, "a claim disagrees with a bound");
      if (may_start) return start(*one);
      one->is = phase::waiting;
      wait(*one);
    } else if (one->is == phase::waiting) {
      wait(*one);
    }
  }

  // The core gets a turn only when it has asked for one.
  void pass(number time) {
    for (const auto end = limit_.now + time; limit_.now < end; check()) {
      limit_.now = limit_.due != 0 ? std::min(limit_.due, end) : end;
      if (limit_.now == limit_.due) limit_.turn({});
      std::erase_if(calls_, [&](const call& one) {
        return one.is != phase::waiting && one.until != 0 && one.until <= limit_.now;
      });
    }
  }

  // While a key is ready, no other key is served twice.
  void check_fairness(const scope& served) {
    for (const std::string key : {"", "k", "kk", "kkk"}) {
      if (key == served || count(phase::waiting, key) == 0 || !has_room(key)) {
        passed_by_[key].clear();
      } else if (served) {
        require(passed_by_[key].insert(*served).second, "an offer is unfair");
      }
    }
  }
  void check() {
    for (const auto& offer : std::exchange(limit_.offers, {})) {
      const auto one = std::ranges::find(calls_, offer.first, &call::id);
      require(one != calls_.end() && one->is == phase::waiting, "an offer has no call");
      require(has_room({}) && has_room(one->key), "an offer exceeds a bound");
      require(std::none_of(
                  calls_.begin(), one,
                  [&](const call& older) { return older.key == one->key && older.is == phase::waiting; }),
              "an offer is out of order");
      check_fairness(one->key);
      one->is = phase::offered;
      one->permit = offer.second;
      one->until = limit_.now + limit_queue::offer_lifetime;
      if (one->is_lasting) start(*one);
    }
    check_fairness({});
    if (has_room({}) && count(phase::offered) < limit_queue::offers_max) {
      for (const auto& one : calls_)
        require(one.is != phase::waiting || !has_room(one.key), "an offer is missing");
    }
    const auto& total = limit_.state.total;
    require(total.waiting == count(phase::waiting) && total.offered == count(phase::offered) &&
                total.running == count(phase::running),
            "a count is wrong");
  }

  std::uint64_t random_;
  const distortion distort_;
  const bool hides_keys_, has_rate_ = draw(2) == 0, has_key_rate_ = draw(2) == 0;
  memory_limit limit_;
  limit_rule rule_;
  std::vector<call> calls_;
  std::vector<std::pair<number, std::string>> starts_;
  std::map<std::string, std::set<std::string>> passed_by_;
  number last_call_ = 0;
};

std::string first_violation(const model::distortion& distort = {}, bool hides_keys = false) {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    try {
      model{seed, distort, hides_keys}.run();
    } catch (const std::runtime_error& violation) {
      return "seed " + std::to_string(seed) + ": " + violation.what();
    }
  }
  return "none";
}

TEST_CASE("a call limit keeps its bounds, is fair, and leaves no permit unused", "[limits]") {
  CHECK(first_violation() == "none");
}

TEST_CASE("the model of call limits finds defects", "[limits]") {
  using Catch::Matchers::ContainsSubstring;
  CHECK_THAT(first_violation([](limit_rule& rule) { rule.total.at_once *= 2; }),
             ContainsSubstring("a bound"));
  CHECK_THAT(first_violation([](limit_rule& rule) { --rule.per_key.period; }), ContainsSubstring("a bound"));
  CHECK_THAT(first_violation([](limit_rule& rule) { rule.is_paused = true; }), ContainsSubstring("missing"));
  CHECK_THAT(first_violation({}, true), ContainsSubstring("unfair"));
}

TEST_CASE_METHOD(memory_limit, "a changed call limit reaches every key, with few offers at a time",
                 "[limits]") {
  set(limit_rule{.per_key = {.at_once = 1}});
  for (int n = 0; n < 600; ++n) wait({std::to_string(n), std::to_string(n % 300), "", n < 300});
  CHECK(offers.size() == 300);
  CHECK(due == 0);
  set(limit_rule{});
  CHECK(offers.size() == 300 + limit_queue::offers_max);
  set(std::nullopt);
  CHECK(offers.size() == 600);
  CHECK(state.total.running == 0);
}

TEST_CASE_METHOD(memory_limit, "a high rate of calls needs a small record", "[limits]") {
  set(limit_rule{.total = {.rate = 500}});
  for (int n = 0; n < 1000; ++n, ++now) wait({std::to_string(n), "", "", true});
  CHECK(offers.size() == 500);
  CHECK(state.total.starts.size() <= 34);
  CHECK(due <= now + 32);
}

TEST_CASE_METHOD(memory_limit, "a call whose actor is unreachable blocks no permit, and is not lost",
                 "[limits]") {
  set(limit_rule{.total = {.at_once = 1}});
  unreachable = "a";
  wait({"a"});
  wait({"b"});
  REQUIRE(offers.size() == 1);
  unreachable.clear();
  now = due;
  turn([](limit_queue& queue) { queue.leave("b"); });
  CHECK(offers.back().first == "a");
}

}  // namespace limit_queue_test
