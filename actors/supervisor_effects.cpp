// How a supervisor does what it has decided: it starts, watches, stops and kills actors, and tells of it.
#include "actors/supervisor.hpp"

#include <caf/event_based_actor.hpp>

#include <utility>

namespace posthorn {

namespace {

failure failure_from(const caf::error& why) {
  if (!why || why == caf::exit_reason::normal) return {exit_kind::normal, ""};
  if (why == caf::exit_reason::user_shutdown) return {exit_kind::shutdown, "it was asked to stop"};
  if (why == caf::exit_reason::kill) return {exit_kind::killed, "it was killed"};
  if (why == caf::sec::runtime_error) {
    const auto& context = why.context();
    if (context.match_elements<std::string>()) {
      return {exit_kind::exception, context.get_as<std::string>(0)};
    }
    return {exit_kind::exception, to_string(why)};
  }
  return {exit_kind::error, to_string(why)};
}

}  // namespace

// An exception of whoever hears of an event must not keep the supervisor from its own work.
void supervisor::report(const supervision_event& event) const noexcept {
  if (!sink_) return;
  try {
    sink_(event);
  } catch (...) {
  }
}

void supervisor::carry_out(supervisor_effects& fx, const std::function<void(const failure&)>& quit) {
  for (auto& e : fx.list) {
    if (auto* start = std::get_if<supervisor_effects::start_child>(&e)) {
      start_child(start->name);
    } else if (auto* stop = std::get_if<supervisor_effects::stop_child>(&e)) {
      stop_child(stop->name, false);
    } else if (auto* kill = std::get_if<supervisor_effects::kill_child>(&e)) {
      stop_child(kill->name, true);
    } else if (auto* event = std::get_if<supervisor_effects::event>(&e)) {
      report({date(), path_of(event->name), event->kind, std::move(event->why), event->restarts,
              spec_.how == strategy::dynamic});
    } else {
      finish(std::get<supervisor_effects::finished>(e).why, quit);
    }
  }
  for (const auto& sub : std::exchange(orphaned_, {})) sub->kill_everything();
  for (const auto& [name, running] : std::exchange(adopted_, {}))
    watch(running, name, children_.at(name)->incarnation);
  for (const auto& name : std::exchange(to_revive_, {})) revive(name);
  forget_ended_children();
}

void supervisor::finish(const failure& why, const std::function<void(const failure&)>& quit) {
  std::shared_ptr<supervisor> parent;
  bool was_starting = false;
  std::function<void(const failure&)> on_finished;
  {
    const std::lock_guard guard{mutex_};
    finished_ = true;
    finished_with_ = why;
    was_starting = std::exchange(starting_, false);
    parent = parent_.lock();
    on_finished = on_finished_;
    start_decided_.notify_all();
    // Supervisors that were to be started again, and never were, still have children.
    for (const auto& [name, c] : children_) {
      if (const auto& sub = c->definition.as_supervisor; sub && sub->has_children_to_stop()) {
        orphaned_.push_back(sub);
      }
    }
  }
  for (const auto& sub : std::exchange(orphaned_, {})) sub->kill_everything();
  if (was_starting && parent) parent->tell(start_failed_note{name_, why});
  quit(why);
  if (on_finished) on_finished(why);
}

// Gives another actor to a supervisor that has lost its own.
void supervisor::revive(const std::string& name) {
  child_record& c = *children_.at(name);
  const auto handle = c.definition.as_supervisor->start_actor(shared_from_this(), name);
  auto dropped = handle;
  {
    const std::lock_guard guard{mutex_};
    std::swap(c.handle, dropped);
  }
  watch(handle, name, c.incarnation);
}

// The core has forgotten some of the children that have ended. Whoever waits for their names gets them.
void supervisor::forget_ended_children() {
  if (ended_.empty()) return;
  std::vector<std::unique_ptr<child_record>> forgotten;  // destroyed when nobody holds the lock
  const std::lock_guard guard{mutex_};
  for (const auto& name : std::exchange(ended_, {})) {
    const auto found = children_.find(name);
    if (finished_ || found == children_.end() || core_->find_child(name)) continue;
    forgotten.push_back(std::move(found->second));
    children_.erase(found);
    const auto waiting = waiting_for_end_.find(name);
    if (waiting == waiting_for_end_.end()) continue;
    notes_.emplace_back(std::move(waiting->second.front()));
    waiting->second.pop_front();
    if (waiting->second.empty()) waiting_for_end_.erase(waiting);
  }
}

void supervisor::start_child(const std::string& name) {
  child_record* s = nullptr;
  std::uint64_t incarnation = 0;
  {
    const std::lock_guard guard{mutex_};
    const auto found = children_.find(name);
    expects(found != children_.end(), "a child that starts is known");
    s = found->second.get();
    if (s->handle && !s->definition.as_supervisor) {
      // One that was killed with its supervisor is not gone yet: there is never more than one.
      s->start_waits = true;
      return;
    }
    incarnation = ++s->incarnation;
  }
  const auto& d = s->definition;
  caf::actor handle;
  failure why;
  try {
    handle = d.as_supervisor ? d.as_supervisor->start_actor(shared_from_this(), name) : d.start();
  } catch (const std::exception& e) {
    why = {exit_kind::start_failed, e.what()};
  } catch (...) {
    why = {exit_kind::start_failed, "an exception that is not a std::exception was thrown"};
  }
  if (!handle) {
    tell(start_failed_note{name, std::move(why)});
    return;
  }
  auto dropped = handle;
  {
    const std::lock_guard guard{mutex_};
    std::swap(s->handle, dropped);
    const bool kill_wanted = std::exchange(s->kill_wanted, false);
    // Everything was killed meanwhile, but for this one.
    if ((finished_ && !d.as_supervisor) || kill_wanted) {
      caf::anon_send_exit(handle, caf::exit_reason::kill);
    }
  }
  if (d.as_supervisor) {
    // It tells when its own children have started; one that only lost its actor has started already.
    bool running = false;
    {
      const std::lock_guard guard{d.as_supervisor->mutex_};
      running = !d.as_supervisor->starting_ && !d.as_supervisor->finished_;
    }
    if (running) tell(started_note{name});
  } else if (!d.reports_start) {
    tell(started_note{name});
  }
  // Last, for it may have ended already, and that has to be heard after its start.
  watch(handle, name, incarnation);
}

void supervisor::watch(const caf::actor& handle, const std::string& name, std::uint64_t incarnation) {
  handle->attach_functor([weak = weak_from_this(), name, incarnation](const caf::error& reason) {
    if (const auto self = weak.lock()) self->tell_of_end({name, incarnation, failure_from(reason)});
  });
}

void supervisor::stop_child(const std::string& name, bool by_force) {
  caf::actor handle;
  std::shared_ptr<supervisor> sub;
  std::function<void(const caf::actor&)> stop;
  {
    const std::lock_guard guard{mutex_};
    const auto found = children_.find(name);
    if (found == children_.end()) return;
    handle = found->second->handle;
    sub = found->second->definition.as_supervisor;
    stop = found->second->definition.stop;
  }
  if (sub) {
    if (by_force) return sub->kill_everything();
    return sub->shut_down();
  }
  if (!handle) return;
  if (by_force) {
    caf::anon_send_exit(handle, caf::exit_reason::kill);
  } else if (stop) {
    try {
      stop(handle);
    } catch (...) {
      caf::anon_send_exit(handle, caf::exit_reason::kill);
    }
  } else {
    caf::anon_send_exit(handle, caf::exit_reason::user_shutdown);
  }
}

bool supervisor::has_children_to_stop() const {
  const std::lock_guard guard{mutex_};
  return core_ && !finished_;
}

void supervisor::kill_everything() {
  std::vector<caf::actor> handles;
  std::vector<std::shared_ptr<supervisor>> subs;
  caf::actor own;
  {
    const std::lock_guard guard{mutex_};
    finished_ = true;
    finished_with_ = {exit_kind::killed, "it did not stop in time"};
    own = actor_;
    for (auto& [name, s] : children_) {
      if (s->definition.as_supervisor) {
        subs.push_back(s->definition.as_supervisor);
      } else if (s->handle) {
        handles.push_back(s->handle);
      }
    }
  }
  for (const auto& sub : subs) sub->kill_everything();
  for (const auto& handle : handles) caf::anon_send_exit(handle, caf::exit_reason::kill);
  if (own) caf::anon_send_exit(own, caf::exit_reason::kill);
}

void supervisor::report_start() {
  std::shared_ptr<supervisor> parent;
  {
    const std::lock_guard guard{mutex_};
    if (!starting_ || finished_) return;
    bool all = true;
    if (core_->is_ending()) return;  // a child did not start
    if (core_->how() != strategy::dynamic) {
      core_->for_each_child([&](const child_status& c) {
        if (c.state == child_state::waiting || c.state == child_state::starting) all = false;
      });
    }
    if (!all) return;
    starting_ = false;
    parent = parent_.lock();
    start_decided_.notify_all();
  }
  if (parent) parent->tell(started_note{name_});
}

}  // namespace posthorn
