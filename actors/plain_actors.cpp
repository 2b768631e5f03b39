#include "actors/plain_actors.hpp"

#include "actors/user_actor.hpp"

#include <algorithm>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

namespace posthorn {

namespace detail {

// All groups of a node share this state.
struct user_tree {
  user_tree(caf::actor_system& s, supervisor::event_sink f, actors_elsewhere* o)
      : system{s}, forward{std::move(f)}, others{o} {}

  caf::actor_system& system;
  const supervisor::event_sink forward;
  actors_elsewhere* const others;  // null: the node is alone

  std::mutex mutex;  // guards what follows
  std::condition_variable news;
  // Somebody waits for the start of an actor.
  struct start_of {
    std::function<bool()> is_nothing;  // there was nothing to run
    std::optional<result<void>> known{};
  };
  std::map<std::string, start_of, std::less<>> starting;
  bool closed = false;

  void on_event(const supervision_event& e) {
    {
      const std::lock_guard guard{mutex};
      if (const auto waiting = starting.find(e.path); waiting != starting.end() && !waiting->second.known) {
        auto& known = waiting->second.known;
        if (e.kind == event_kind::started || e.kind == event_kind::restarted) {
          known = result<void>{};
        } else if (e.kind == event_kind::start_failed) {
          known = refused("'" + e.path + "' did not start: " + e.why.reason);
        } else if (e.kind == event_kind::stopped && waiting->second.is_nothing()) {
          // Else it tells of the one that had the name before.
          known = refused("'" + e.path + "' did not start: there was nothing to run");
        }
      }
    }
    news.notify_all();
    if (forward) forward(e);
  }

  // Runs `begin`, and waits for what becomes of the actor of this path.
  result<void> start(const std::string& path, std::function<bool()> is_nothing,
                     const std::function<void()>& begin) {
    std::unique_lock lock{mutex};
    if (closed) return overloaded("the node is stopping");
    if (!starting.try_emplace(path, start_of{std::move(is_nothing)}).second)
      return overloaded("'" + path + "' is still starting");
    lock.unlock();
    begin();
    lock.lock();
    news.wait_for(lock, supervised_group::wait_max, [&] { return closed || starting.at(path).known; });
    const auto node = starting.extract(path);
    if (node.mapped().known) return *node.mapped().known;
    return overloaded(closed ? "the node is stopping"
                             : "'" + path + "' did not start in time; it may still start");
  }

private:
  using event_kind = supervisor_effects::event_kind;
};

struct user_group : std::enable_shared_from_this<user_group> {
  user_group(std::shared_ptr<user_tree> of, std::string p) : tree{std::move(of)}, path{std::move(p)} {}

  const std::shared_ptr<user_tree> tree;
  const std::string path;
  strategy how{};
  restart_intensity intensity;
  bool stands_alone = true;  // one of many in a dynamic group

  mutable std::mutex mutex;                                                // guards what follows
  std::shared_ptr<supervisor> supervising;                                 // null: the node has stopped
  std::map<std::string, std::shared_ptr<user_actor>, std::less<>> actors;  // by name
  std::map<std::string, std::shared_ptr<user_group>, std::less<>> groups;

  [[nodiscard]] std::shared_ptr<supervisor> running() const {
    const std::lock_guard guard{mutex};
    return supervising;
  }

  [[nodiscard]] error nothing_named(std::string_view name) const {
    return {errc::unreachable, "'" + path + "' has no child '" + std::string{name} + "'"};
  }

  // References lead to the actor until it ends.
  static void follow(const std::shared_ptr<user_actor>& entry, const caf::actor& started) {
    entry->come(started);
    started->attach_functor([entry, who = started.address()](const caf::error&) { entry->gone(who); });
  }

  // The child counts as starting until its node says that it runs.
  actor_starter start_elsewhere(const plain_child& child, const std::shared_ptr<user_actor>& entry) {
    auto on_started = [entry, weak = weak_from_this(),
                       name = path_part(child.rules.name)](const caf::actor& started) {
      follow(entry, started);
      const auto group = weak.lock();
      if (const auto by = group ? group->running() : nullptr) by->started(name);
    };
    return [others = tree->others,
            order = child_order{child.node, child.starter, entry->path, std::move(on_started)}](
               caf::actor_system&) { return others->start_child(order); };
  }

  // The child as its supervisor starts it. What it is remembered by comes into `actors` or `groups`.
  result<child_definition> define(const plain_child& child) {
    child_definition out;
    out.spec = child.group ? child.group->rules : child.rules;
    out.spec.name = path_part(out.spec.name);
    const auto name = out.spec.name;
    // Each of many has a budget of its own.
    if (how == strategy::dynamic && !out.spec.budget) out.spec.budget = intensity;
    if (child.group) {
      auto made = std::make_shared<user_group>(tree, path + "/" + name);
      if (auto done = made->fill(*child.group); !done) return done.error();
      // One that fails too often ends as `shutdown`, as in OTP: what it stands in has to answer for that, unless it is one
      // of many.
      out.spec.restart = how == strategy::dynamic ? restart_kind::transient : restart_kind::permanent;
      made->stands_alone = how == strategy::dynamic;
      out.as_supervisor = made->supervising;
      const std::lock_guard guard{mutex};
      groups[name] = std::move(made);
      actors.erase(name);
      return out;
    }
    if (child.is_singleton && tree->others == nullptr) {
      return refused("child '" + child.rules.name + "' of '" + path +
                     "' is a singleton, but this node is not in a cluster: start it with cluster_settings");
    }
    if (auto prepared = child.is_singleton ? tree->others->prepare_singleton(child.starter) : result<void>{};
        !prepared)
      return prepared.error();
    const bool is_elsewhere = child.is_singleton || (!child.node.empty() && !child.starter.empty());
    if (is_elsewhere && tree->others == nullptr) {
      return refused("child '" + child.rules.name + "' of '" + path + "' should run on node '" + child.node +
                     "', but this node is not in a cluster: start it with cluster_settings");
    }
    if (!child.start && !is_elsewhere) {
      return refused("child '" + child.rules.name + "' of '" + path + "' has no start function");
    }
    auto entry = std::make_shared<user_actor>(path + "/" + name);
    out.reports_start = is_elsewhere;
    if (is_elsewhere) out.kind = child.is_singleton ? "singleton" : "remote";
    out.start = [entry, starter = is_elsewhere ? start_elsewhere(child, entry) : child.start, is_elsewhere,
                 &system = tree->system]() -> caf::actor {
      {
        const std::lock_guard guard{entry->mutex};
        entry->has_declined = entry->unwanted;
        if (entry->unwanted) return nullptr;
      }
      auto started = starter(system);
      {
        const std::lock_guard guard{entry->mutex};
        entry->is_nothing = !started;
      }
      if (started && !is_elsewhere) follow(entry, started);
      return started;
    };
    const std::lock_guard guard{mutex};
    actors[name] = std::move(entry);
    groups.erase(name);
    return out;
  }

  // Makes the supervisor and everything below it; nothing runs yet.
  result<void> fill(const plain_group& from) {
    how = from.how.how;
    intensity = from.how.intensity;
    std::vector<child_definition> definitions;
    for (const auto& child : from.children) {
      auto defined = define(child);
      if (!defined) return defined.error();
      definitions.push_back(std::move(*defined));
    }
    auto made = supervisor::make(tree->system, from.how, std::move(definitions),
                                 [t = tree](const supervision_event& e) { t->on_event(e); });
    if (!made) return error{made.error().code, "the group '" + path + "': " + made.error().text};
    supervising = std::move(*made);
    return {};
  }

  [[nodiscard]] std::optional<child_state> state_of(const std::string& name) const {
    const auto by = running();
    if (!by) return std::nullopt;
    const auto report = by->show("/" + name);
    return report ? std::optional{report->state} : std::nullopt;
  }

  result<void> start(const plain_child& child) {
    const auto by = running();
    if (!by) return overloaded("the node has stopped");
    const auto& given = child.group ? child.group->rules.name : child.rules.name;
    const auto name = path_part(given);
    if (name.empty()) return refused("a child of '" + path + "' needs a name: one part of its path");
    if (const auto state = state_of(name)) {
      return refused("'" + path + "' has a child '" + given + "', which is " +
                     std::string{to_string(*state)} + ": stop or restart that one, or choose another name");
    }
    auto defined = define(child);
    if (!defined) return defined.error();
    std::shared_ptr<user_actor> entry;
    {
      const std::lock_guard guard{mutex};
      if (const auto found = actors.find(name); found != actors.end()) entry = found->second;
    }
    const auto is_nothing = [entry] {
      if (!entry) return false;  // a group
      const std::lock_guard guard{entry->mutex};
      return entry->is_nothing;
    };
    return tree->start(path + "/" + name, is_nothing, [&] { by->add(std::move(*defined)); });
  }

  result<void> stop_actor(const std::string& name, user_actor& entry) {
    {
      const std::lock_guard guard{entry.mutex};
      entry.unwanted = true;
    }
    // A restart ends the child by its shutdown rule, which is no failure; its starter then declines to start it again. The
    // group refuses restarts while it starts or stops itself, so that they are repeated.
    constexpr auto order_again_after = std::chrono::milliseconds{200};
    const auto give_up_at = std::chrono::steady_clock::now() + supervised_group::wait_max;
    auto order_at = std::chrono::steady_clock::now();
    // Between its end and the start that it declines, nothing stands there for a moment. One that nobody asks to start
    // again is over when that lasts.
    constexpr auto over_after = std::chrono::milliseconds{250};
    constexpr std::chrono::steady_clock::time_point never{};
    auto ended_at = never;
    const auto is_over = [&] {
      const auto state = state_of(name);
      const bool rests = state && (*state == child_state::stopped || *state == child_state::failed);
      if (state && (how == strategy::dynamic || !rests)) {
        ended_at = never;
        return false;
      }
      const auto now = std::chrono::steady_clock::now();
      if (ended_at == never) ended_at = now;
      const std::lock_guard guard{entry.mutex};
      return entry.has_declined || now - ended_at >= over_after;
    };
    while (!is_over()) {
      const auto by = running();
      if (!by) return {};
      if (const auto now = std::chrono::steady_clock::now(); now >= order_at) {
        if (state_of(name) != child_state::stopping) (void)by->restart("/" + name);
        order_at = now + order_again_after;
      }
      std::unique_lock lock{tree->mutex};
      // Events come a little before what they tell of can be seen.
      tree->news.wait_for(lock, std::chrono::milliseconds{5});
      if (std::chrono::steady_clock::now() > give_up_at) {
        return overloaded("'" + entry.path + "' did not stop in time; the stop request remains in effect");
      }
    }
    return {};
  }

  result<void> stop() {
    const auto by = running();
    if (!by) return {};
    if (!stands_alone) {
      return refused("the group '" + path + "' is part of its parent group: stop the parent");
    }
    by->shut_down();
    if (!by->wait_until_finished(supervised_group::wait_max)) {
      return overloaded("'" + path + "' did not stop in time; the stop request remains in effect");
    }
    return {};
  }

  // Nothing of the system of actors may be held when it goes.
  void forget() {
    std::map<std::string, std::shared_ptr<user_group>, std::less<>> below;
    std::shared_ptr<supervisor> by;
    {
      const std::lock_guard guard{mutex};
      by.swap(supervising);
      below.swap(groups);
      for (auto& [name, entry] : actors) {
        const std::lock_guard of_entry{entry->mutex};
        entry->now = nullptr;
      }
      actors.clear();
    }
    for (auto& [name, group] : below) group->forget();
  }
};

}  // namespace detail

caf::actor actor_reference::get() const {
  if (!entry_) return nullptr;
  const std::lock_guard guard{entry_->mutex};
  const auto& now = entry_->now;
  return now && !now->getf(caf::abstract_actor::is_terminated_flag) ? now : caf::actor{};
}

const std::string& actor_reference::path() const noexcept {
  static const std::string none;
  return entry_ ? entry_->path : none;
}

const std::string& supervised_group::path() const noexcept { return entry_->path; }

result<actor_reference> supervised_group::start(plain_child child) const {
  if (auto done = entry_->start(child); !done) return done.error();
  return find(child.rules.name);
}

result<supervised_group> supervised_group::start(plain_group group) const {
  const auto name = group.rules.name;
  if (auto done = entry_->start({{}, {}, std::make_shared<const plain_group>(std::move(group))}); !done) {
    return done.error();
  }
  return this->group(name);
}

result<void> supervised_group::stop(std::string_view child) const {
  const auto name = path_part(child);
  std::shared_ptr<detail::user_actor> actor;
  std::shared_ptr<detail::user_group> group;
  {
    const std::lock_guard guard{entry_->mutex};
    if (const auto found = entry_->actors.find(name); found != entry_->actors.end()) actor = found->second;
    if (const auto found = entry_->groups.find(name); found != entry_->groups.end()) group = found->second;
  }
  if (actor) return entry_->stop_actor(name, *actor);
  if (group) return group->stop();
  return entry_->nothing_named(child);
}

result<void> supervised_group::restart(std::string_view child) const {
  const auto name = path_part(child);
  const auto by = entry_->running();
  if (!by) return overloaded("the node has stopped");
  {
    const std::lock_guard guard{entry_->mutex};
    if (const auto found = entry_->actors.find(name); found != entry_->actors.end()) {
      const std::lock_guard of_actor{found->second->mutex};
      found->second->unwanted = found->second->has_declined = false;
    }
  }
  return by->restart("/" + name);
}

result<void> supervised_group::stop() const { return entry_->stop(); }

result<actor_reference> supervised_group::find(std::string_view child) const {
  const std::lock_guard guard{entry_->mutex};
  const auto found = entry_->actors.find(path_part(child));
  if (found == entry_->actors.end()) return entry_->nothing_named(child);
  return actor_reference{found->second};
}

result<supervised_group> supervised_group::group(std::string_view name) const {
  const std::lock_guard guard{entry_->mutex};
  const auto found = entry_->groups.find(path_part(name));
  if (found == entry_->groups.end()) return entry_->nothing_named(name);
  return supervised_group{found->second};
}

plain_actors::plain_actors(caf::actor_system& system, supervisor& root, supervisor::event_sink forward,
                           actors_elsewhere* others)
    : root_{root}, tree_{std::make_shared<detail::user_tree>(system, std::move(forward), others)} {
  if (others != nullptr) others->share(this);
}

plain_actors::~plain_actors() {
  if (tree_->others != nullptr) tree_->others->share(nullptr);
  {
    const std::lock_guard guard{tree_->mutex};
    tree_->closed = true;
  }
  tree_->news.notify_all();
  const std::lock_guard guard{mutex_};
  if (!user_) return;
  // Each child's shutdown rule says how long that may take; without an end, if so it says.
  if (const auto all = user_->running()) {
    all->shut_down();
    while (!all->wait_until_finished(supervised_group::wait_max)) {
    }
  }
  user_->forget();
}

result<supervised_group> plain_actors::supervise(plain_group group) {
  std::shared_ptr<detail::user_group> user;
  {
    const std::lock_guard guard{mutex_};
    if (!user_) {
      auto made = std::make_shared<detail::user_group>(tree_, "/user");
      plain_group all;
      all.rules.name = "user";
      all.how.how = strategy::dynamic;
      all.how.intensity = budget_default;
      if (auto done = made->fill(all); !done) return done.error();
      child_definition child;
      child.spec.name = "user";
      child.spec.restart = restart_kind::transient;
      child.as_supervisor = made->supervising;
      root_.add(std::move(child));
      user_ = std::move(made);
    }
    user = user_;
  }
  return supervised_group{user}.start(std::move(group));
}

result<actor_reference> plain_actors::find(std::string_view path) const {
  const auto nothing = [&] {
    return error{errc::unreachable, "no actor of this program has the path '" + std::string{path} +
                                        "'; see `posthorn actors tree /user`"};
  };
  std::shared_ptr<detail::user_group> at;
  {
    const std::lock_guard guard{mutex_};
    at = user_;
  }
  constexpr std::string_view prefix = "/user/";
  if (!at || !path.starts_with(prefix)) return nothing();
  auto rest = path.substr(prefix.size());
  for (auto slash = rest.find('/'); slash != std::string_view::npos; slash = rest.find('/')) {
    std::shared_ptr<detail::user_group> next;
    {
      const std::lock_guard guard{at->mutex};
      const auto found = at->groups.find(rest.substr(0, slash));
      if (found == at->groups.end()) return nothing();
      next = found->second;
    }
    at = std::move(next);
    rest = rest.substr(slash + 1);
  }
  const std::lock_guard guard{at->mutex};
  const auto found = at->actors.find(rest);
  if (found == at->actors.end()) return nothing();
  return actor_reference{found->second};
}

}  // namespace posthorn
