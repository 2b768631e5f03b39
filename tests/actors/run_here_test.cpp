#include "actors/run_here.hpp"

#include "actors/node_scheduler.hpp"
#include "broker/messages.hpp"

#include <caf/all.hpp>
#include <catch2/catch_test_macros.hpp>

#include <atomic>
#include <cstdlib>
#include <thread>
#include <vector>

namespace run_here_test {

using posthorn::run_here;

namespace {

// Runs `rounds` times, and notes where.
class counted_job : public caf::resumable {
public:
  explicit counted_job(int rounds = 1) : left_{rounds} {}

  resume_result resume(caf::execution_unit*, std::size_t) override {
    last_thread = std::this_thread::get_id();
    return --left_ == 0 ? done : resume_later;
  }
  void intrusive_ptr_add_ref_impl() override {}
  void intrusive_ptr_release_impl() override { ++released; }

  std::atomic<std::thread::id> last_thread{};
  std::atomic<int> released{0};

private:
  std::atomic<int> left_;
};

struct world {
  static caf::actor_system_config& configured(caf::actor_system_config& config) {
    if (!posthorn::make_own_types_known()) std::abort();
    posthorn::use_node_scheduler(config);
    config.set("caf.scheduler.max-threads", 1);
    return config;
  }
  caf::actor_system_config config;
  caf::actor_system system{configured(config)};
};

}  // namespace

TEST_CASE("brief work is done by the thread that asked for it, when it has done its own", "[scheduler]") {
  world w;
  counted_job job;
  {
    const run_here here{w.system};
    const run_here::brief_ones mark{true};
    REQUIRE(run_here::take(&job));
    CHECK(job.released == 0);
  }
  CHECK(job.last_thread.load() == std::this_thread::get_id());
  CHECK(job.released == 1);
}

TEST_CASE("work that has more to do than its turn goes on in the scheduler", "[scheduler]") {
  world w;
  counted_job job{2};
  {
    const run_here here{w.system};
    const run_here::brief_ones mark{true};
    REQUIRE(run_here::take(&job));
  }
  while (job.released == 0) std::this_thread::yield();
  CHECK(job.last_thread.load() != std::this_thread::get_id());
}

TEST_CASE("what may take long, or comes while there is much to do, is left to the scheduler", "[scheduler]") {
  world w;
  counted_job job;
  CHECK_FALSE(run_here::take(&job));
  const run_here here{w.system};
  CHECK_FALSE(run_here::take(&job));
  const run_here::brief_ones mark{true};
  {
    const run_here::brief_ones long_ones{false};
    CHECK_FALSE(run_here::take(&job));
  }
  {
    const run_here busy{w.system, false};
    CHECK_FALSE(run_here::take(&job));
  }
  std::vector<counted_job> many(100);
  int taken = 0;
  {
    const run_here few{w.system};
    for (auto& each : many) taken += run_here::take(&each) ? 1 : 0;
  }
  CHECK(taken > 0);
  CHECK(taken < 100);
}

}  // namespace run_here_test
