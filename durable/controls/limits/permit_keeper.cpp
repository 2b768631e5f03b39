#include "durable/controls/limits/permit_keeper.hpp"

#include "base/exception_text.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/limits/held_leases.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/key_epochs.hpp"

#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>

#include <mutex>

namespace posthorn::permits {
namespace {

class locked_keeper final : public permit_keeper, public std::enable_shared_from_this<locked_keeper> {
public:
  explicit locked_keeper(node_context& node) : node_{node} {}

  std::shared_ptr<permit> claim(const offer& offered, std::int64_t stop_time,
                                std::function<void()> on_change) override {
    std::int64_t holder = 0;
    change(offered.limit, [&](held_leases& leases) {
      // The random start keeps holders apart from those of other nodes and of earlier processes.
      if (last_holder_ == 0) last_holder_ = static_cast<std::int64_t>(random_id(node_) >> 12U);
      holder = ++last_holder_;
      leases.add(holder, offered.number, stop_time, std::move(on_change));
    });
    return std::make_shared<handle>(shared_from_this(), offered.limit, holder);
  }

  void stop() override {
    const std::lock_guard running{timer_mutex_};
    const std::lock_guard guard{mutex_};
    is_stopped_ = true;
    timer_.dispose();
  }

private:
  class handle final : public permit {
  public:
    handle(std::shared_ptr<locked_keeper> keeper, std::string limit, std::int64_t holder)
        : keeper_{std::move(keeper)}, limit_{std::move(limit)}, holder_{holder} {}
    ~handle() override {
      keeper_->change(limit_, [this](held_leases& leases) { leases.erase(holder_, stop_by_); });
    }

    [[nodiscard]] state status() const override {
      const std::lock_guard guard{keeper_->mutex_};
      // A node that stops must neither start an attempt nor fail one.
      return keeper_->is_stopped_ ? state::claiming
                                  : keeper_->limits_.at(limit_).status(holder_, keeper_->node_.now());
    }
    void abandon(std::int64_t stop_by) override { stop_by_ = stop_by; }

  private:
    const std::shared_ptr<locked_keeper> keeper_;
    const std::string limit_;
    const std::int64_t holder_;
    std::atomic<std::int64_t> stop_by_{0};
  };

  void change(const std::string& limit, const std::function<void(held_leases&)>& what) {
    std::unique_lock held{mutex_};
    if (is_stopped_) return;
    what(limits_[limit]);
    arm_timer(std::move(held), 0);
  }

  void arm_timer(std::unique_lock<std::mutex> held, std::int64_t due) {
    if (due >= timer_due_) return;
    const auto action = caf::make_action([weak = weak_from_this()] {
      if (const auto alive = weak.lock()) alive->on_timer();
    });
    timer_.dispose();
    timer_ = action.as_disposable();
    timer_due_ = due;
    auto& clock = node_.system.clock();
    const auto at = clock.now() + std::chrono::milliseconds{std::max<std::int64_t>(0, due - node_.now())};
    // The clock may destroy actors within this call, and with them their permits.
    held.unlock();
    clock.schedule(at, action);
  }

  void on_timer() {
    const std::lock_guard running{timer_mutex_};
    try {
      serve_limits();
    } catch (...) {
      if (node_.simulated != nullptr) throw;
      report_contained_exception(node_, "the timer of the call limits failed: " + current_exception_text());
    }
  }

  void serve_limits() {
    std::vector<std::function<void()>> effects;
    std::unique_lock held{mutex_};
    if (is_stopped_) return;
    std::erase_if(limits_, [](const auto& one) { return one.second.empty(); });
    const auto now = node_.now();
    auto due = timer_due_ = held_leases::never;
    for (auto& [name, leases] : limits_) {
      leases.take_changes(now, effects);
      if (auto request = leases.next_request(now))
        effects.emplace_back([this, limit = name, body = std::move(*request)] { renew(limit, body); });
      due = std::min(due, leases.next_due());
    }
    arm_timer(std::move(held), due);
    for (const auto& effect : effects) effect();
  }

  void renew(const std::string& limit, const boost::json::object& body) {
    const auto take_reply = [weak = weak_from_this(), limit](const control::call_outcome& reply) {
      if (const auto alive = weak.lock())
        alive->change(limit, [&](held_leases& leases) { leases.on_reply(reply, alive->node_.now()); });
    };
    controls_of(node_).ask(
        {.to = actor_of_limit(limit), .type = std::string{renew_type}, .body = body, .is_urgent = true},
        take_reply, std::chrono::seconds{20});
  }

  node_context& node_;
  std::mutex timer_mutex_;  // lets `stop` wait for the timer, and is taken first
  std::mutex mutex_;        // guards what follows
  std::map<std::string, held_leases> limits_;
  caf::disposable timer_;
  std::int64_t timer_due_ = held_leases::never, last_holder_ = 0;
  bool is_stopped_ = false;
};

}  // namespace

std::shared_ptr<permit_keeper> make_permit_keeper(node_context& node) {
  return std::make_shared<locked_keeper>(node);
}

}  // namespace posthorn::permits
