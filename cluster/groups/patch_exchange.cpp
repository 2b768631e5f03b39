#include "cluster/groups/patch_exchange.hpp"

#include "base/random.hpp"

namespace posthorn::cluster {
namespace {

// An intact replica has this much time to become the leader.
constexpr std::chrono::seconds patch_start_delay{3};
constexpr std::chrono::seconds patch_response_wait_max{10};
// Each repair reads the whole replica.
constexpr std::chrono::hours patch_repeat_delay{1};

}  // namespace

void patch_exchange::on_tick(const replica_set& replicas, store_id leader) {
  auto& nodes = node_.nodes;
  sources_.clear();
  if (nodes.is_damaged(nodes.self(), group_) && (leader == store_id{} || nodes.is_damaged(leader, group_))) {
    for (const auto& one : replicas) {
      if (one.votes && one.store != nodes.self() && nodes.hears(one.store)) sources_.push_back(one.store);
    }
  }
  if (is_stepping_) return;
  if (sources_.empty()) {
    patch_ = nullptr;
    serial_.reset();
    return due_at_.reset();
  }
  if (!due_at_) due_at_ = nodes.awake_time() + patch_start_delay;
  if (nodes.awake_time() < *due_at_) return;
  if (!patch_) patch_ = node_.store.begin_patch(group_);
  if (patch_) step({});
}

void patch_exchange::step(std::string received) {
  serial_.reset();
  is_stepping_ = true;
  patch_(std::move(received), [weak = weak_from_this()](const patch_progress& progress) {
    if (const auto self = weak.lock()) self->on_step(progress);
  });
}

void patch_exchange::on_step(const patch_progress& progress) {
  using enum patch_progress::phase;
  is_stepping_ = false;
  const auto now = node_.nodes.awake_time();
  if (progress.at == repaired || progress.at == failed) {
    patch_ = nullptr;
    due_at_ = now + patch_repeat_delay;
    if (progress.at == failed)
      return node_.say(severity::error, group_, "other nodes' segments cannot repair this node's replica");
    due_at_.reset();
    return node_.say(severity::warning, group_,
                     "the damaged segments were repaired with records from other nodes");
  }
  if (sources_.empty()) return;
  if (progress.at == checking) return step({});
  due_at_ = now + patch_response_wait_max + 4 * node_.nodes.pace().round();
  // After all sources have failed, one wait passes without a request.
  const auto source = progress.failure_count % (sources_.size() + 1);
  if (source == sources_.size()) return;
  serial_ = next_random(node_.seed);
  node_.nodes.send(sources_[source], {group_, *serial_, progress.wanted});
}

void patch_exchange::on_response(std::uint64_t serial, patch_response response) {
  if (serial == serial_) step(std::move(response.data));
}

void patch_exchange::on_request(store_id from, std::uint64_t serial, const patch_request& wanted) {
  if (!served_.insert(from).second) return;
  node_.store.read_patch(wanted, [weak = weak_from_this(), from, serial](std::string data) {
    const auto self = weak.lock();
    if (!self) return;
    self->served_.erase(from);
    self->node_.nodes.send(from, {self->group_, serial, patch_response{std::move(data)}});
  });
}

}  // namespace posthorn::cluster
