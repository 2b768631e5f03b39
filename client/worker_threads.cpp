#include "client/worker_threads.hpp"

#include "durable/turns/turn.hpp"
#include "durable/workers/protocol/binary_text.hpp"

#include <algorithm>
#include <atomic>
#include <optional>
#include <system_error>
#include <utility>

namespace posthorn::workers {

class worker_threads::task final : public worker_task {
public:
  task(worker_threads& owner, item content, std::shared_ptr<worker_outbox> outbox)
      : owner_{owner}, content_{std::move(content)}, outbox_{std::move(outbox)} {}

  [[nodiscard]] const item& content() const override { return content_; }
  [[nodiscard]] std::chrono::milliseconds age() const override {
    return std::chrono::duration_cast<std::chrono::milliseconds>(clock::now() - arrived_at_);
  }
  [[nodiscard]] std::stop_token abort_token() const override { return abort_.get_token(); }

  void send(item out, bool is_last) override {
    const std::lock_guard guard{send_mutex_};
    if (has_ended_ || (is_hung_ && !is_last)) return;
    if (is_hung_) out = {boost::json::object{{"t", "end"}}};
    out.head["grant"] = grant;
    if (is_last) out.head["end"] = true;
    outbox_->add(out);
    if (is_last) has_ended_ = true;
  }

  item read(boost::json::object request) override {
    if (abort_.stop_requested()) throw task_aborted{};
    request["t"] = "read";
    request["id"] = ++read_count_;
    send({std::move(request)}, /*is_last=*/false);
    flush();
    std::unique_lock held{owner_.mutex_};
    owner_.leave_place(*this);
    computes_since = clock::time_point::max();
    changed_.wait(held, [this] { return value_ || aborted_at; });
    // A function reads only to write to an output, and may block for any time.
    if (!is_call) computes_since = clock::now();
    auto value = std::exchange(value_, std::nullopt);
    if (!value) throw task_aborted{};
    if (const fields answer{*value}; answer.has("error")) throw turn_error{std::string{answer.text("error")}};
    return std::move(*value);
  }

  void allow_blocking() override {
    const std::lock_guard guard{owner_.mutex_};
    owner_.leave_place(*this);
    computes_since = clock::time_point::max();
    is_call = true;
  }

  void run() {
    if (is_call) wait_for_slot();
    if (!abort_.stop_requested()) owner_.rules_.run(*this);
    if (!has_ended_) send({boost::json::object{{"t", "end"}}}, /*is_last=*/true);
  }
  void flush() { outbox_->flush(); }
  [[nodiscard]] bool is_of(const worker_outbox* connection) const { return outbox_.get() == connection; }
  [[nodiscard]] bool may_start(clock::time_point now) const { return now < outbox_->start_deadline.load(); }

  // Sends the result in place of the code, which keeps its credit until it ends. Returns false if it has ended.
  bool send_hung(std::chrono::milliseconds timeout) {
    const std::lock_guard guard{send_mutex_};
    if (has_ended_) return false;
    auto out = result_with_reason(
        "stopped", "the workflow's code did not yield within " + std::to_string(timeout.count()) + " ms");
    out.head["grant"] = grant;
    out.head["hung"] = true;
    outbox_->add(out);
    is_hung_ = true;
    return true;
  }

  void on_value(item value) {
    const std::lock_guard guard{owner_.mutex_};
    value_ = std::move(value);
    changed_.notify_one();
  }
  void abort() {
    if (!abort_.request_stop()) return;
    const std::lock_guard guard{owner_.mutex_};
    aborted_at = clock::now();
    changed_.notify_one();
  }

private:
  // The node counts only the attempts of the current connection, and only for a minute after their abort.
  void wait_for_slot() {
    constexpr std::chrono::milliseconds poll_interval{20};
    const auto limit = owner_.rules_.calls_at_once.find(kind);
    if (limit == owner_.rules_.calls_at_once.end()) return;
    const auto is_rival = [this](const task* one) {
      return one->has_slot_ && !one->has_ended_ && one->kind == kind;
    };
    const std::chrono::milliseconds heartbeat_interval{fields{content_}.number_or("heartbeatTimeout") / 4};
    std::unique_lock held{owner_.mutex_};
    for (auto heartbeat_at = clock::now(); !aborted_at; changed_.wait_for(held, poll_interval)) {
      const auto now = clock::now();
      has_slot_ =
          std::cmp_less(std::ranges::count_if(owner_.running_, is_rival), limit->second) && may_start(now);
      if (has_slot_) return;
      if (heartbeat_interval.count() == 0 || now < heartbeat_at) continue;
      heartbeat_at = now + heartbeat_interval;
      held.unlock();
      send({boost::json::object{{"t", "progress"}}}, /*is_last=*/false);
      flush();
      held.lock();
    }
  }

  worker_threads& owner_;
  const item content_;
  const clock::time_point arrived_at_ = clock::now();
  const std::shared_ptr<worker_outbox> outbox_;
  std::stop_source abort_;
  std::condition_variable changed_;
  std::optional<item> value_;
  std::int64_t read_count_ = 0;
  std::mutex send_mutex_;  // guards changes of the next two
  std::atomic<bool> has_ended_ = false;
  bool is_hung_ = false;
  bool has_slot_ = false;  // The owner's mutex guards it.

public:
  const std::string_view grant = fields{content_}.text("grant"), actor = fields{content_}.text("actor");
  const std::string_view kind = actor.substr(0, actor.find('/'));
  bool is_call = fields{content_}.text("do") == "call";
  clock::time_point started_at{};
  clock::time_point computes_since{};  // the maximum while it waits for a read, or runs a function
  bool is_slow = false;
  std::optional<clock::time_point> aborted_at;
};

worker_threads::worker_threads(rules given) : rules_{std::move(given)} {}

worker_threads::~worker_threads() {
  abort_all();
  {
    const std::lock_guard guard{mutex_};
    is_ending_ = true;
  }
  has_work_.notify_all();
  for (auto& one : threads_) one.join();
}

void worker_threads::on_item(item next, const std::shared_ptr<worker_outbox>& outbox) {
  const std::string type{fields{next}.text("t")};
  const auto grant = parse_grant(fields{next}.text_or("grant"));
  if (type == "task") {
    auto added = std::make_shared<task>(*this, std::move(next), outbox);
    const std::lock_guard guard{mutex_};
    granted_[grant] = added;
    return queued_.push_back(std::move(added));
  }
  std::unique_lock held{mutex_};
  const auto found = granted_.find(grant);
  if (found == granted_.end()) return;
  const auto which = found->second;
  held.unlock();
  if (type == "abort") which->abort();
  if (type == "value") which->on_value(std::move(next));
}

worker_threads::status worker_threads::schedule() {
  constexpr std::chrono::milliseconds computing_time_min{10};
  constexpr std::size_t doublings_max = 10;
  const std::lock_guard guard{mutex_};
  // With a fixed time, all of a backlog of slow tasks would share the CPU, and none would end before its timeout.
  const auto doublings = std::min(slow_count_ / rules_.width, doublings_max);
  const auto slow_since = clock::now() - computing_time_min * (1U << doublings);
  for (auto* const one : computing_) one->is_slow = one->started_at < slow_since;
  slow_count_ += std::erase_if(computing_, [](const task* one) { return one->is_slow; });
  wake_threads();
  return {queued_.size(), running_.size()};
}

std::vector<std::string> worker_threads::stop_hung_runs(clock::time_point now) {
  std::vector<std::pair<task_ptr, std::chrono::milliseconds>> overdue;
  std::unique_lock held{mutex_};
  for (const auto* const one : running_) {
    const auto timeout = rules_.run_timeouts.find(one->kind);
    if (one->aborted_at || timeout == rules_.run_timeouts.end() ||
        one->computes_since > now - timeout->second)
      continue;
    if (const auto found = granted_.find(parse_grant(one->grant)); found != granted_.end())
      overdue.emplace_back(found->second, timeout->second);
  }
  held.unlock();
  std::vector<std::string> out;
  for (const auto& [one, timeout] : overdue) {
    if (!one->send_hung(timeout)) continue;
    one->abort();
    out.emplace_back(one->actor);
  }
  return out;
}

void worker_threads::abort_all(const worker_outbox* of) {
  const auto is_affected = [of](const task_ptr& one) { return of == nullptr || one->is_of(of); };
  std::vector<task_ptr> affected;
  std::unique_lock held{mutex_};
  for (const auto& [grant, one] : granted_) {
    if (is_affected(one)) affected.push_back(one);
  }
  std::erase_if(granted_, [&is_affected](const auto& entry) { return is_affected(entry.second); });
  std::erase_if(queued_, is_affected);
  held.unlock();
  for (const auto& one : affected) one->abort();
}

std::vector<worker_threads::stuck_task> worker_threads::aborted_before(clock::time_point time) {
  std::vector<stuck_task> out;
  const std::lock_guard guard{mutex_};
  for (const auto* const one : running_) {
    if (one->aborted_at && std::max(*one->aborted_at, one->started_at) <= time)
      out.push_back({std::string{one->actor}, one->is_call});
  }
  return out;
}

void worker_threads::work() {
  std::unique_lock held{mutex_};
  while (!is_ending_) {
    auto next = take_next();
    if (!next) {
      has_work_.wait(held);
      continue;
    }
    held.unlock();
    next->run();
    held.lock();
    std::erase(running_, next.get());
    std::erase(computing_, next.get());
    if (next->is_slow) --slow_count_;
    if (const auto found = granted_.find(parse_grant(next->grant));
        found != granted_.end() && found->second == next)
      granted_.erase(found);
    const bool is_idle = queued_.empty();
    held.unlock();
    if (is_idle) next->flush();
    next.reset();
    held.lock();
  }
}

worker_threads::task_ptr worker_threads::take_next() {
  if (queued_.empty() || computing_.size() >= rules_.width) return nullptr;
  const auto now = clock::now();
  // The connection of such a task soon moves its deadline or ends, so the tasks after it do not wait long.
  if (!queued_.front()->may_start(now)) return nullptr;
  auto next = std::move(queued_.front());
  queued_.pop_front();
  next->started_at = next->computes_since = now;
  running_.push_back(next.get());
  computing_.push_back(next.get());
  if (rules_.blocking_kinds.contains(next->kind)) leave_place(*next);
  return next;
}

void worker_threads::leave_place(task& which) {
  if (std::erase(computing_, &which) != 0) wake_threads();
}

// One more thread starts with each call. So short tasks stay on one thread, and a backlog spreads to all.
void worker_threads::wake_threads() {
  if (is_ending_ || queued_.empty() || computing_.size() >= rules_.width) return;
  if (threads_.size() > running_.size()) return has_work_.notify_one();
  try {
    threads_.emplace_back([this] { work(); });
  } catch (const std::system_error&) {
    // The tasks wait for the threads that exist.
    if (threads_.empty()) throw;
  }
}

}  // namespace posthorn::workers
