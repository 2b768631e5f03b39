// The checks that no deliberate defect reaches can fail, too: here the ledger is told what no node has done.
#include "tests/simulator/trial.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster::simulated {

TEST_CASE("the ledger of whole nodes names the promise that is broken", "[defects]") {
  trial run{1, 3};
  run.begin();
  auto& book = run.book;
  taker first{run.all.at(0)}, second{run.all.at(1)};
  const auto publish_two = [&](target to) {
    first.from = second.from = to;
    book.on_publish(first.on, to);
    book.on_publish(first.on, to);
  };
  const auto give = [&](taker& to, std::uint64_t at, std::string_view body) {
    book.on_delivery(to, {to.id, {at}, make_envelope("", "", {}, true, std::as_bytes(std::span{body}))});
  };
  std::string promise;
  SECTION("order") {
    promise = "order is kept";
    publish_two(target::work);
    give(first, 1, "1 ");
    give(first, 2, "0 ");
    book.check_order();
  }
  SECTION("active consumers") {
    promise = "a single active consumer is never two";
    publish_two(target::single);
    give(first, 1, "0 ");
    give(second, 2, "1 ");
  }
  SECTION("turns") {
    promise = "a turn takes effect once";
    publish_two(target::turns);
    give(first, 1, "0.1");
    give(first, 2, "1.3");
    book.check_order();
  }
  SECTION("offsets") {
    promise = "a reader gets each offset once, in order";
    publish_two(target::stream);
    give(first, 2, "1 ");
  }
  SECTION("commits") {
    promise = "a committed answer is certain";
    publish_two(target::work);
    give(first, 1, "0 ");
    book.on_erased(target::work, 0);
    give(second, 1, "0 ");
  }
  SECTION("cancels") {
    promise = "a connected client keeps its consumers and channels";
    book.on_cancelled(first, "", run.all.time.now);
  }
  SECTION("pauses") {
    promise = "a pause is short";
    book.pause_max = 50ms;
    publish_two(target::work);
    CHECK_THROWS(run.all.run_for(100ms));
  }
  SECTION("minorities") {
    promise = "a minority refuses within 2 s";
    run.all.isolate(0);
    publish_two(target::work);
    CHECK_THROWS(run.all.run_for(2100ms));
  }
  CHECK(run.all.time.failure.substr(0, promise.size()) == promise);
}

}  // namespace posthorn::cluster::simulated
