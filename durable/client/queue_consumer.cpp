#include "durable/client/queue_consumer.hpp"

#include "base/exception_text.hpp"
#include "broker/messages.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/clients/delivery_lease.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/node_parts.hpp"
#include "mailbox/message/properties.hpp"

#include <caf/logger.hpp>

#include <deque>
#include <future>
#include <limits>
#include <string>
#include <utility>

namespace posthorn {

namespace {

constexpr std::int64_t any_size = std::int64_t{1} << 40;

struct consumer_parts {
  std::shared_ptr<queue_port> queue;
  consume request;  // without its sender
  std::function<void(held_message&)> take;
  std::shared_ptr<std::promise<result<void>>> started;
  node_context* node;
};

// Not one of the node's own actors: it runs the program's code.
class consumer_shell {
public:
  static inline const char* name = "posthorn.consumer";

  consumer_shell(connection_actor::pointer self, consumer_parts parts)
      : self_{self},
        parts_{std::move(parts)},
        crashes_{crash_log_of(*parts_.node)},
        described_{"a consumer of " + parts_.queue->described} {}
  // Without this message, the queue would take the end for a crash.
  ~consumer_shell() { parts_.queue->post(release_holders{{parts_.request.consumer.id}}); }
  consumer_shell(const consumer_shell&) = delete;
  consumer_shell& operator=(const consumer_shell&) = delete;

  connection_actor::behavior_type make_behavior() {
    return {
        [this](deliver& message) {
          for (auto& d : message.deliveries) waiting_.emplace_back(std::move(d), message.permit);
          take_permitted();
        },
        [](settled&) {},
        [this](reply& answer) {
          const auto* no = std::get_if<refusal>(&answer.what);
          if (auto waits = std::exchange(parts_.started, nullptr)) {
            waits->set_value(no != nullptr ? result<void>{refused(no->text)} : result<void>{});
          } else if (no != nullptr) {
            tell_of_end(no->text);
          }
        },
        [this](consumer_cancelled& message) {
          if (message.is_lost) waiting_.clear();
          if (!message.may_return || !enter_again())
            tell_of_end(parts_.queue->described + " was deleted or cancelled the consumer");
        },
        [](close_connection&) {},
        [](alarm_changed&) {},
    };
  }

private:
  // The program may take long for each message, and meanwhile a new leader may give the next one to another consumer.
  void take_permitted() {
    for (; !waiting_.empty(); waiting_.pop_front()) {
      auto& [d, permit] = waiting_.front();
      switch (permit ? permit->at(parts_.node->now()) : delivery_lease::state::valid) {
        case delivery_lease::state::valid: take(std::move(d)); break;
        case delivery_lease::state::expired: return permit->await(caf::actor_cast<connection_actor>(self_));
        case delivery_lease::state::revoked:
          parts_.queue->post(answer_held{{{d.to, outcome::released, {{d.at, d.at}}}}, {}});
          break;
      }
    }
  }

  // The queue has become replicated, and has a new port.
  bool enter_again() {
    const auto vhost = parts_.node->actors_vhost.lock();
    if (!vhost) return false;
    const auto where = vhost->snapshot();
    const auto* queue = where->find_queue(parts_.queue->origin->name);
    if (queue == nullptr || (*queue)->id != parts_.queue->id || !(*queue)->port) return false;
    parts_.queue = port_of(**queue).shared_from_this();
    parts_.request.consumer.id = node_context::next_id<consumer_id>(parts_.node->last_consumer);
    auto request = parts_.request;
    request.from = caf::actor_cast<connection_actor>(self_);
    parts_.queue->post(std::move(request));
    return true;
  }

  void tell_of_end(const std::string& why) const {
    parts_.node->log(node_context::severity::warning, "a consumer was cancelled: " + why);
  }

  void count_delivery() const {
    const auto vhost = parts_.node->actors_vhost.lock();
    if (!vhost) return;
    const flow_end queue{flow_role::queue, parts_.queue->origin->name};
    parts_.node->flows.count({{{vhost->name(), queue, {flow_role::consumer, flow_end::program}}, 1}});
  }

  void take(delivery d) {
    parts_.node->tracer.on_delivered(d, parts_.queue->origin->name, "the program", true);
    if (parts_.node->flows.is_on()) [[unlikely]]
      count_delivery();
    // The callback may move the held message elsewhere, so this reference keeps it for the signal handler.
    const auto message = d.message;
    const crash_log::handling handling{crashes_->file_for_signals(),
                                       described_,
                                       text_property(message->properties(), property::type).value_or(""),
                                       *message,
                                       d.at,
                                       crashes_->find_key(parts_.node->store.keys())};
    held_message held{parts_.queue, parts_.request.consumer.id, std::move(d)};
    // A queue without a dead-letter exchange would drop the message, which is worse than another crash.
    if (crashes_->find_poison(handling, held.attempts()) && parts_.queue->rules()->dead_letter_exchange)
        [[unlikely]] {
      crashes_->note_dead_lettered(handling, parts_.queue->origin->name, {});
      return held.reject();
    }
    try {
      const message_in_progress in_case_of_crash{handling};
      parts_.take(held);
      crashes_->note_handled(handling);
      if (!held.is_answered()) held.acknowledge();
    } catch (...) {
      tell(current_exception_text("it threw an exception that is not a std::exception"));
      held.give_back();
    }
  }
  void tell(const std::string& why) {
    if (parts_.node->failures.take(parts_.node->now()))
      parts_.node->log(node_context::severity::warning, "a consumer of " + parts_.queue->described +
                                                            " failed, and its message is requeued: " + why);
  }

  connection_actor::pointer self_;
  consumer_parts parts_;
  std::shared_ptr<crash_log> crashes_;
  std::string described_;
  std::deque<std::pair<delivery, std::shared_ptr<delivery_lease>>> waiting_;  // the credit bounds them
};

}  // namespace

held_message::held_message(std::shared_ptr<queue_port> queue, consumer_id by, delivery what)
    : queue_{std::move(queue)}, by_{by}, what_{std::move(what)} {}
held_message::~held_message() { give_back(); }
held_message::held_message(held_message&& other) noexcept
    : queue_{std::exchange(other.queue_, nullptr)}, by_{other.by_}, what_{std::move(other.what_)} {}

void held_message::acknowledge() { answer(outcome::acknowledged); }
void held_message::reject() { answer(outcome::discarded); }
void held_message::give_back() { answer(outcome::returned); }

void held_message::answer(outcome how) {
  const auto queue = std::exchange(queue_, nullptr);
  if (!queue) return;
  answer_held answer;
  answer.answers.push_back({by_, how, {{what_.at, what_.at}}});
  queue->post(std::move(answer));
}

struct queue_consumer::actor_handle {
  connection_actor handle;
};

queue_consumer::queue_consumer() : actor_{std::make_unique<actor_handle>()} {}

result<std::unique_ptr<queue_consumer>> queue_consumer::start(node_context& node, std::string_view queue,
                                                              std::uint32_t credit,
                                                              std::function<void(held_message&)> take) {
  if (credit == 0) return refused("a consumer needs a credit: the maximum number of unacknowledged messages");
  const auto id = node_context::next_id<connection_id>(node.last_connection);
  const auto found = node.actors_vhost.lock()->snapshot()->access_queue(queue, id);
  if (const auto* no = std::get_if<refusal>(&found)) return refused(no->text);
  std::unique_ptr<queue_consumer> out{new queue_consumer};
  out->queue_ = port_of(*std::get<queue_ptr>(found)).shared_from_this();
  out->id_ = node_context::next_id<consumer_id>(node.last_consumer);
  const auto started = std::make_shared<std::promise<result<void>>>();
  auto is_started = started->get_future();
  consume request;
  request.by = id;
  request.consumer.id = out->id_;
  request.consumer.prefetch = credit;
  request.consumer.credit = any_size;
  request.consumer.runs_in_node = true;
  out->actor_->handle = node.system.spawn<connection_actor::stateful_impl<consumer_shell>>(
      consumer_parts{out->queue_, request, std::move(take), started, &node});
  caf::logger::set_current_actor_system(nullptr);  // see client.cpp
  request.from = out->actor_->handle;
  out->queue_->post(std::move(request));
  if (auto answered = is_started.get(); !answered) return answered.error();
  return out;
}

queue_consumer::~queue_consumer() {
  if (actor_->handle) caf::anon_send_exit(actor_->handle, caf::exit_reason::user_shutdown);
}

}  // namespace posthorn
