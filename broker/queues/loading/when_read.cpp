#include "broker/queues/loading/when_read.hpp"

#include "broker/queues/loading/unread_queues.hpp"
#include "broker/queues/removed_queue.hpp"

#include <list>
#include <utility>

namespace posthorn {

namespace {

class unread_logic final : public mailbox_logic {
public:
  unread_logic(queue_port& port, const recovered_mailbox& known, logic_maker make)
      : port_{port}, make_{make}, reading_{port.origin->node.unread->add(port, known)} {}

  void begin(worker_actor::pointer self, bool after_failure) override {
    self_ = self;
    if (!inner_) return go_on();
    inner_->begin(self, after_failure);
    pass_on_waiting();
  }
  void on(queue_message& message) override {
    if (!reading_) [[likely]]
      return inner_->on(message);
    if (std::holds_alternative<queue_removed_now>(message)) return remove(message);
    if (inner_) return on_damaged(message);
    if (const auto* request = std::get_if<finish_queue>(&message)) {
      if (request->who == self_->address()) self_->quit();
      return;
    }
    waiting_.push_back(std::move(message));
    go_on();
  }
  void discard(queue_message& message) override {
    if (inner_) inner_->discard(message);
  }
  // A damaged queue neither expires nor retires, since it only seems to be empty.
  void on_idle() override {
    if (!reading_) inner_->on_idle();
  }
  void on_tick(const tick& t) override {
    if (!reading_) inner_->on_tick(t);
  }
  void on_down(const caf::down_msg& down) override {
    if (!reading_) inner_->on_down(down);
  }

private:
  void go_on() {
    const queue_port::content_state now = port_.content;
    if (now == queue_port::content_state::unread) return port_.origin->node.unread->want(reading_);
    const bool is_known = now == queue_port::content_state::known;
    inner_ = make_(port_, is_known ? reading_->mailbox.found : recovered_mailbox{});
    if (is_known) reading_.reset();
    inner_->begin(self_, false);
    pass_on_waiting();
  }

  // If one of the messages fails, the next actor passes on the rest.
  void pass_on_waiting() {
    while (!waiting_.empty()) {
      auto message = std::move(waiting_.front());
      waiting_.pop_front();
      on(message);
    }
  }

  void open(const recovered_mailbox& found) {
    inner_ = make_(port_, found);
    inner_->begin(self_, false);
  }

  void remove(queue_message& message) {
    reading_->is_deleted = true;
    if (!inner_) open({});
    reading_.reset();
    for (auto& unheard : std::exchange(waiting_, {})) std::visit(removed_queue{port_.described}, unheard);
    inner_->on(message);
  }

  void on_damaged(queue_message& message) {
    const auto* deletion = std::get_if<delete_queue>(&message);
    if ((deletion != nullptr && !deletion->if_empty) || std::holds_alternative<finish_queue>(message) ||
        std::holds_alternative<queue_not_removed>(message))
      return inner_->on(message);
    std::visit([this](auto& request) { this->refuse(request); }, message);
  }
  // Dead letters and the like are in the store already, and stay there with the rest.
  void refuse(arrived& message) { port_.take_reserved(message.stored); }
  void refuse(repair& message) { message.order->answer(refused(reading_->damage)); }
  template <class Message>
  void refuse(Message& message) {
    if constexpr (requires { message.token; }) {
      self_->send(message.from,
                  reply{message.token, refusal{refusal::kind::resource_error, reading_->damage}});
    } else {
      removed_queue{port_.described, true}(message);
    }
  }

  queue_port& port_;
  const logic_maker make_;
  worker_actor::pointer self_ = nullptr;   // the actor of now
  std::shared_ptr<unread_queue> reading_;  // null: the queue is read or deleted, and `inner_` gets everything
  std::unique_ptr<mailbox_logic> inner_;   // null: the queue is unread. That of a damaged one has no messages
  std::list<queue_message> waiting_;
};

}  // namespace

std::unique_ptr<mailbox_logic> when_read(queue_port& port, const recovered_mailbox& known, logic_maker make) {
  return std::make_unique<unread_logic>(port, known, make);
}

}  // namespace posthorn
