#include "actors/fair_sharing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <pthread.h>

#include <string>
#include <thread>
#include <vector>

namespace fair_sharing_test {

TEST_CASE("a long line and short ones take turns", "[scheduler]") {
  posthorn::fair_lines<char> waiting;
  for (const char c : {'1', '2', '3', '4', '5'}) waiting.push(c, 7);
  waiting.push('a', 0);
  waiting.push('b', 0);
  waiting.push('x', 1);
  CHECK(waiting.size() == 8);
  std::string order;
  while (!waiting.empty()) order += waiting.pop();
  CHECK(order == "1ax2b345");
}

TEST_CASE("lines that refill at once do not starve a long one", "[scheduler]") {
  posthorn::fair_lines<char> waiting;
  for (const char c : {'1', '2', '3'}) waiting.push(c, 0);
  for (const char c : {'a', 'b'}) waiting.push(c, static_cast<std::size_t>(c));
  std::string order;
  while (order.size() < 9) {
    order += waiting.pop();
    if (order.back() >= 'a') waiting.push(order.back(), static_cast<std::size_t>(order.back()));
  }
  CHECK(order == "1ab2ab3ab");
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
    side.add(&job);
    side.add_all(std::vector<caf::resumable*>(thread_count - 1, &job));
    pthread_barrier_wait(&all_taken);
    CHECK(side.try_take() == nullptr);
  }
  threads.clear();
  pthread_barrier_destroy(&all_taken);
}

}  // namespace fair_sharing_test
