#include "actors/fair_sharing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <pthread.h>

#include <string>
#include <thread>
#include <vector>

namespace fair_sharing_test {

TEST_CASE("the actors of thousands of mailboxes and all others take turns", "[scheduler]") {
  posthorn::two_lines<char> waiting;
  for (const char c : {'1', '2', '3', '4', '5'}) waiting.push(c, true);
  waiting.push('a', false);
  waiting.push('b', false);
  std::string order;
  while (!waiting.empty()) order += waiting.pop();
  CHECK(order == "a1b2345");
  waiting.push('c', false);
  CHECK(waiting.pop() == 'c');
}

TEST_CASE("each job finds a thread while the other threads block", "[scheduler]") {
  struct empty_job final : caf::resumable {
    resume_result resume(caf::execution_unit*, std::size_t) override { return done; }
    void intrusive_ptr_add_ref_impl() override {}
    void intrusive_ptr_release_impl() override {}
  } job;
  constexpr int thread_count = 3, round_count = 50;
  posthorn::fair_sharing::side side;
  pthread_barrier_t all_taken;
  REQUIRE(pthread_barrier_init(&all_taken, nullptr, thread_count + 1) == 0);
  std::vector<std::jthread> threads(thread_count);
  for (auto& one : threads) {
    one = std::jthread{[&] {
      for (int n = 0; n < round_count && side.take() == &job; ++n) pthread_barrier_wait(&all_taken);
    }};
  }
  for (int n = 0; n < round_count; ++n) {
    side.add(&job, true);
    side.add_all(std::vector<caf::resumable*>(thread_count - 1, &job));
    pthread_barrier_wait(&all_taken);
    CHECK(side.try_take() == nullptr);
  }
  threads.clear();
  pthread_barrier_destroy(&all_taken);
}

}  // namespace fair_sharing_test
