// The limit that queues share for the consumers of one channel: nobody gets more than there is, and nobody waits for ever.
#include "broker/queues/clients/channel_limit.hpp"

#include "broker/queues/queue.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <vector>

namespace channel_limit_test {

using namespace posthorn;

namespace {

struct row {
  channel_limit limit;
  std::vector<std::shared_ptr<queue_port>> queues;

  row(std::uint32_t most, std::size_t count) : limit{most} {
    for (std::size_t i = 0; i < count; ++i) queues.push_back(std::make_shared<queue_port>());
  }
  // Who was told to look again since the last call.
  std::vector<std::size_t> woken() {
    std::vector<std::size_t> out;
    for (std::size_t i = 0; i < queues.size(); ++i) {
      bool told = false;
      while (queues[i]->in.next() != nullptr) {
        queues[i]->in.done();
        told = true;
      }
      if (told) out.push_back(i);
    }
    return out;
  }
};

using who = std::vector<std::size_t>;

}  // namespace

TEST_CASE("queues get no more room than the limit of the channel leaves, and those that wait have their turn",
          "[channel_limit]") {
  row r{2, 3};
  CHECK(r.limit.take(*r.queues[0], 5) == 2);
  CHECK(r.limit.take(*r.queues[1], 5) == 0);
  CHECK(r.limit.take(*r.queues[2], 1) == 0);
  CHECK(r.woken().empty());
  r.limit.on_answered(1);
  CHECK(r.woken() == who{0});
  // It has waited longest; then the next one is told, and who comes between leaves it its place.
  CHECK(r.limit.take(*r.queues[0], 4) == 1);
  r.limit.on_answered(1);
  CHECK(r.woken() == who{1});
  CHECK(r.limit.take(*r.queues[0], 4) == 0);
  CHECK(r.limit.take(*r.queues[1], 5) == 1);
  r.limit.on_answered(2);
  CHECK(r.woken() == who{0, 2});
  CHECK(r.limit.take(*r.queues[2], 1) == 1);
}

TEST_CASE("room that a queue does not need goes to the next one", "[channel_limit]") {
  row r{1, 2};
  CHECK(r.limit.take(*r.queues[0], 1) == 1);
  CHECK(r.limit.take(*r.queues[1], 1) == 0);
  r.limit.give_back(*r.queues[0], 1);
  CHECK(r.woken() == who{1});
  // It finds that somebody else had the message.
  CHECK(r.limit.take(*r.queues[0], 2) == 0);
  r.limit.give_back(*r.queues[1], 0);
  CHECK(r.woken() == who{0});
  CHECK(r.limit.take(*r.queues[0], 2) == 1);
  r.queues[0].reset();
  r.queues.erase(r.queues.begin());
  r.limit.on_answered(1);
  CHECK(r.woken().empty());
}

TEST_CASE("another limit counts at once, and none is no limit", "[channel_limit]") {
  row r{1, 1};
  r.limit.enter(3);
  CHECK(r.limit.take(*r.queues[0], 9) == 0);
  r.limit.change(5);
  CHECK(r.woken() == who{0});
  CHECK(r.limit.take(*r.queues[0], 9) == 2);
  r.limit.change(1);
  CHECK(r.woken().empty());
  r.limit.on_answered(4);
  CHECK(r.woken().empty());
  r.limit.change(0);
  CHECK(r.limit.take(*r.queues[0], 900) == 900);
}

}  // namespace channel_limit_test
