#include "broker/queues/topology/late_mailbox.hpp"

#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"

#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

constexpr late_mailbox late_scheduler{
    scheduler_exchange, find_scheduler,
    [](const node_context&, import_topology& into) { into.commands.emplace_back(scheduler_declaration()); },
    [](node_context& node, std::size_t messages) {
      node.counters.scheduled->inc(static_cast<std::int64_t>(messages));
    }};

constexpr late_mailbox late_keeper{kept_queue, find_kept_queue,
                                   [](const node_context& node, import_topology& into) {
                                     if (is_upgraded_everywhere(node.schema))
                                       into.commands.emplace_back(kept_queue_declaration());
                                   },
                                   [](node_context&, std::size_t) {}};

// Passes publishes to the mailbox, in order, and holds them while it is being declared. The publish budget
// limits their number.
class late_entry : public std::enable_shared_from_this<late_entry> {
public:
  late_entry(node_context& node, std::weak_ptr<vhost_port> vhost, const late_mailbox& mailbox)
      : node_{node}, vhost_{std::move(vhost)}, mailbox_{mailbox} {}

  // Returns false if the publishes have to be rejected.
  bool take(publish_batch& batch) {
    const auto vhost = vhost_.lock();
    if (!vhost) return false;
    const std::lock_guard guard{mutex_};
    if (waiting_.empty()) {
      if (pass_on(batch)) return true;
      import_topology missing{{}, [self = shared_from_this()](const auto&) { self->on_declared(); }};
      mailbox_.declare(node_, missing);
      if (missing.commands.empty()) return false;
      vhost->post(std::move(missing));
    }
    waiting_.push_back(std::move(batch));
    return true;
  }

private:
  // Returns false, and leaves the batch as it is, if there is no such mailbox.
  bool pass_on(publish_batch& batch) {
    const auto vhost = vhost_.lock();
    const auto found = vhost ? mailbox_.find(*vhost) : nullptr;
    if (!found) return false;
    mailbox_.count(node_, batch.messages.size());
    port_of(*found).post(std::move(batch));
    return true;
  }

  // The declaration may have failed, on a full disk or without a majority.
  void on_declared() {
    const std::lock_guard guard{mutex_};
    for (auto& batch : std::exchange(waiting_, {})) {
      if (!pass_on(batch)) removed_queue{std::string{mailbox_.name}, true}(batch);
    }
  }

  node_context& node_;
  std::weak_ptr<vhost_port> vhost_;
  const late_mailbox& mailbox_;
  std::mutex mutex_;
  std::vector<publish_batch> waiting_;  // A declaration is under way while this is not empty.
};

queue_ptr make_late_entry(node_context& node, const std::shared_ptr<vhost_port>& vhost,
                          const late_mailbox& mailbox) {
  queue_definition made;
  made.name = mailbox.name;
  made.id = mailbox_at(node.number, id_source::name, stable_hash(made.name));
  made.durable = true;
  const auto port = make_forwarding_port(
      made.id, made.name,
      [entry = std::make_shared<late_entry>(node, vhost, mailbox)](queue_message& message) {
        auto* batch = std::get_if<publish_batch>(&message);
        return batch != nullptr && entry->take(*batch);
      });
  port->described = made.name;
  made.port = port;
  return std::make_shared<const queue_definition>(std::move(made));
}

}  // namespace

void make_late_entries(node_context& node, const std::shared_ptr<vhost_port>& vhost) {
  vhost->scheduler = make_late_entry(node, vhost, late_scheduler);
  vhost->keeper = make_late_entry(node, vhost, late_keeper);
}

const late_mailbox* late_mailbox_behind(const queue_definition& queue) noexcept {
  if (!port_of(queue).is_forwarding_port()) return nullptr;
  if (queue.name == late_scheduler.name) return &late_scheduler;
  return queue.name == late_keeper.name ? &late_keeper : nullptr;
}

}  // namespace posthorn
