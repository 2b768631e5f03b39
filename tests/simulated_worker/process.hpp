// One simulated worker with its connection. The node's clock runs it.
#pragma once

#include "actors/simulation.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "durable/workers/worker_side/task_runner.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"
#include "tests/simulated_worker/task.hpp"

#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>

namespace simulated_worker {

using kind_list = std::vector<std::shared_ptr<const posthorn::actor_kind>>;
using manifest_ptr = std::shared_ptr<const posthorn::service_manifest>;

class process {
public:
  // The manifest must be registered.
  process(mode& settings, posthorn::node_context& node, kind_list kinds, manifest_ptr manifest)
      : settings_{settings}, node_{node}, kinds_{std::move(kinds)}, manifest_{std::move(manifest)} {
    settings_.processes_.push_back(this);
    start();
  }
  ~process() { std::erase(settings_.processes_, this); }
  process(const process&) = delete;
  process& operator=(const process&) = delete;

  void crash(std::chrono::milliseconds down_for) {
    disconnect(/*is_to_blame=*/true);
    after(down_for, [](process& self) { self.start(); });
  }
  void start() {
    if (id_ == 0 && !settings_.is_stopped_) connect();
  }
  void drain() {
    out_.push_back({boost::json::object{{"t", "drain"}}});
    if (id_ != 0) flush();
    disconnect(/*is_to_blame=*/false);
  }

private:
  class connection final : public posthorn::workers::worker_connection {
  public:
    explicit connection(std::weak_ptr<process*> owner) : owner_{std::move(owner)} {}

    bool push(item next) override {
      const auto owner = owner_.lock();
      if (owner) (*owner)->in_.push_back(std::move(next));
      return owner && (*owner)->in_.size() == 1;
    }
    void wake() override {
      if (const auto owner = owner_.lock())
        (*owner)->after((*owner)->up_to((*owner)->settings_.latency_max), [](process& self) { self.work(); });
    }

  private:
    const std::weak_ptr<process*> owner_;
  };

  std::chrono::milliseconds up_to(std::chrono::milliseconds time) {
    return std::chrono::milliseconds{node_.simulated->choose(static_cast<std::uint64_t>(time.count()) + 1)};
  }

  void after(std::chrono::milliseconds delay, std::function<void(process&)> what) {
    auto& clock = node_.system.clock();
    clock.schedule(clock.now() + delay,
                   caf::make_action([life = std::weak_ptr{life_}, what = std::move(what)] {
                     if (const auto self = life.lock()) what(**self);
                   }));
  }

  void connect() {
    constexpr posthorn::workers::credit_limit limit{32, std::size_t{64} << 20U};
    runner_.emplace(kinds_, settings_.cached_runs_max);
    id_ = node_.actors->workers()->attach(
        {.manifest = manifest_, .name = "simulated", .credit = {limit, limit, limit}},
        std::make_shared<connection>(life_));
  }

  void disconnect(bool is_to_blame) {
    if (id_ != 0) node_.actors->workers()->detach(std::exchange(id_, 0), is_to_blame);
    life_ = std::make_shared<process*>(this);
    tasks_.clear();
    runner_.reset();
    in_.clear();
    out_.clear();
  }

  void work() {
    constexpr std::uint64_t crash_odds = 20;
    for (const auto& next : std::exchange(in_, {})) take(through_frame(next));
    if (std::exchange(is_killed_, false)) return crash({});
    if (settings_.crashes_left == 0 || node_.simulated->choose(crash_odds) != 0) return flush();
    --settings_.crashes_left;
    crash(up_to(std::chrono::seconds{2}));
  }

  void take(item next) {
    const std::string what{fields{next}.text("t")}, grant{fields{next}.text("grant")};
    if (what == "task") {
      ++settings_.task_count;
      tasks_.try_emplace(
          grant, next, [this](task& own) { runner_->run(own); }, out_);
    }
    with_task(grant, [&](task& which) {
      if (what == "abort") which.abort();
      if (what == "value") which.on_value(std::move(next));
    });
  }

  void with_task(const std::string& grant, const std::function<void(task&)>& resume) {
    const auto found = tasks_.find(grant);
    if (found == tasks_.end()) return;
    resume(found->second);
    is_killed_ = is_killed_ || found->second.kills_worker;
    if (found->second.has_ended()) {
      tasks_.erase(found);
    } else if (const auto time = found->second.take_sleep()) {
      after(*time, [grant](process& self) {
        self.with_task(grant, &task::on_time);
        self.flush();
      });
    }
  }

  void flush() {
    if (settings_.on_send) {
      for (auto& next : out_) settings_.on_send(next);
    }
    if (const auto taken = node_.actors->workers()->receive(id_, std::exchange(out_, {})); !taken)
      throw std::runtime_error{"the node rejects a frame of the simulated worker: " + taken.error().text};
  }

  mode& settings_;
  posthorn::node_context& node_;
  const kind_list kinds_;
  const manifest_ptr manifest_;
  posthorn::workers::worker_id id_ = 0;
  std::vector<item> in_, out_;
  bool is_killed_ = false;
  std::optional<posthorn::workers::task_runner> runner_;
  std::map<std::string, task> tasks_;  // by grant
  std::shared_ptr<process*> life_ =
      std::make_shared<process*>(this);  // Its end cancels the timers and the connection.
};

}  // namespace simulated_worker
