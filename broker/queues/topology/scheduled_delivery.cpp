#include "broker/queues/topology/scheduled_delivery.hpp"

#include "broker/queues/port_factory.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/removed_queue.hpp"

#include <mutex>
#include <string>
#include <utility>

namespace posthorn {

namespace {

// Passes publishes to the scheduler, in order, and keeps them while it is being declared. The publish budget
// limits their number.
class scheduler_entry : public std::enable_shared_from_this<scheduler_entry> {
public:
  scheduler_entry(node_context& node, std::weak_ptr<vhost_port> vhost)
      : node_{node}, vhost_{std::move(vhost)} {}

  // Returns false if the publishes have to be rejected.
  bool take(publish_batch& batch) {
    const auto vhost = vhost_.lock();
    if (!vhost) return false;
    const std::lock_guard guard{mutex_};
    if (waiting_.empty()) {
      if (pass_on(batch)) return true;
      vhost->post(import_topology{{scheduler_declaration()},
                                  [self = shared_from_this()](const auto&) { self->on_declared(); }});
    }
    waiting_.push_back(std::move(batch));
    return true;
  }

private:
  // Returns false, and leaves the batch as it is, if there is no scheduler.
  bool pass_on(publish_batch& batch) {
    const auto vhost = vhost_.lock();
    const auto scheduler = vhost ? find_scheduler(*vhost) : nullptr;
    if (!scheduler) return false;
    node_.counters.scheduled->inc(static_cast<std::int64_t>(batch.messages.size()));
    port_of(*scheduler).post(std::move(batch));
    return true;
  }

  // The declaration may have failed, on a full disk or without a majority.
  void on_declared() {
    const std::lock_guard guard{mutex_};
    for (auto& batch : std::exchange(waiting_, {})) {
      if (!pass_on(batch)) removed_queue{std::string{scheduler_exchange}, true}(batch);
    }
  }

  node_context& node_;
  std::weak_ptr<vhost_port> vhost_;
  std::mutex mutex_;
  std::vector<publish_batch> waiting_;  // A declaration is under way while this is not empty.
};

}  // namespace

bool is_scheduler(const exchange_definition& exchange) noexcept {
  return exchange.name == scheduler_exchange && exchange.type == exchange_type::delayed && exchange.durable &&
         exchange.internal && !exchange.auto_delete;
}

declare_exchange scheduler_declaration() {
  std::string arguments;
  encode_table({{"x-delayed-type", field_value::of_string("direct")}}, arguments);
  return {.name = std::string{scheduler_exchange},
          .type = std::string{delayed_exchange_type},
          .durable = true,
          .internal = true,
          .arguments = arguments.substr(sizeof(std::uint32_t))};
}

queue_ptr find_scheduler(const vhost_port& vhost) {
  const auto where = vhost.snapshot();
  const auto* const exchange = where->find_exchange(scheduler_exchange);
  return exchange != nullptr && is_scheduler(exchange->definition) ? exchange->own_mailbox : nullptr;
}

std::optional<refusal> route_scheduled(const vhost_port& vhost, std::vector<queue_ptr>& out) {
  const auto where = vhost.snapshot();
  if (const auto* found = where->find_exchange(scheduler_exchange);
      found != nullptr && !is_scheduler(found->definition)) {
    return refusal{refusal::kind::precondition_failed,
                   "scheduled delivery needs the name of exchange " + quoted_name(scheduler_exchange) +
                       " in vhost " + quoted_name(vhost.name()) + ": delete that exchange"};
  }
  out.push_back(vhost.scheduler);
  return std::nullopt;
}

bool is_scheduler_entry(const queue_definition& queue) noexcept {
  return port_of(queue).is_forwarding_port() && queue.name == scheduler_exchange;
}

queue_ptr make_scheduler_entry(node_context& node, const std::shared_ptr<vhost_port>& vhost) {
  queue_definition made;
  made.name = scheduler_exchange;
  made.id = mailbox_at(node.number, id_source::name, stable_hash(made.name));
  made.durable = true;
  const auto port = make_forwarding_port(
      made.id, made.name, [entry = std::make_shared<scheduler_entry>(node, vhost)](queue_message& message) {
        auto* batch = std::get_if<publish_batch>(&message);
        return batch != nullptr && entry->take(*batch);
      });
  port->described = made.name;
  made.port = port;
  return std::make_shared<const queue_definition>(std::move(made));
}

}  // namespace posthorn
