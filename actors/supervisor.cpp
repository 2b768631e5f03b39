#include "actors/supervisor.hpp"

#include "actors/deferred_wakeups.hpp"
#include "actors/woken_together.hpp"

#include <caf/event_based_actor.hpp>
#include <caf/logger.hpp>

#include <algorithm>
#include <atomic>
#include <optional>
#include <random>

namespace posthorn {

namespace {

// How often the root looks for handlers that run longer than they may.
constexpr auto overrun_interval = std::chrono::seconds{1};
constexpr std::uint64_t overrun_tick = 1, time_tick = 2;
// A child that has started waits for at most this many notes before it gets a thread.
constexpr std::size_t batched_notes_max = 32;

using shell_actor = caf::typed_actor<caf::result<void>(look_around), caf::result<void>(tick)>;

// The seed of all that this supervisor leaves to chance.
std::uint64_t seed_for(const caf::actor_system& system, const std::string& path) {
  if (const auto seed = caf::get_as<std::uint64_t>(system.config(), "posthorn.seed")) {
    return *seed ^ std::hash<std::string>{}(path);
  }
  return std::random_device{}();
}

// A child that failed to start is forgotten before its actor has ended. Each added child counts its incarnations in
// its own range, so that this late exit is not taken for that of a new child with the same name.
std::uint64_t first_incarnation() {
  static std::atomic<std::uint64_t> added{0};
  return ++added << 32U;
}

caf::error error_from(const failure& why) {
  switch (why.kind) {
    case exit_kind::normal: return {};
    case exit_kind::shutdown: return caf::exit_reason::user_shutdown;
    case exit_kind::killed: return caf::exit_reason::kill;
    default: return caf::make_error(caf::sec::runtime_error, why.reason);
  }
}

}  // namespace

caf::error failure_of(const std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& e) {
    return caf::make_error(caf::sec::runtime_error, std::string{e.what()});
  } catch (...) {
    return caf::make_error(caf::sec::runtime_error,
                           std::string{"an exception that is not a std::exception was thrown"});
  }
}

std::int64_t supervisor::date() const {
  // A virtual clock counts from 1970.
  const auto now = is_simulated_ ? system_.clock().now().time_since_epoch()
                                 : std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

std::int64_t supervisor::date_of(time_point at) const {
  const auto ago = system_.clock().now() - at;
  return date() - std::chrono::duration_cast<std::chrono::milliseconds>(ago).count();
}

// --- the actor ----------------------------------------------------------------------------------------------------

class supervisor::shell {
public:
  static inline const char* name = "posthorn.supervisor";

  shell(shell_actor::pointer self, std::weak_ptr<supervisor> of) : self_{self}, of_{std::move(of)} {
    self_->set_exception_handler([](std::exception_ptr& thrown) { return failure_of(thrown); });
  }

  shell_actor::behavior_type make_behavior() {
    // Virtual time does not pass while a handler runs.
    if (const auto of = of_.lock(); of && of->is_root_ && !of->is_simulated_) {
      self_->delayed_send(self_, overrun_interval, tick{overrun_tick});
    }
    return {
        [this](look_around) { work(); },
        [this](const tick& t) {
          const auto of = of_.lock();
          if (of && t.number == overrun_tick) {
            of->look_for_overruns(running_handlers::longest(actor_status::now()));
            self_->delayed_send(self_, overrun_interval, tick{overrun_tick});
          } else {
            work();
          }
        },
    };
  }

private:
  void work() {
    const auto of = of_.lock();
    if (!of) return self_->quit();
    of->work([this](std::chrono::milliseconds after) { self_->delayed_send(self_, after, tick{time_tick}); },
             [this](const failure& why) { self_->quit(error_from(why)); });
  }

  shell_actor::pointer self_;
  std::weak_ptr<supervisor> of_;
};

// --- making and starting ------------------------------------------------------------------------------------------

supervisor::supervisor(caf::actor_system& system, supervisor_spec spec,
                       std::vector<child_definition> children, event_sink sink)
    : system_{system},
      is_simulated_{static_cast<bool>(caf::get_as<std::uint64_t>(system.config(), "posthorn.seed"))},
      spec_{std::move(spec)},
      sink_{std::move(sink)} {
  for (auto& c : children) {
    know(c);
    auto name = c.spec.name;
    auto made = std::make_unique<child_record>();
    made->definition = std::move(c);
    children_.emplace(std::move(name), std::move(made));
  }
}

result<std::shared_ptr<supervisor>> supervisor::make(caf::actor_system& system, supervisor_spec spec,
                                                     std::vector<child_definition> children,
                                                     event_sink sink) {
  spec.children.clear();
  for (auto& c : children) {
    if (c.as_supervisor) {
      c.spec.is_supervisor = true;
      c.kind = "supervisor";
    } else if (!c.start) {
      return refused("child '" + c.spec.name + "' has no start function: give it `start` or `as_supervisor`");
    }
    spec.children.push_back(c.spec);
  }
  // Looked at now, so that a wrong specification never gets as far as running.
  if (auto checked = supervisor_state::make(spec, 0); !checked) return checked.error();
  std::shared_ptr<supervisor> made{
      new supervisor{system, std::move(spec), std::move(children), std::move(sink)}};
  made->set_path("/");
  return made;
}

void supervisor::set_path(const std::string& path) {
  const std::lock_guard guard{mutex_};  // always the parent's before the child's
  path_ = path;
  for (auto& [name, s] : children_) {
    if (s->definition.as_supervisor) s->definition.as_supervisor->set_path(path_of(name));
  }
}

caf::actor supervisor::start_actor(const std::shared_ptr<supervisor>& parent, const std::string& name) {
  count_as_own(typeid(shell_actor::stateful_impl<shell>));
  const auto actor = system_.spawn<shell_actor::stateful_impl<shell>>(weak_from_this());
  // The last handle of an actor ends it, and its end is told to its supervisor, who locks: so none is dropped under a lock.
  std::vector<caf::actor> dropped;
  {
    const std::lock_guard guard{mutex_};
    parent_ = parent;
    name_ = name;
    if (!core_ || finished_) begin_anew(dropped);
    dropped.push_back(std::exchange(actor_, caf::actor_cast<caf::actor>(actor)));
    woken_ = true;
  }
  caf::anon_send(actor, look_around{});
  return caf::actor_cast<caf::actor>(actor);
}

// Under the lock. Children that run are taken over; handles that nobody needs any more go to `dropped`.
void supervisor::begin_anew(std::vector<caf::actor>& dropped) {
  const bool first = !core_;
  // Its predecessor's children may have been killed with it, and some may still be on their way out.
  for (const auto& n : notes_) {
    const auto* ended = std::get_if<ended_note>(&n);
    if (ended == nullptr) continue;
    const auto s = children_.find(ended->name);
    if (s != children_.end() && s->second->incarnation == ended->incarnation) {
      dropped.push_back(std::exchange(s->second->handle, {}));
    }
  }
  core_.emplace(supervisor_state::make(spec_, seed_for(system_, path_)).value());
  finished_ = false;
  starting_ = true;
  // A supervisor that starts drops the notes of before, except for those that add children. One that was told to stop
  // before it ever started will stop.
  std::erase_if(notes_, [first](const note& n) {
    return !std::holds_alternative<add_note>(n) && !(first && std::holds_alternative<shut_down_note>(n));
  });
  notes_.emplace_front(begin_note{});
  for (auto& add : std::exchange(refused_, {})) notes_.emplace_back(std::move(add));
  // Children that came at run time come back, too: they are what their supervisor is for.
  for (auto s = children_.begin(); s != children_.end();) {
    if (core_->find_child(s->first)) {
      ++s;
      continue;
    }
    const bool comes_back = s->second->definition.spec.restart != restart_kind::temporary;
    if (s->second->handle) {
      if (comes_back) waiting_for_end_[s->first].push_back(add_note{s->second->definition, {}});
      ++s;
      continue;
    }
    if (comes_back) notes_.emplace_back(add_note{std::move(s->second->definition), {}});
    s = children_.erase(s);
  }
}

void supervisor::start_as_root(std::function<void(const failure&)> on_finished) {
  {
    const std::lock_guard guard{mutex_};
    is_root_ = true;
    on_finished_ = std::move(on_finished);
  }
  become_root_actor();
  // Whoever spawns holds the system's logger from then on, and a system that ends waits until no thread does. This one
  // may be another than the one that will stop the system.
  caf::logger::set_current_actor_system(nullptr);
}

// The root has no parent that watches it, so that it sees to its own successor when its actor is killed.
void supervisor::become_root_actor() {
  const auto actor = start_actor(nullptr, "");
  actor->attach_functor([weak = weak_from_this()](const caf::error&) {
    const auto self = weak.lock();
    if (!self) return;
    {
      const std::lock_guard guard{self->mutex_};
      if (self->finished_) return;
    }
    self->report({self->date(), "/", supervisor_effects::event_kind::restarted, {}, 1, false});
    self->become_root_actor();
  });
}

result<void> supervisor::wait_until_started() {
  std::unique_lock lock{mutex_};
  start_decided_.wait(lock, [this] { return !starting_ || finished_; });
  if (finished_) return refused("the node could not start: " + finished_with_.reason);
  return {};
}

bool supervisor::wait_until_finished(std::chrono::milliseconds timeout) {
  std::unique_lock lock{mutex_};
  return start_decided_.wait_for(lock, timeout, [this] { return finished_; });
}

supervisor::add_note::add_note(child_definition child, caf::actor running)
    : record{std::make_unique<child_record>()} {
  record->definition = std::move(child);
  record->handle = std::move(running);
}

void supervisor::shut_down() { tell(shut_down_note{}); }
void supervisor::wake(const std::string& name) { tell(wake_note{name}); }
void supervisor::started(const std::string& name) { tell(started_note{name}); }
void supervisor::add(child_definition child) { tell(add_note{std::move(child), {}}); }
void supervisor::remove(const std::string& name) { tell(remove_note{name}); }
void supervisor::adopt(child_definition child, const caf::actor& running) {
  tell(add_note{std::move(child), running});
}

void supervisor::tell(note n) {
  const std::lock_guard guard{mutex_};
  notes_.push_back(std::move(n));
  wake_actor();
}

// Only the wake-up is deferred. The note keeps its place, and any later note wakes the actor for both.
void supervisor::tell_of_end(ended_note ended) {
  if (!is_batching_ || ended.why.kind != exit_kind::normal) return tell(std::move(ended));
  {
    const std::lock_guard guard{mutex_};
    notes_.emplace_back(std::move(ended));
    if (woken_ || !waiting_for_end_.empty()) return wake_actor();
  }
  deferred_wakeups::add([self = shared_from_this()] {
    const woken_together after_unlock;
    const std::lock_guard guard{self->mutex_};
    if (!self->notes_.empty()) self->wake_actor();
  });
}

// The message is sent under the lock, because the handle of an actor is invalid once its system is gone.
void supervisor::wake_actor() {
  if (std::exchange(woken_, true)) return;
  if (actor_) caf::anon_send(caf::actor_cast<shell_actor>(actor_), look_around{});
}

// --- in the actor -------------------------------------------------------------------------------------------------

void supervisor::work(const std::function<void(std::chrono::milliseconds)>& wake_after,
                      const std::function<void(const failure&)>& quit) {
  supervisor_effects fx;
  std::optional<woken_together> children;
  for (std::size_t count = 0;; ++count) {
    if (count % batched_notes_max == 0) children.reset();
    if (!children && is_batching_) children.emplace();
    fx.list.clear();
    bool was_add = false;
    std::optional<supervisor_state::time_point> wake;
    std::vector<caf::actor> dropped;  // see start_actor
    {
      const std::lock_guard guard{mutex_};
      if (!core_ || finished_) return;
      const auto now = system_.clock().now();
      if (const auto due = core_->wake_at(); due && *due <= now) {
        core_->on_time(now, fx);
      } else if (!notes_.empty()) {
        auto n = std::move(notes_.front());
        notes_.pop_front();
        was_add = std::holds_alternative<add_note>(n) || std::holds_alternative<remove_note>(n);
        std::visit([&](auto& told) { on(told, now, fx); }, n);
        dropped.swap(dropped_);
      } else {
        woken_ = false;
        wake = due;
        if (!wake) return;
      }
    }
    if (wake) {
      const auto left = *wake - system_.clock().now();
      wake_after(std::max(std::chrono::duration_cast<std::chrono::milliseconds>(left),
                          std::chrono::milliseconds{0}) +
                 std::chrono::milliseconds{1});
      return;
    }
    carry_out(fx, quit);
    report_start();
    const std::lock_guard guard{mutex_};
    if (!refused_.empty() && !was_add && !finished_) {
      for (auto& add : std::exchange(refused_, {})) notes_.emplace_back(std::move(add));
    }
  }
}

void supervisor::on(const begin_note&, time_point now, supervisor_effects& fx) { core_->start(now, fx); }

void supervisor::on(const started_note& started, time_point now, supervisor_effects& fx) {
  core_->started(started.name, now, fx);
}

void supervisor::on(start_failed_note& failed, time_point now, supervisor_effects& fx) {
  if (const auto found = children_.find(failed.name); found != children_.end()) {
    ++found->second->incarnation;
    dropped_.push_back(std::exchange(found->second->handle, {}));
  }
  ended_.push_back(failed.name);
  core_->start_failed(failed.name, std::move(failed.why), now, fx);
}

void supervisor::on(ended_note& ended, time_point now, supervisor_effects& fx) {
  const auto found = children_.find(ended.name);
  if (found == children_.end() || found->second->incarnation != ended.incarnation) return;
  auto& c = *found->second;
  dropped_.push_back(std::exchange(c.handle, {}));
  ended_.push_back(ended.name);
  if (std::exchange(c.start_waits, false)) return start_after_end(ended.name, now, fx);
  const auto& sub = c.definition.as_supervisor;
  const bool has_only_lost_its_actor = sub && sub->has_children_to_stop();
  if (has_only_lost_its_actor && is_in_the_middle(ended.name)) {
    to_revive_.push_back(ended.name);
    return;
  }
  if (stands_as(ended.name, child_state::starting)) {
    core_->start_failed(ended.name, std::move(ended.why), now, fx);
  } else {
    if (ended.why.abnormal() && c.definition.has_worked && c.definition.has_worked())
      core_->forgive(ended.name);
    core_->ended(ended.name, std::move(ended.why), now, fx);
  }
  if (has_only_lost_its_actor && is_given_up(ended.name)) orphaned_.push_back(sub);
  if (c.removal_wanted) {
    (void)core_->delete_child(ended.name);
  } else if (std::exchange(c.restart_wanted, false) && stands_as(ended.name, child_state::stopped)) {
    (void)core_->restart_child(ended.name, now, fx);
  }
}

// Under the lock. The child was to start when its predecessor was gone, as it is now.
void supervisor::start_after_end(const std::string& name, time_point now, supervisor_effects& fx) {
  if (stands_as(name, child_state::starting)) {
    fx.list.emplace_back(supervisor_effects::start_child{name, 0});
  } else {
    core_->start_failed(name, {exit_kind::shutdown, "its start was cancelled"}, now, fx);
  }
}

bool supervisor::stands_as(const std::string& name, child_state state) const {
  const auto status = core_->find_child(name);
  return status && status->state == state;
}

// A supervisor below lost its actor while it did what it was told to do: another actor goes on with that.
bool supervisor::is_in_the_middle(const std::string& name) const {
  const auto status = core_->find_child(name);
  return status && (!core_->is_steady() || status->state == child_state::starting ||
                    status->state == child_state::stopping);
}

// Then nobody looks after the children of this supervisor any more, so that they have to end as it did.
bool supervisor::is_given_up(const std::string& name) const {
  const auto status = core_->find_child(name);
  return !status || status->state == child_state::failed || status->state == child_state::stopped;
}

void supervisor::on(add_note& add, time_point now, supervisor_effects& fx) {
  auto& child = add.record->definition;
  const auto& running = add.record->handle;
  const auto& name = child.spec.name;
  if (children_.contains(name)) {
    waiting_for_end_[name].push_back(std::move(add));
    return;
  }
  if (child.as_supervisor) {
    child.spec.is_supervisor = true;
    child.kind = "supervisor";
    child.as_supervisor->set_path(path_of(name));
  }
  const auto& is_wanted = child.is_wanted;
  const bool sleeps = core_->how() == strategy::dynamic && is_wanted && !is_wanted();
  const auto done = running  ? core_->adopt_child(child.spec, now, fx)
                    : sleeps ? core_->add_sleeping_child(child.spec, now, fx)
                             : core_->add_child(child.spec, now, fx);
  if (!done && (done.error().code == errc::overloaded || core_->is_ending())) {
    refused_.emplace_back(std::move(add));
    return;
  }
  if (!done) return tell_of_failed_start(name, done.error(), fx);
  know(child);
  add.record->incarnation = first_incarnation();
  if (running) adopted_.emplace_back(name, running);
  children_.emplace(name, std::move(add.record));
}

void supervisor::tell_of_failed_start(const std::string& name, const error& why, supervisor_effects& fx) {
  fx.list.emplace_back(supervisor_effects::event{
      supervisor_effects::event_kind::start_failed, name, {exit_kind::start_failed, why.text}, 0});
}

void supervisor::on(const wake_note& wake, time_point now, supervisor_effects& fx) {
  // One that waits for the end of another of its name is asked when its turn comes.
  const auto found = children_.find(wake.name);
  if (found == children_.end()) return;
  const auto& is_wanted = found->second->definition.is_wanted;
  if (!is_wanted || is_wanted()) core_->wake_child(wake.name, now, fx);
}

void supervisor::on(const overran_note& overran, time_point now, supervisor_effects& fx) {
  core_->overran(overran.name, overran.took, now, fx, overran.with);
}

void supervisor::on(const shut_down_note&, time_point now, supervisor_effects& fx) {
  core_->shut_down(now, fx);
}

void supervisor::on(const remove_note& leaves, time_point now, supervisor_effects& fx) {
  const auto& name = leaves.name;
  const auto found = children_.find(name);
  if (found == children_.end()) return;
  found->second->removal_wanted = true;
  const auto done = core_->terminate_child(name, now, fx);
  if (!done && done.error().code == errc::overloaded) {
    refused_.emplace_back(remove_note{name});
    return;
  }
  // One that still has to end is forgotten then.
  if (done) (void)core_->delete_child(name);
  ended_.push_back(name);
}

// An operator wants it, so nothing of it counts as a failure.
void supervisor::on(const restart_note& restart, time_point now, supervisor_effects& fx) {
  const auto& name = restart.name;
  const auto found = children_.find(name);
  const auto status = core_->find_child(name);
  if (found == children_.end() || !status) return;
  auto& c = *found->second;
  result<void> done;
  if (status->state == child_state::asleep) {
    c.definition.is_wanted = nullptr;  // the operator wants it from now on
    core_->wake_child(name, now, fx);
  } else if (status->state == child_state::stopped || status->state == child_state::failed) {
    done = core_->restart_child(name, now, fx);
  } else if (core_->how() == strategy::dynamic) {
    done = end_and_add_again(name, now, fx);
  } else {
    c.restart_wanted = true;
    done = core_->terminate_child(name, now, fx);
    if (done && stands_as(name, child_state::stopped)) {
      c.restart_wanted = false;
      done = core_->restart_child(name, now, fx);
    }
  }
  if (done) return;
  c.restart_wanted = false;
  tell_of_failed_start(name, done.error(), fx);
}

// Under the lock. A dynamic supervisor forgets a child that has ended, so that it is added anew.
result<void> supervisor::end_and_add_again(const std::string& name, time_point now, supervisor_effects& fx) {
  auto done = core_->terminate_child(name, now, fx);
  if (done) {
    // It starts, wanted or not: one that slept would keep out a later one of its name, which waits for its end.
    auto again = children_.at(name)->definition;
    again.is_wanted = nullptr;
    waiting_for_end_[name].push_front(add_note{std::move(again), {}});
  }
  ended_.push_back(name);
  return done;
}

}  // namespace posthorn
