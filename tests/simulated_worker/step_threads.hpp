// Runs the local steps of one run in a test node, in virtual time. It reports like `activity_threads`.
#pragma once

#include "broker/node_context.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/workflows/local_functions.hpp"
#include "tests/simulated_worker/task.hpp"

#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>

#include <map>

namespace simulated_worker {

class step_threads final : public posthorn::workflows::simulated_threads {
public:
  explicit step_threads(posthorn::node_context& node) : node_{node} {}

  void start(std::shared_ptr<posthorn::running_call> call, std::function<posthorn::calls::attempt_end()> run,
             std::function<void()> wake) override {
    using posthorn::calls::attempt;
    const auto own = std::make_shared<running>(running{std::move(call), std::move(wake)});
    attempts_[own->call.get()] = own;
    after({}, own, [this, run = std::move(run)](running& self) {
      const auto code = [&self, run](task& thread) {
        const std::stop_callback on_abort{thread.abort_token(), [&self] { self.call->stop.request_stop(); }};
        self.call->finish(run(), attempt::code_state::ended);
      };
      self.thread =
          std::make_unique<task>(item{boost::json::object{{"do", "step"}, {"grant", ""}}}, code, unread_);
    });
    if (own->call->timeout == 0) return;
    after(std::chrono::milliseconds{own->call->timeout}, own, [](running& self) {
      self.call->finish({posthorn::calls::attempt_end::type::failed, "the call timed out"},
                        attempt::code_state::running);
      self.wake();
      self.thread->abort();
    });
  }

  void ask_to_stop(const posthorn::calls::attempt& which) override {
    if (const auto found = attempts_.find(&which); found != attempts_.end())
      after({}, found->second, [](running& self) { self.thread->abort(); });
  }
  void drop(const posthorn::calls::attempt& which) override { ask_to_stop(which); }

private:
  struct running {
    std::shared_ptr<posthorn::running_call> call;
    std::function<void()> wake;
    std::unique_ptr<task> thread{};
  };

  void after(std::chrono::milliseconds delay, const std::shared_ptr<running>& which,
             std::function<void(running&)> resume) {
    auto& clock = node_.system.clock();
    clock.schedule(clock.now() + delay,
                   caf::make_action([this, weak = std::weak_ptr{which}, resume = std::move(resume)] {
                     const auto own = weak.lock();
                     if (!own) return;
                     resume(*own);
                     if (own->thread->has_ended()) {
                       attempts_.erase(own->call.get());
                       own->wake();
                     } else if (const auto time = own->thread->take_sleep()) {
                       after(*time, own, [](running& self) { self.thread->on_time(); });
                     }
                   }));
  }

  posthorn::node_context& node_;
  std::vector<item> unread_;
  std::map<const posthorn::calls::attempt*, std::shared_ptr<running>> attempts_;
};

}  // namespace simulated_worker
