#include "management/local/node_repairs.hpp"

#include "base/exception_text.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "management/local/node_status.hpp"
#include "management/repair/browse_job.hpp"
#include "management/repair/move_job.hpp"
#include "management/repair/undo_job.hpp"

#include <algorithm>
#include <array>
#include <exception>
#include <string>
#include <utility>

namespace posthorn {
namespace {

// In a cluster, the lowest bits of an id are the node's number, so that no two nodes give the same. The others
// count hundredths of a second, which JavaScript's numbers can still hold. Ids must not run ahead of the clock: a
// restarted node does not know its entries in queues that other nodes lead, and would use their ids again.
message_trash::claim claim_for_move(node_context& node) {
  const auto date = node.clock.date();
  auto claim =
      node.bin.claim_new(node.others != nullptr ? date / 10 * std::int64_t{node_number_max + 1} : date);
  while (node.others != nullptr && (claim->value & node_number_max) != node.number.value) {
    const auto ahead = (node.number.value - claim->value) & node_number_max;
    claim = node.bin.claim_new(static_cast<std::int64_t>(claim->value + ahead));
  }
  return claim;
}

}  // namespace

void node_repairs::stop() {
  {
    const std::lock_guard guard{mutex_};
    is_stopping_ = true;
    for (const auto& move : moves_) move->steer(http::move_state::stopped);
  }
  errands_.stop();
}

result<void> node_repairs::start_errand(std::function<void()> errand) {
  if (broker_ == nullptr) return not_yet();
  // The job holds the responder of its HTTP request, so the connection closes when the job ends without a response.
  return errands_.start([&node = broker_.load()->context(), errand = std::move(errand)] {
    try {
      errand();
    } catch (...) {
      report_connection_failure(node, "an HTTP connection", current_exception_text());
    }
  });
}

result<queue_handle> node_repairs::open(const http::message_choice& which) const {
  const auto vhost = vhost_handle::open(*broker_, errands_, which.vhost);
  return vhost ? queue_handle::open(*vhost, which.queue) : vhost.error();
}

result<http::found_messages> node_repairs::look(const http::message_choice& which, std::size_t body_max) {
  const auto queue = open(which);
  return queue ? find_messages(*queue, which, body_max) : queue.error();
}

result<http::death_census> node_repairs::count_deaths(const http::message_choice& which) {
  const auto queue = open(which);
  return queue ? count_deaths_in(*queue) : queue.error();
}

result<http::move_plan> node_repairs::plan(const http::move_order& order) {
  if (!order.actors.empty()) {
    const auto vhost = vhost_handle::open(*broker_, errands_, order.which.vhost);
    if (!vhost) return vhost.error();
    return plan_move_of_actors(*vhost, order);
  }
  const auto queue = open(order.which);
  return queue ? plan_move(*queue, order) : queue.error();
}

// --- moves ------------------------------------------------------------------------------------------------------

result<http::move_status> node_repairs::start(http::move_order order, std::chrono::milliseconds wait) {
  auto& node = broker_.load()->context();
  auto claim = claim_for_move(node);
  const auto progress = std::make_shared<move_progress>(
      http::move_status{claim->value, order.kind, order.which.vhost, order.which.queue, order.user});
  progress->note([&](http::move_status& status) { status.is_trial = order.is_trial; });
  if (const auto added = add(progress); !added) return added.error();
  const auto started =
      errands_.start([this, progress, claim = std::move(claim), order = std::move(order)]() mutable {
        result<void> outcome;
        try {
          outcome = carry_out(order, *progress);
        } catch (...) {
          outcome = refused("an internal error: " + current_exception_text());
        }
        claim.reset();  // whoever hears of the end may undo it at once
        progress->end(outcome);
      });
  if (!started) progress->end(started);
  return progress->await_end(wait);
}

result<void> node_repairs::add(const std::shared_ptr<move_progress>& move) {
  const std::lock_guard guard{mutex_};
  if (is_stopping_) return overloaded("the node is stopping");
  const auto is_over = [](const auto& each) { return each->is_over(); };
  if (moves_.size() - static_cast<std::size_t>(std::count_if(moves_.begin(), moves_.end(), is_over)) >=
      running_max)
    return overloaded(std::to_string(running_max) +
                      " moves are already running: `posthorn moves list` shows them");
  if (moves_.size() == moves_max) moves_.erase(std::find_if(moves_.begin(), moves_.end(), is_over));
  moves_.push_back(move);
  return {};
}

// No supervisor stands above an errand, so a bug ends the move here, and its operator hears of it.
result<void> node_repairs::carry_out(const http::move_order& order, move_progress& progress) const {
  try {
    if (order.kind == http::move_kind::undo || !order.actors.empty()) {
      const auto vhost = vhost_handle::open(*broker_, errands_, order.which.vhost);
      if (!vhost) return vhost.error();
      return order.actors.empty() ? undo_entry(*vhost, {order.entry}, progress)
                                  : carry_out_move_of_actors(*vhost, order, progress);
    }
    const auto queue = open(order.which);
    return queue ? carry_out_move(*queue, order, progress) : queue.error();
  } catch (const std::exception& bug) {
    return corrupted(std::string{"an internal error stopped the move: "} + bug.what());
  }
}

std::vector<http::move_status> node_repairs::moves() const {
  const std::lock_guard guard{mutex_};
  std::vector<http::move_status> out;
  out.reserve(moves_.size());
  for (const auto& move : moves_) out.push_back(move->status());
  return out;
}

void node_repairs::steer(std::uint64_t id, http::move_state wanted) {
  const std::lock_guard guard{mutex_};
  for (const auto& move : moves_) {
    if (move->status().id == id) move->steer(wanted);
  }
}

// --- the bin ----------------------------------------------------------------------------------------------------

std::vector<http::bin_summary> node_repairs::bin() const {
  constexpr std::array actions{"emptied", "moved", "deleted"};
  std::vector<http::bin_summary> out;
  if (broker_ == nullptr) return out;
  const auto& node = broker_.load()->context();
  const auto stops = node.clock.stops();
  node.bin.for_each([&](const trash_entry& entry) {
    const auto expiry = message_trash::expiry_of(entry, stops);
    if (expiry < node.now()) return;
    const auto at = node.clock.date_of(entry.since);
    out.push_back({entry.id.value, entry.vhost, entry.queue, entry.user,
                   actions.at(static_cast<std::size_t>(entry.why)), at, node.clock.date_of(expiry),
                   entry.count, entry.size});
  });
  std::reverse(out.begin(), out.end());
  return out;
}

// An entry that is in use spoils no other one.
result<void> node_repairs::erase(const std::vector<std::uint64_t>& entries) {
  result<void> outcome;
  for (const auto id : entries) {
    const auto claim = broker_.load()->context().bin.claim_entry({id});
    auto erased =
        claim ? errands_.await<void>([&](const auto& answer) { erase_bin_entry(*broker_, *claim, answer); })
              : claim.error();
    if (!erased && erased.error().code != errc::unreachable) outcome = std::move(erased);
  }
  return outcome;
}

}  // namespace posthorn
