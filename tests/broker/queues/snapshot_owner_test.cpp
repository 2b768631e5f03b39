#include "broker/queues/topology/snapshot_owner.hpp"

#include <catch2/catch_test_macros.hpp>

#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::snapshot_owner_test {
namespace {

struct sum_step {
  int next = 0;
  std::vector<int> requests{};
};

// Owns a sum, to which each request adds a number. It writes down what happens.
class sum_owner final : public snapshot_owner<int, sum_step> {
public:
  using snapshot_owner::add;
  using snapshot_owner::on_written;
  using snapshot_owner::resume_step;

  static constexpr int poison = 13;
  bool fails_to_publish = false;

  int published = 0;
  std::vector<std::string> log;

private:
  [[nodiscard]] sum_step copy() const override { return {published}; }
  [[nodiscard]] bool has_room(const sum_step& step) const override { return step.requests.size() < 2; }
  void apply(int request) override {
    step_->next += request;
    step_->requests.push_back(request);
    if (request == poison) throw std::logic_error{"a bug"};
  }
  bool write(const sum_step& step) override {
    if (step.next == published) return false;
    log.push_back("write " + std::to_string(step.next));
    return true;
  }
  void publish(sum_step& step) override {
    if (std::exchange(fails_to_publish, false)) throw std::logic_error{"a bug"};
    published = step.next;
    log.push_back("publish " + std::to_string(step.next));
  }
  void answer(sum_step& step) override { log.push_back("answer " + std::to_string(step.requests.size())); }
  void undo(sum_step& step, const error& why) override {
    log.push_back("undo " + std::to_string(step.next) + ": " + why.text);
  }
  void put_back(sum_step& step, bool rejects) override {
    if (rejects) return log.push_back("reject " + std::to_string(step.requests.front()));
    for (; !step.requests.empty(); step.requests.pop_back()) add_first(step.requests.back());
  }
};

}  // namespace

TEST_CASE("a change is published and answered only after it was written", "[runtime][vhost][access]") {
  sum_owner owner;
  owner.add(1);
  owner.add(2);
  owner.on_idle();
  CHECK(owner.published == 0);
  CHECK(owner.log == std::vector<std::string>{"write 3"});
  owner.on_idle();  // nothing begins while a step is written
  owner.on_written({});
  CHECK(owner.published == 3);
  CHECK(owner.log == std::vector<std::string>{"write 3", "publish 3", "answer 2"});
}

TEST_CASE("only the request at which a step fails is rejected", "[runtime][vhost][access]") {
  sum_owner owner;
  owner.add(sum_owner::poison);
  owner.add(2);
  CHECK_THROWS(owner.on_idle());
  owner.resume_step(false);
  CHECK_THROWS(owner.on_idle());
  owner.resume_step(false);
  owner.on_idle();
  owner.on_written({});
  CHECK(owner.log == std::vector<std::string>{"reject 13", "write 2", "publish 2", "answer 1"});
}

TEST_CASE("a change that was written is published after a failure", "[runtime][vhost][access]") {
  sum_owner owner;
  owner.add(5);
  owner.on_idle();
  owner.resume_step(true);  // a failure elsewhere leaves the step with the committer
  owner.fails_to_publish = true;
  CHECK_THROWS(owner.on_written({}));
  owner.resume_step(true);
  CHECK(owner.log == std::vector<std::string>{"write 5", "publish 5", "answer 1"});
}

TEST_CASE("a change that could not be written leaves no trace", "[runtime][vhost][access]") {
  sum_owner owner;
  owner.add(5);
  owner.on_idle();
  owner.on_written(overloaded("the disk is full"));
  CHECK(owner.published == 0);
  CHECK(owner.log == std::vector<std::string>{"write 5", "undo 5: the disk is full"});
}

TEST_CASE("a change that need not be durable waits for no write", "[runtime][vhost][access]") {
  sum_owner owner;
  owner.add(0);
  owner.on_idle();
  CHECK(owner.log == std::vector<std::string>{"publish 0", "answer 1"});
}

}  // namespace posthorn::snapshot_owner_test
