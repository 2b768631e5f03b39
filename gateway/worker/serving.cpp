#include "gateway/worker/serving.hpp"

#include "access/service_json.hpp"
#include "access/service_rights.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "durable/actor_registry.hpp"
#include "durable/wait_reasons.hpp"
#include "durable/workers/dispatcher/service_commands.hpp"
#include "gateway/worker/effect_rights.hpp"

#include <deque>
#include <mutex>
#include <set>

namespace posthorn::worker_gateway {

namespace {

struct shard_reach {
  std::size_t all = 0, reachable = 0;
};

shard_reach reach_of_service(const node_context& node, const service_manifest& service) {
  shard_reach out;
  const auto count = [&](std::optional<node_number> home) {
    ++out.all;
    if (can_serve(node, home)) ++out.reachable;
  };
  const auto access = node.access->snapshot();
  std::set<group_id> shards;
  for (const auto& kind : service.kinds) {
    if (const auto* const placed = access->placement_of(kind.name)) {
      for (const auto& [first, group] : placed->groups) shards.insert(group);
    } else {
      count(access->home_of_kind(kind.name));
    }
  }
  for (const auto group : shards) count(node.groups->leader_of(group));
  return out;
}

}  // namespace

// The hub fills it on any thread.
class serving::outbox final : public workers::worker_connection {
public:
  outbox(gateway::connection_handle to, serving& owner) : to_{std::move(to)}, owner_{&owner} {}

  bool push(workers::item next) override {
    const std::lock_guard guard{mutex_};
    if (has_overflowed_) return false;
    values_size_ += size_if_value(next);
    has_overflowed_ = values_size_ > values_size_max;
    items_.push_back(std::move(next));
    return items_.size() == 1 || has_overflowed_;
  }
  void wake() override {
    to_.post([owner = owner_] { owner->write_waiting(); });
  }

  [[nodiscard]] std::optional<workers::item> pop() {
    const std::lock_guard guard{mutex_};
    if (items_.empty()) return std::nullopt;
    std::optional next{std::move(items_.front())};
    items_.pop_front();
    values_size_ -= size_if_value(*next);
    return next;
  }
  [[nodiscard]] bool has_overflowed() const {
    const std::lock_guard guard{mutex_};
    return has_overflowed_;
  }

private:
  static std::size_t size_if_value(const workers::item& one) {
    constexpr std::size_t part_overhead = 256;
    if (workers::fields{one}.text_or("t") != "value") return 0;
    return bodies_size(one) + part_overhead * (1 + one.bodies.size());
  }

  const gateway::connection_handle to_;
  serving* const owner_;      // Only an event of the connection may use it.
  mutable std::mutex mutex_;  // guards what follows
  std::deque<workers::item> items_;
  std::size_t values_size_ = 0;
  bool has_overflowed_ = false;
};

serving::serving(gateway::connection& client, item_output& out, worker_tree& tree, workers::worker_info info,
                 std::chrono::milliseconds silence_max)
    : client_{client},
      out_{out},
      tree_{tree},
      node_{client.server().node.context()},
      info_{std::move(info)},
      hub_{node_.actors->workers()},
      outbox_{std::make_shared<outbox>(client.handle(), *this)},
      worker_silence_max_{silence_max} {}

void serving::start(std::function<void(workers::worker_id)> on_attached) {
  enforce_rights();
  if (client_.is_closing()) return;
  const auto attach = [this, then = std::move(on_attached)](const result<void>& stored) {
    if (!stored) return out_.fail(stored.error().text, stored.error().code != errc::refused);
    id_ = hub_->attach(info_, outbox_);
    if (id_ == 0)
      return out_.close(is_direct() ? no_direct_reason : "the node is stopping", /*may_retry=*/true);
    if (!is_direct()) join_tree();
    enforce_rights();
    if (!client_.is_closing()) then(id_);
  };
  if (is_direct()) {
    client_.handle().post([attach] { attach({}); });
    return;
  }
  // A registration needs a majority and a disk.
  if (const auto outage = outage_reason(node_); !outage.empty()) {
    if (!is_registered() || reach_of_service(node_, *info_.manifest).reachable == 0)
      return out_.close(outage, /*may_retry=*/true);
    client_.handle().post([attach] { attach({}); });
    return;
  }
  workers::register_release(node_, info_.manifest,
                            [attach, to = client_.handle()](const result<void>& stored) {
                              to.post([attach, stored] { attach(stored); });
                            });
}

bool serving::is_registered() const {
  const auto access = node_.access->snapshot();
  const auto* const service = access->find_service(info_.manifest->service);
  const auto* const stored = service == nullptr ? nullptr : service->find_release(info_.manifest->release);
  return stored != nullptr && is_same_release(*stored, *info_.manifest);
}

void serving::on_outage(bool predates_outage) {
  if (is_direct()) return;
  const auto reason = outage_reason(node_);
  const auto shards = reach_of_service(node_, *info_.manifest);
  const bool is_better_elsewhere =
      node_.outage == node_context::outage_kind::disk_hangs || 2 * shards.reachable < shards.all;
  const bool should_leave = shards.reachable == 0 || (predates_outage && is_better_elsewhere);
  if (!should_leave || reason.empty() || is_draining_) return;
  end(gateway::end_cause::forced);
  out_.close(reason, /*may_retry=*/true);
}

void serving::join_tree() {
  const auto name = info_.manifest->service + '@' + info_.display_name();
  in_tree_ = tree_.add(client_.server().node, name, [&client = client_, to = client_.handle()] {
    to.post([&client] {
      client.request_close(gateway::end_cause::forced, "the worker's actor was killed or restarted");
    });
  });
}

void serving::count_task(const workers::fields& task, flow_batch& flows) {
  if (in_tree_) in_tree_->task_count.fetch_add(1, std::memory_order_relaxed);
  if (!node_.flows.is_on()) return;
  flows.add(node_.flows, {"/",
                          flow_end::of_mailbox(task.text_or("actor"), /*is_actor=*/true),
                          {flow_role::worker, info_.display_name()}});
}

void serving::apply_silence_max(workers::item& task) {
  const std::chrono::milliseconds wanted{workers::fields{task}.number_or("silenceMax")};
  if (wanted.count() == 0) return;
  if (worker_silence_max_.count() != 0 && wanted >= worker_silence_max_) {
    task.head.erase("silenceMax");
    return;
  }
  worker_silence_max_ = wanted;
  send_heartbeats(wanted);
}

// The session's own heartbeats follow this node's setting, which is too slow for a lowered limit.
void serving::send_heartbeats(std::chrono::milliseconds silence_max) {
  client_.call_after(std::chrono::microseconds{silence_max} / 4, [this, silence_max] {
    if (silence_max != worker_silence_max_) return;  // A lower limit has its own timer.
    if (!client_.is_write_blocked()) out_.end_frame();
    send_heartbeats(silence_max);
  });
}

void serving::enforce_rights() {
  auto& session = client_.session();
  const auto access = client_.server().node.access();
  const auto* const stored = access->find_service(info_.manifest->service);
  if (id_ != 0 && (stored == nullptr || stored->find_release(info_.manifest->release) == nullptr)) {
    end(gateway::end_cause::forced);
    return out_.close("the worker's release was removed", /*may_retry=*/true);
  }
  const auto no =
      check_manifest_rights(*session.permissions().operator->(), *info_.manifest, stored, session.snapshot());
  if (!no) return;
  end(gateway::end_cause::forced);
  out_.fail(no->text, /*may_retry=*/false);
}

void serving::receive(std::vector<workers::item> items) {
  const effect_rights rights{client_.session(), node_, *info_.manifest};
  for (auto& one : items) {
    rights.enforce(one);
    is_draining_ = is_draining_ || workers::fields{one}.text_or("t") == "drain";
  }
  if (const auto taken = hub_->receive(id_, std::move(items)); !taken)
    out_.fail(taken.error().text, /*may_retry=*/true);
}

void serving::write_waiting() {
  if (outbox_->has_overflowed())
    return out_.fail(
        "the answers to this worker's reads exceed " + std::to_string(values_size_max) + " bytes",
        /*may_retry=*/true);
  bool has_added = false;
  flow_batch flows;
  while (!client_.is_congested()) {
    auto next = outbox_->pop();
    if (!next) break;
    if (const workers::fields sent{*next}; sent.text_or("t") == "task") {
      count_task(sent, flows);
      apply_silence_max(*next);
    }
    out_.add(*next);
    has_added = true;
  }
  flows.commit();
  if (has_added) out_.end_frame();
}

void serving::end(gateway::end_cause cause, const std::string& reason) {
  using enum gateway::end_cause;
  const bool is_to_blame = cause == lost || cause == closed || cause == failure;
  if (id_ != 0) hub_->detach(std::exchange(id_, 0), is_to_blame);
  if (const auto listed = std::exchange(in_tree_, nullptr))
    tree_.remove(*listed, is_to_blame && !is_draining_ ? "the worker was lost: " + reason : "");
}

}  // namespace posthorn::worker_gateway
