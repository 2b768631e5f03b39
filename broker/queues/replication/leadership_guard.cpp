#include "broker/queues/replication/leadership_guard.hpp"

#include "broker/queues/mailbox_actor.hpp"

#include <utility>

namespace posthorn {

namespace {

class led_logic final : public mailbox_logic {
public:
  led_logic(queue_port& port, std::function<std::unique_ptr<mailbox_logic>()> make)
      : port_{port}, make_{std::move(make)} {}

  void begin(worker_actor::pointer self, bool after_failure) override {
    if (has_ended_) return self->quit();
    if (!inner_) inner_ = make_();
    make_ = nullptr;
    attempt([&] { inner_->begin(self, after_failure); });
  }
  void on(queue_message& message) override {
    if (std::holds_alternative<journal_lead_lost>(message)) return end();
    if (!has_ended_ && !port_.origin->journal.is_over()) return attempt([&] { inner_->on(message); });
    port_.drop_silently(message);
    end();
  }
  void discard(queue_message& message) override {
    while_leading([&] { inner_->discard(message); });
  }
  void on_idle() override {
    while_leading([&] { inner_->on_idle(); });
  }
  void on_tick(const tick& t) override {
    while_leading([&] { inner_->on_tick(t); });
  }
  void on_down(const caf::down_msg& down) override {
    while_leading([&] { inner_->on_down(down); });
  }

private:
  template <class Step>
  void while_leading(const Step& step) {
    if (has_ended_ || port_.origin->journal.is_over()) return end();
    attempt(step);
  }
  template <class Step>
  void attempt(const Step& step) {
    try {
      step();
    } catch (const lead_is_over&) {
      drop_unfinished_effects();
      end();
    }
  }
  void end() {
    if (std::exchange(has_ended_, true)) return;
    queue_message lost = journal_lead_lost{};
    inner_->on(lost);
  }

  queue_port& port_;
  std::function<std::unique_ptr<mailbox_logic>()> make_;
  std::unique_ptr<mailbox_logic> inner_;
  bool has_ended_ = false;
};

}  // namespace

std::unique_ptr<mailbox_logic> within_lead(queue_port& port,
                                           std::function<std::unique_ptr<mailbox_logic>()> make) {
  return std::make_unique<led_logic>(port, std::move(make));
}

}  // namespace posthorn
