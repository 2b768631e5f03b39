#include "actors/deferred_wakeups.hpp"

#include "actors/fair_sharing.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace deferred_wakeups_test {

using posthorn::deferred_wakeups;

struct counted_wakeups {
  counted_wakeups() = default;
  ~counted_wakeups() { deferred_wakeups::run_all(); }
  counted_wakeups(const counted_wakeups&) = delete;
  counted_wakeups& operator=(const counted_wakeups&) = delete;

  void add() {
    deferred_wakeups::add([this] { ++count; });
  }

  std::size_t count = 0;
};

TEST_CASE_METHOD(counted_wakeups, "only a durable actor with successors postpones a wake-up", "[scheduler]") {
  add();
  deferred_wakeups::before_job(7, /*has_successors=*/false);
  add();
  deferred_wakeups::before_job(std::nullopt, /*has_successors=*/true);
  add();
  CHECK(count == 3);
}

TEST_CASE_METHOD(counted_wakeups, "a wake-up waits for a limited number of jobs", "[scheduler]") {
  for (std::size_t job = 0; job < 3 * deferred_wakeups::jobs_max; ++job) {
    deferred_wakeups::before_job(7, /*has_successors=*/true);
    add();
    CHECK(count == job - job % deferred_wakeups::jobs_max);
  }
}

TEST_CASE_METHOD(counted_wakeups, "a wake-up does not wait for a job of another kind", "[scheduler]") {
  deferred_wakeups::before_job(7, /*has_successors=*/true);
  add();
  CHECK(count == 0);
  const auto other = GENERATE(std::optional<std::size_t>{}, std::optional<std::size_t>{8});
  deferred_wakeups::before_job(other, /*has_successors=*/true);
  CHECK(count == 1);
}

TEST_CASE("a thread runs its wake-ups before it sleeps", "[scheduler]") {
  struct empty_job final : caf::resumable {
    resume_result resume(caf::execution_unit*, std::size_t) override { return done; }
    void intrusive_ptr_add_ref_impl() override {}
    void intrusive_ptr_release_impl() override {}
  } job;
  posthorn::fair_sharing::side side;
  deferred_wakeups::before_job(7, /*has_successors=*/true);
  deferred_wakeups::add([&side, &job] { side.add(&job); });
  REQUIRE_FALSE(deferred_wakeups::empty());
  CHECK(side.take() == &job);
}

}  // namespace deferred_wakeups_test
