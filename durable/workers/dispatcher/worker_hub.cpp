// The shell around `hub_state`: its lock, its timer and its links.
#include "durable/workers/dispatcher/worker_hub.hpp"

#include <algorithm>
#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <mutex>

#include "actors/deferred_wakeups.hpp"
#include "actors/woken_together.hpp"
#include "base/exception_text.hpp"
#include "base/random.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/gateway_links.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workers/dispatcher/hub_reports.hpp"
#include "durable/workers/dispatcher/service_commands.hpp"

namespace posthorn::workers {

namespace {

// Each sleeper stands for one task.
std::vector<waiting_report> sleeping_tasks(const node_context& node) {
  std::vector<waiting_report> out;
  if (!node.actors) return out;
  for (auto& one : scheduler_of(node).loads()) {
    const auto count =
        one.asleep.actors - one.asleep.of(wait_cause::delayed) - one.asleep.of(wait_cause::stopped);
    if (one.service.empty() || count == 0) continue;
    const auto since = one.head_since != 0 ? one.head_since : one.stands_since;
    out.push_back({.service = std::move(one.service),
                   .kind = std::move(one.kind),
                   .tasks = count,
                   .since = node.clock.date_of(since),
                   .oldest_at = since});
  }
  return out;
}

class locked_hub final : public worker_hub, public std::enable_shared_from_this<locked_hub> {
public:
  explicit locked_hub(node_context& node)
      : node_{node}, access_{node.access}, state_{std::make_unique<hub_state>(node.number)} {
    state_->tasks.sleeping = [&node] { return sleeping_tasks(node); };
  }

  grant_id submit(task_spec spec, item task, std::shared_ptr<task_owner> owner) override {
    grant_id grant = grant_after_stop;
    const auto add = [&](hub_state& state) {
      grant = draw();
      state.tasks.submit(grant, std::move(spec), std::move(task), std::move(owner));
    };
    change(add, postpones::connections);
    return grant;
  }
  void answer(grant_id grant, item value) override {
    change([&](hub_state& state) { state.tasks.answer(grant, std::move(value)); });
  }
  void abort(grant_id grant) override {
    change([grant](hub_state& state) { state.tasks.abort(grant); });
  }
  void finish(grant_id grant) override {
    change([grant](hub_state& state) { state.tasks.finish(grant); }, postpones::deferrable);
  }
  void drop_execution(worker_id at, grant_id grant, std::string_view run) override {
    change([&](hub_state& state) { state.tasks.drop_execution(at, grant, run); });
  }
  std::uint64_t generation(std::string_view service) const override {
    return read([service](const hub_state& state) { return state.releases.generation(service); });
  }
  grant_id watch(const std::string& service, std::uint64_t seen, std::shared_ptr<task_owner> owner) override {
    grant_id grant = grant_after_stop;
    change([&](hub_state& state) {
      grant = draw();
      state.releases.watch(grant, service, seen, std::move(owner));
    });
    return grant;
  }
  void count_poison(const std::string& service) override {
    change([&service](hub_state& state) { ++state.out.counters[service].poison; });
  }

  std::shared_ptr<const service_manifest> manifest_to_join(worker_id worker,
                                                           std::string_view key) const override {
    return read([&](const hub_state& state) -> std::shared_ptr<const service_manifest> {
      const auto* const offer = state.tasks.find_offer(worker, key).first;
      const auto service = offer == nullptr ? services_.end() : services_.find(offer->service);
      if (service == services_.end()) return nullptr;
      for (const auto& one : service->second.releases) {
        if (one.manifest->release == offer->release) return one.manifest;
      }
      return nullptr;
    });
  }
  worker_id attach(worker_info info, std::shared_ptr<worker_connection> connection) override {
    worker_id id = 0;
    change([&](hub_state& state) {
      if (info.joins != 0) {
        id = state.attach_direct(std::move(info), std::move(connection));
        return;
      }
      id = next_worker_id();
      state.pool.attach(id, std::move(info), std::move(connection));
    });
    return id;
  }
  result<void> receive(worker_id from, std::vector<item> items) override {
    result<void> outcome;
    change([&](hub_state& state) { outcome = state.pool.receive(from, std::move(items)); });
    return outcome;
  }
  void detach(worker_id worker, bool is_to_blame) override {
    change([&](hub_state& state) { state.pool.detach(worker, is_to_blame); });
  }
  void on_services_changed() override {
    change([this](hub_state& state) {
      const auto access = access_.lock();
      if (!access) return;
      services_ = access->snapshot()->services();
      state.set_services(services_);
    });
  }
  void lift_timeouts() override {
    change([](hub_state& state) { state.pool.lift_timeouts(); });
  }

  void set_links(gateway_links* links) override {
    std::unique_lock sending{links_mutex_};
    auto* const previous = std::exchange(links_, links);
    sending.unlock();
    if (previous != nullptr) {
      previous->listen({});
      change([](hub_state& state) { state.on_links_ended(); });
    }
    if (links != nullptr) links->listen(link_listener());
  }

  std::vector<worker_report> workers() const override {
    return read([this](const hub_state& state) { return state.pool.reports(node_.now()); });
  }
  std::vector<backlog_report> backlog() const override { return read(backlog_of); }
  bool has_workers(std::string_view service, std::string_view release) const override {
    return read([&](const hub_state& state) { return state.tasks.has_workers(service, release); });
  }
  bool sees_all_workers() const override {
    return read([this](const hub_state& state) { return reaches_all_members(state); });
  }
  void add_metrics(metrics_text& out) const override {
    read([&](const hub_state& state) { add_worker_metrics(state, services_, node_.now(), out); });
  }
  void find_problems(std::vector<problem>& out) const override {
    read([&](const hub_state& state) { find_worker_problems(state, services_, node_.now(), out); });
  }

  void stop() override {
    std::unique_ptr<hub_state>
        last;  // It ends after the locks, because the destructors of owners call `finish`.
    const std::lock_guard timer_guard{timer_mutex_};
    const std::lock_guard guard{mutex_};
    last = std::move(state_);
    timer_.dispose();
  }

private:
  // The timer's thread applies postponed `deferrable_effects`. Connections are woken after this thread's next jobs.
  enum class postpones : std::uint8_t { nothing, deferrable, connections };

  static constexpr grant_id grant_after_stop = 1;
  // A frame to another node ends after the message that reaches this size.
  static constexpr std::size_t relay_frame_size = std::size_t{1} << 20;

  template <class Read>
  std::invoke_result_t<const Read&, const hub_state&> read(const Read& what) const {
    const std::lock_guard guard{mutex_};
    return state_ ? what(*state_) : decltype(what(*state_))();
  }

  [[nodiscard]] bool reaches_all_members(const hub_state& state) const {
    if (node_.schema == nullptr) return true;
    const auto present = node_.schema->present_members();
    return std::ranges::all_of(present, [&state](const auto& one) { return state.has_peer(one.first); });
  }

  template <class Change>
  void change(const Change& what, postpones later = postpones::nothing) {
    std::unique_lock held{mutex_};
    if (!state_) return;
    state_->out.now = node_.now();
    state_->out.date = node_.clock.date();
    what(*state_);
    apply_effects(held, later);
  }

  void apply_effects(std::unique_lock<std::mutex>& held, postpones later) {
    state_->settle();
    auto& out = state_->out;
    const auto prompt = std::exchange(out.prompt, {});
    const auto others =
        later == postpones::deferrable ? deferrable_effects{} : std::exchange(out.deferrable, {});
    const bool has_messages = !out.to_others.empty();
    const auto timer = renew_timer(out.deferrable.empty() ? state_->next_due() : out.now);
    held.unlock();
    // The clock may destroy actors within this call, and they call `finish`.
    if (timer) node_.system.clock().schedule(timer->first, timer->second);
    if (has_messages) send_messages();
    for (const auto& connection : prompt.connections) {
      if (later == postpones::connections) {
        deferred_wakeups::add([connection] { connection->wake(); });
      } else {
        connection->wake();
      }
    }
    for (const auto& owner : others.owners) owner->wake();
    for (const auto& [grant, lead] : others.leases) await_lease(grant, *lead);
    for (const auto& one : others.fallbacks) fall_back(one);
    for (const auto& line : others.warnings) {
      if (node_.failures.take(node_.now())) node_.log(log_severity::warning, line);
    }
  }

  // Returns nullopt if the present timer is early enough. So most tasks cost no call of the clock.
  std::optional<std::pair<caf::actor_clock::time_point, caf::action>> renew_timer(std::int64_t due) {
    constexpr std::chrono::milliseconds delay_max = std::chrono::days{3650};
    if (due >= timer_due_) return std::nullopt;
    const auto delay = std::clamp(std::chrono::milliseconds{due - state_->out.now}, {}, delay_max);
    auto action = caf::make_action([hub = weak_from_this()] {
      if (const auto self = hub.lock()) self->on_timer();
    });
    timer_.dispose();
    timer_ = action.as_disposable();
    timer_due_ = due;
    return std::pair{node_.system.clock().now() + delay, std::move(action)};
  }

  void on_timer() {
    const std::lock_guard guard{timer_mutex_};
    try {
      change([this](hub_state& state) {
        timer_due_ = never_due;
        state.on_time(reaches_all_members(state));
      });
    } catch (...) {
      if (node_.simulated != nullptr) throw;
      report_contained_exception(node_,
                                 "the timer of the workers' tasks failed: " + current_exception_text());
    }
  }

  void await_lease(grant_id grant, journal& lead) {
    lead.when_leading([hub = weak_from_this(), grant] {
      if (const auto self = hub.lock())
        self->change([grant](hub_state& state) { state.tasks.on_lease(grant); });
    });
  }

  void fall_back(const release_change& wish) {
    // Without a lease, this node may not know the current release.
    if (node_.stopping || (node_.schema != nullptr && node_.schema->lease() != lease_state::held)) return;
    const auto log_outcome = [log = node_.log, wish](const result<void>& how) {
      log(log_severity::warning,
          "release " + in_quotes(wish.from) + " of the service " + in_quotes(wish.service) +
              (wish.is_redeploy ? " has drained, and a worker of another has started: "
                                : " has had no worker for a minute: ") +
              (how ? "falling back to " + in_quotes(wish.to) : "cannot fall back: " + how.error().text));
    };
    use_release(node_, wish.service, wish.to, log_outcome, wish.from, wish.is_redeploy);
  }

  gateway_links::listener link_listener() {
    const auto self = shared_from_this();
    return {
        .on_up =
            [self](node_number peer) { self->change([peer](hub_state& state) { state.on_peer_up(peer); }); },
        .on_down =
            [self](node_number peer) {
              self->change([peer](hub_state& state) { state.on_peer_down(peer); });
            },
        .on_frame = [self](node_number from, std::span<const std::byte> head,
                           const std::vector<envelope_ptr>&) { self->on_frame(from, head); }};
  }

  void on_frame(node_number from, std::span<const std::byte> head) {
    auto messages = decode_hub_messages(head);
    if (!messages) throw std::runtime_error{messages.error().text};
    const woken_together actors;
    change([&](hub_state& state) {
      for (auto& one : *messages) state.on_peer_message(from, std::move(one));
    });
  }

  void send_messages() {
    const std::lock_guard sending{links_mutex_};
    std::unique_lock held{mutex_};
    if (!state_) return;
    const auto all = std::exchange(state_->out.to_others, {});
    held.unlock();
    if (links_ == nullptr) return;
    for (const auto& [to, messages] : all) {
      std::vector<std::byte> bytes;
      for (const auto& one : messages) {
        encode_hub_message(one, bytes);
        if (bytes.size() >= relay_frame_size || &one == &messages.back())
          links_->send(to, std::exchange(bytes, {}), {});
      }
    }
  }

  // The sequence repeats no number. A grant need not be secret, because it counts only on one connection.
  std::uint64_t draw() {
    if (!random_) random_ = random_id(node_);
    const auto drawn = next_random(*random_);
    return drawn != 0 ? drawn : next_random(*random_);
  }

  // An id is exact as a JSON number. The random start keeps it apart from those before a restart.
  worker_id next_worker_id() {
    if (last_worker_ == 0) last_worker_ = draw() >> 40U;
    return ++last_worker_ * (node_number_max + 1) + node_.number.value;
  }

  node_context& node_;  // It may be gone after `stop`.
  const std::weak_ptr<access_port> access_;

  // The mutexes are taken in this order.
  std::mutex timer_mutex_;  // lets `stop` wait for the timer
  std::mutex links_mutex_;  // guards the links, and keeps the order of messages
  gateway_links* links_ = nullptr;
  mutable std::mutex mutex_;          // guards what follows
  std::unique_ptr<hub_state> state_;  // null after `stop`
  service_map services_;
  caf::disposable timer_;
  std::int64_t timer_due_ = never_due;
  std::optional<std::uint64_t> random_;
  std::uint64_t last_worker_ = 0;
};

}  // namespace

std::shared_ptr<worker_hub> make_worker_hub(node_context& node) { return std::make_shared<locked_hub>(node); }

}  // namespace posthorn::workers
