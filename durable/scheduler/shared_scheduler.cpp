#include "durable/scheduler/shared_scheduler.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/queues/queue_port.hpp"

#include <utility>

namespace posthorn {

template <class Value, class Change>
Value awake_actor::change(Value otherwise, const Change& what) {
  return of_->change(
      [&](actor_scheduler& core) -> Value { return entry_ ? what(core, *entry_) : otherwise; });
}

bool awake_actor::report(const activity_report& news) {
  return change(false, [&](auto& core, auto own) { return core.report(own, news, of_->node_.now()); });
}

bool awake_actor::freeze() {
  return change(false, [](auto& core, auto own) { return core.freeze(own); });
}

void awake_actor::evict_if_resting() {
  of_->change([this](actor_scheduler& core) { return entry_ ? core.evict_if_resting(*entry_) : void(); });
}

// When a lead ends, its lease decides about the tasks.
bool awake_actor::begin_task() {
  return of_->change(
      [this](actor_scheduler& core) { return entry_ ? core.begin_task(*entry_) : !has_slept_; });
}

void awake_actor::end_task() {
  of_->change([this](actor_scheduler& core) { return entry_ ? core.end_task(*entry_) : void(); });
}

bool awake_actor::is_crowded() {
  return change(false, [](auto& core, auto own) { return core.is_crowded(own); });
}

void awake_actor::renew_release() {
  release = change(release, [](auto& core, auto own) { return core.release_of(own); });
}

shared_scheduler::shared_scheduler(node_context& node, std::uint64_t budget,
                                   const std::filesystem::path& directory, std::function<void()> on_due)
    : node_{node},
      on_due_{std::move(on_due)},
      entries_{node.simulated == nullptr ? directory : std::filesystem::path{}},
      core_{budget, entries_} {}

shared_scheduler::scope::~scope() {
  const auto evicted = of_.core_.take_evicted();
  const bool is_earlier = of_.core_.next_due() < of_.called_for_ ||
                          (of_.called_for_ != 0 && of_.flush_after_ == 0 && of_.entries_.wants_flush());
  if (is_earlier) of_.called_for_ = 0;
  of_.mutex_.unlock();
  // The port's own `post` would wake an actor that has just fallen asleep.
  for (const auto& owner : evicted) {
    if (const auto port = std::static_pointer_cast<queue_port>(owner.lock())) (void)port->in.post(arrived{});
  }
  if (is_earlier) of_.on_due_();
}

bool shared_scheduler::is_unscanned(mailbox_id mailbox, group_id group) const {
  const auto open = scans_.find(group);
  return open != scans_.end() && open->second <= mailbox;
}

std::unique_ptr<sleeper> shared_scheduler::take_sleeper(mailbox_id mailbox, group_id group) {
  const scope locked{*this};
  if (page_of_) woken_during_page_.insert(mailbox);
  if (auto listed = core_.sleepers().take(mailbox)) return std::make_unique<sleeper>(std::move(*listed));
  return is_unscanned(mailbox, group) ? std::make_unique<sleeper>() : nullptr;
}

bool shared_scheduler::may_have_messages(mailbox_id mailbox, group_id group) {
  const scope locked{*this};
  return is_unscanned(mailbox, group) || core_.sleepers().find(mailbox);
}

void shared_scheduler::add(queue_port& port, std::uint64_t size, bool is_admitted) {
  const scope locked{*this};
  port.scheduled->entry_ =
      core_.add(kind_in_name(port.origin->name), port.weak_from_this(), size, is_admitted);
  port.scheduled->release = core_.release_of(*port.scheduled->entry_);
}

void shared_scheduler::remove(awake_actor& which, const sleeper* rest) {
  const scope locked{*this};
  if (const auto entry = std::exchange(which.entry_, std::nullopt)) core_.remove(*entry);
  which.has_slept_ = rest != nullptr;
  if (rest != nullptr) core_.put_sleeper(*rest, node_.now());
}

void shared_scheduler::begin_scan(scan where) {
  const scope locked{*this};
  scans_[where.group] = where.from;
}

void shared_scheduler::drop_group(group_id group) {
  const scope locked{*this};
  scans_.erase(group);
  if (page_of_ == group) page_of_.reset();
  core_.sleepers().drop_group(group);
}

// The groups take turns, so that a large one does not delay the others.
std::optional<shared_scheduler::scan> shared_scheduler::begin_page() {
  const scope locked{*this};
  if (scans_.empty()) return std::nullopt;
  auto next = scans_.upper_bound(last_scanned_);
  if (next == scans_.end()) next = scans_.begin();
  page_of_ = last_scanned_ = next->first;
  woken_during_page_.clear();
  return scan{next->first, next->second};
}

void shared_scheduler::end_page(std::vector<sleeper> found, std::optional<mailbox_id> next) {
  const scope locked{*this};
  const auto group = std::exchange(page_of_, std::nullopt);
  if (!group) return;
  const auto now = node_.now();
  for (auto& one : found) {
    if (!woken_during_page_.contains(one.mailbox) && !core_.sleepers().find(one.mailbox))
      core_.put_sleeper(std::move(one), now);
  }
  if (next) {
    scans_[*group] = *next;
  } else {
    scans_.erase(*group);
  }
}

bool shared_scheduler::is_scanning() {
  const scope locked{*this};
  return !scans_.empty();
}

void shared_scheduler::begin_round() {
  const scope locked{*this};
  called_for_ = 0;
}

std::int64_t shared_scheduler::end_round() {
  const scope locked{*this};
  return called_for_ = std::min(core_.next_due(), flush_after_ != 0 ? flush_after_ : actor_scheduler::never);
}

bool shared_scheduler::flush() {
  constexpr std::size_t buffered_max = 32'768;
  constexpr std::int64_t retry_delay = 5000;
  std::unique_lock held{mutex_};
  if (flush_after_ <= node_.now()) flush_after_ = 0;
  // Without space for the file, the actors still have to be found, because their turns free the disk.
  const bool has_space =
      entries_.buffered_count() < buffered_max || flush_after_ != 0 || node_.simulated != nullptr;
  if (flush_after_ != 0 || !entries_.wants_flush()) return has_space;
  entries_.begin_flush();
  held.unlock();
  node_.readers->post([self = shared_from_this()] {
    auto& node = self->node_;
    const auto written = self->entries_.write_flush();
    if (!written && node.failures.take(node.now()))
      node.log(log_severity::warning, "the list of sleeping actors stays in memory: " + written.error().text);
    try {
      const std::lock_guard guard{self->mutex_};
      self->entries_.end_flush(written.has_value());
      if (!written) self->flush_after_ = node.now() + retry_delay;
    } catch (const std::exception& failure) {
      node.on_fatal(failure.what());
    }
    self->on_due_();
  });
  return has_space;
}

}  // namespace posthorn
