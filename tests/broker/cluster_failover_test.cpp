#include "cluster/failover/kept_publishes.hpp"
#include "cluster/failover/tracked_deliveries.hpp"
#include "cluster/queues/holder_set.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <random>

namespace posthorn::cluster {
namespace {

using some_ranges = std::vector<sequence_range>;

some_ranges one_range(std::uint64_t first, std::uint64_t last) { return {sequence_range{{first}, {last}}}; }

}  // namespace

TEST_CASE("each kept publish is settled once under its client's number, and sent again until then",
          "[failover]") {
  struct publish {
    std::uint64_t client, number;
    mailbox_id to;
  };
  std::mt19937 random{Catch::getSeed()};
  const auto message = make_envelope("", "q", {}, true, {});
  kept_publishes<std::uint64_t> kept;
  std::map<std::uint64_t, publish> open;
  std::uint64_t last = 0, clients_number = 0;
  for (int step = 0; step < 300; ++step) {
    const std::uint64_t client = random() % 3;
    const mailbox_id to{random() % 3};
    std::vector<arrival> batch(1 + random() % 5);
    for (auto& one : batch) {
      one = {message, {client}, clients_number += 1 + random() % 2};
      open[++last] = {client, one.number, to};
    }
    kept.add(client, to, std::move(batch));
    if (random() % 4 == 0) REQUIRE(kept.skip_number() == ++last);

    const auto first = last - random() % std::min<std::uint64_t>(last, 30), end = first + 1 + random() % 15;
    std::vector<std::pair<std::uint64_t, std::uint64_t>> told, due;
    kept.settle(first, end - 1, step % 2 == 0, [&](std::uint64_t sender, const std::vector<settlement>& all) {
      for (const auto& some : all) {
        REQUIRE((some.by.value == sender && some.rejected == (step % 2 == 0)));
        for (auto n = some.first; n <= some.last; ++n) told.emplace_back(sender, n);
      }
    });
    for (auto at = open.lower_bound(first); at != open.lower_bound(end); at = open.erase(at))
      due.emplace_back(at->second.client, at->second.number);
    REQUIRE(told == due);

    std::vector<arrival> again;
    for (const auto& [number, run] : kept.runs()) run.copy_open(again);
    REQUIRE(std::equal(again.begin(), again.end(), open.begin(), open.end(),
                       [&](const arrival& sent, const auto& one) {
                         return sent.number == one.first && kept.heard(one.second.to) < sent.number;
                       }));
    REQUIRE(kept.size() == open.size() * message->footprint());
  }
  CHECK(kept.heard({7}) == last);
  kept.settle(0, UINT64_MAX, true, [](auto&&...) {});
  CHECK(kept.runs().empty());
  CHECK(kept.heard({1}) == last);
}

TEST_CASE("an answer to a message that its holder has lost is late if it is final, and void if not",
          "[failover]") {
  tracked_deliveries one;
  one.add({{1}, {4}});
  one.lose();
  one.add({{3}, {6}});
  CHECK(one.held() == one_range(3, 6));
  CHECK(one.unanswered_count() == 8);

  held_answer back{{}, outcome::returned, one_range(4, 5)};
  CHECK(one.answer(back).empty());
  CHECK(back.which == one_range(5, 5));

  held_answer taken{{}, outcome::acknowledged, one_range(1, 4)};
  CHECK(one.answer(taken) == one_range(1, 2));
  CHECK(taken.which == one_range(3, 4));
  CHECK(one.held() == one_range(6, 6));

  held_answer rest{{}, outcome::rejected, {{{6}, {6}}, {{3}, {3}}}};
  CHECK(one.answer(rest) == one_range(3, 3));
  CHECK(one.empty());
}

TEST_CASE("a final answer is kept until a question that came behind it is answered", "[failover]") {
  kept_answers kept;
  kept.add({{}, outcome::acknowledged, one_range(1, 2)});
  CHECK(kept.ask());
  kept.add({{}, outcome::acknowledged, one_range(3, 3)});
  CHECK_FALSE(kept.ask());
  CHECK(kept.repeat().at(0).which == one_range(1, 3));

  CHECK(kept.ask());
  kept.add({{}, outcome::rejected, one_range(4, 4)});
  kept.on_committed();
  const auto left = kept.repeat();
  REQUIRE(left.size() == 1);
  CHECK((left[0].how == outcome::rejected && left[0].which == one_range(4, 4)));
  CHECK(kept.ask());
  kept.on_committed();
  CHECK(kept.empty());
}

TEST_CASE("a node keeps its seat from lead to lead, unless another has heard that it lost it", "[failover]") {
  constexpr node_number sleeper{1}, witness{2};
  const auto first = holder_set::following(10, {{sleeper, {}}, {witness, {}}});
  const auto keeps_seat = [&](const holder_set& witnessed) {
    const auto next = holder_set::following(30, {{sleeper, first}, {witness, witnessed}});
    CHECK(next.since(witness) == first.since(witness));
    CHECK(next.since(sleeper) != 0);
    return next.since(sleeper) == first.since(sleeper);
  };
  CHECK(keeps_seat(first));
  CHECK(keeps_seat(holder_set::following(20, {{sleeper, first}, {witness, first}})));
  CHECK_FALSE(keeps_seat(holder_set::following(20, {{witness, first}})));
  auto later = first;
  later.remove(sleeper);
  CHECK_FALSE(keeps_seat(later));
  later.add(sleeper, first);
  CHECK_FALSE(keeps_seat(later));

  holder_set of_strangers{40};
  of_strangers.add(sleeper, first);
  CHECK(of_strangers.since(sleeper) != first.since(sleeper));
}

}  // namespace posthorn::cluster
