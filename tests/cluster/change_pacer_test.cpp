#include "cluster/leads/change_pacer.hpp"

#include <catch2/catch_test_macros.hpp>

#include <chrono>
#include <map>
#include <string>
#include <utility>

namespace change_pacer_test {

using posthorn::cluster::change_pacer;
using std::chrono::milliseconds;

struct paced_node {
  milliseconds now{0};
  std::multimap<milliseconds, change_pacer::work> timers;
  std::string submitted;
  change_pacer pacer{
      [this](milliseconds delay, change_pacer::work work) { timers.emplace(now + delay, std::move(work)); }};

  void submit(const std::string& groups) {
    for (const char group : groups) {
      const auto send = [this, group] {
        pacer.on_submitted();
        submitted += group;
      };
      pacer.is_crowded() ? pacer.wait(send) : send();
    }
  }
  void advance(milliseconds by) {
    now += by;
    while (!timers.empty() && timers.begin()->first <= now) timers.extract(timers.begin()).mapped()();
  }
};

TEST_CASE("two callers never wait for each other", "[change_pacer]") {
  paced_node node;
  node.submit("ab");
  node.pacer.on_committed();
  node.submit("c");
  node.pacer.on_abandoned();
  node.submit("d");
  CHECK(node.submitted == "abcd");
  CHECK(node.timers.empty());
}

TEST_CASE("waiting changes leave together and in order after a commit", "[change_pacer]") {
  paced_node node;
  node.submit("abcd");
  node.pacer.on_committed();
  node.submit("e");
  CHECK(node.submitted == "ab");
  node.advance({});
  CHECK(node.submitted == "abcde");
}

TEST_CASE("a change waits for stalled groups only until its own limit", "[change_pacer]") {
  paced_node node;
  node.submit("abc");
  node.pacer.on_committed();
  node.advance(milliseconds{1});
  node.submit("d");
  node.advance(change_pacer::wait_max - milliseconds{1});
  CHECK(node.submitted == "abc");
  node.advance(milliseconds{1});
  CHECK(node.submitted == "abcd");
}

}  // namespace change_pacer_test
