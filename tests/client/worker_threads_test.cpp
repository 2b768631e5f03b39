#include "client/worker_threads.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <atomic>
#include <future>

namespace worker_threads_test {

using namespace posthorn::workers;
using namespace std::chrono_literals;
using clock = worker_threads::clock;
using texts = std::vector<std::string>;

namespace {

// Each task blocks until `release`, and then sends a result.
class blocked_worker {
public:
  blocked_worker() = default;
  ~blocked_worker() { release(); }
  blocked_worker(const blocked_worker&) = delete;
  blocked_worker& operator=(const blocked_worker&) = delete;

  void add(const char* what, const char* actor, const std::shared_ptr<worker_outbox>& other = nullptr) {
    threads.on_item({boost::json::object{{"t", "task"},
                                         {"do", what},
                                         {"actor", actor},
                                         {"grant", grant_text(++last_grant_)},
                                         {"heartbeatTimeout", 20}}},
                    other ? other : outbox_);
  }
  void set_start_deadline(clock::time_point time) { outbox_->start_deadline = time; }
  void release() {
    if (!std::exchange(is_released_, true)) release_.set_value();
  }
  [[nodiscard]] bool reaches(std::size_t running) {
    for (const auto end = clock::now() + 60s; clock::now() < end; std::this_thread::yield()) {
      if (threads.schedule().running == running) return true;
    }
    return false;
  }
  // Returns the type, the verdict and the flags of each new item.
  [[nodiscard]] texts sent() {
    texts out;
    for (const auto& frame : outbox_->take(/*returns_soon=*/false)) {
      const auto items = decode_frame(frame);
      REQUIRE(items.has_value());
      for (const auto& one : *items) {
        const fields given{one};
        out.push_back(std::string{given.text_or("verdict", given.text("t"))} +
                      (given.flag("hung") ? " hung" : "") + (given.flag("end") ? " ended" : ""));
      }
    }
    return out;
  }

private:
  void run(worker_task& task) {
    ++start_count;
    released_.wait();
    task.send({boost::json::object{{"t", "result"}, {"verdict", "done"}}}, /*is_last=*/true);
  }

  std::promise<void> release_;
  const std::shared_future<void> released_ = release_.get_future();
  bool is_released_ = false;
  grant_id last_grant_ = 0;
  const std::shared_ptr<worker_outbox> outbox_ = std::make_shared<worker_outbox>();

public:
  std::atomic<int> start_count = 0;
  worker_threads threads{{.run = [this](worker_task& task) { run(task); },
                          .width = 2,
                          .run_timeouts = {{"order", 1h}},
                          .calls_at_once = {{"single", 1}}}};
};

}  // namespace

TEST_CASE("a worker stops a run that does not yield, and drops its late result", "[client]") {
  blocked_worker worker;
  worker.add("run", "order/1");
  worker.add("turns", "stock/1");
  REQUIRE(worker.reaches(2));
  CHECK(worker.threads.stop_hung_runs(clock::now()).empty());
  CHECK(worker.threads.stop_hung_runs(clock::now() + 1h) == texts{"order/1"});
  CHECK(worker.threads.stop_hung_runs(clock::now() + 1h).empty());
  CHECK(worker.sent() == texts{"stopped hung"});
  const auto stuck = worker.threads.aborted_before(clock::now());
  REQUIRE(stuck.size() == 1);
  CHECK(stuck.front().actor == "order/1");
  worker.release();
  REQUIRE(worker.reaches(0));
  auto sent = worker.sent();
  std::ranges::sort(sent);
  CHECK(sent == texts{"done ended", "end ended"});
}

TEST_CASE("a worker starts no queued task after its deadline", "[client]") {
  blocked_worker worker;
  worker.add("call", "mail/1");
  REQUIRE(worker.reaches(1));
  worker.set_start_deadline(clock::now());
  worker.add("call", "mail/1");

  worker.release();
  REQUIRE(worker.reaches(0));
  CHECK(worker.threads.schedule().queued == 1);
  CHECK(worker.sent() == texts{"done ended"});
}

TEST_CASE("the end of one connection aborts only its own tasks", "[client]") {
  blocked_worker worker;
  const auto direct = std::make_shared<worker_outbox>();
  worker.add("call", "mail/1");
  worker.add("call", "mail/2", direct);
  REQUIRE(worker.reaches(2));
  direct->start_deadline = clock::now();
  worker.add("call", "mail/3", direct);
  worker.add("call", "mail/4");

  worker.threads.abort_all(direct.get());
  REQUIRE(worker.reaches(3));
  CHECK(worker.threads.schedule().queued == 0);
  const auto stuck = worker.threads.aborted_before(clock::now());
  REQUIRE(stuck.size() == 1);
  CHECK(stuck.front().actor == "mail/2");
  worker.release();
  REQUIRE(worker.reaches(0));
  CHECK(worker.sent() == texts{"done ended", "done ended"});
}

TEST_CASE("an attempt of a lost connection counts for the limit of its activity", "[client]") {
  blocked_worker worker;
  worker.add("call", "single/1");
  REQUIRE(worker.reaches(1));
  while (worker.start_count == 0) std::this_thread::yield();
  worker.threads.abort_all();
  worker.add("call", "single/1");
  REQUIRE(worker.reaches(2));
  texts sent;
  while (sent.empty() && worker.start_count == 1) sent = worker.sent();
  CHECK(worker.start_count == 1);
  CHECK(std::ranges::count(sent, "progress") != 0);
  worker.release();
  REQUIRE(worker.reaches(0));
  CHECK(worker.start_count == 2);
}

TEST_CASE("the age of a task includes its time in the queue", "[client]") {
  std::promise<std::chrono::milliseconds> age;
  worker_threads threads{{.run = [&age](worker_task& task) { age.set_value(task.age()); }}};
  threads.on_item(
      {boost::json::object{{"t", "task"}, {"do", "turns"}, {"actor", "a/1"}, {"grant", grant_text(1)}}},
      std::make_shared<worker_outbox>());
  for (const auto end = clock::now() + 2ms; clock::now() < end;) std::this_thread::yield();
  auto seen = age.get_future();
  threads.schedule();
  CHECK(seen.get() >= 2ms);
}

}  // namespace worker_threads_test
