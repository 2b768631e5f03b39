// The tree of supervisors as an operator sees it: paths, reports, and what may be done to the actor of a path.
#include "actors/supervisor.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn {

bool is_path_part(std::string_view name) noexcept {
  return std::ranges::all_of(name,
                             [](unsigned char c) { return c > 0x20 && c != 0x7f && c != '/' && c != '%'; });
}

std::string path_part(std::string_view name) {
  if (is_path_part(name)) return std::string{name};
  static constexpr char digits[] = "0123456789ABCDEF";
  std::string out;
  for (const char c : name) {
    const auto octet = static_cast<unsigned char>(c);
    if (is_path_part({&c, 1})) {
      out += c;
    } else {
      out += '%';
      out += digits[octet >> 4];
      out += digits[octet & 15];
    }
  }
  return out;
}

std::string supervisor::path_of(const std::string& name) const {
  std::string out;
  out.reserve(path_.size() + 1 + name.size());
  out.append(path_).append(path_.size() == 1 ? "" : "/").append(name);
  return out;
}

result<supervisor::location> supervisor::resolve(std::string_view path) const {
  if (!path.starts_with('/'))
    return error{errc::unreachable, "a path must start with '/': " + std::string{path}};
  auto of = shared_from_this();
  std::string_view rest = path.substr(1);
  while (rest.ends_with('/')) rest.remove_suffix(1);
  if (rest.empty()) return location{of, ""};
  for (;;) {
    const auto slash = rest.find('/');
    const std::string name{rest.substr(0, slash)};
    std::shared_ptr<supervisor> sub;
    std::string its_path;
    {
      const std::lock_guard guard{of->mutex_};
      its_path = of->path_of(name);
      const auto found = of->children_.find(name);
      if (found == of->children_.end()) {
        return error{errc::unreachable, "no actor has the path " + std::string{path} + ": " + of->path_ +
                                            " has no child '" + name + "'; see `posthorn actors tree`"};
      }
      sub = found->second->definition.as_supervisor;
    }
    if (slash == std::string_view::npos) return location{of, name};
    if (!sub) {
      return error{errc::unreachable,
                   "no actor has the path " + std::string{path} + ": " + its_path + " is not a supervisor"};
    }
    of = sub;
    rest = rest.substr(slash + 1);
  }
}

result<void> supervisor::kill(std::string_view path) {
  auto at = resolve(path);
  if (!at) return at.error();
  // Sent under the lock, as in `tell`.
  std::unique_lock lock{at->within->mutex_};
  const auto s = at->within->children_.find(at->name);
  if (s != at->within->children_.end() && !s->second->handle && !at->within->finished_ && at->within->core_) {
    const auto status = at->within->core_->find_child(at->name);
    if (status && status->state == child_state::asleep) {
      s->second->definition.is_wanted = nullptr;  // by the operator, from now on
      s->second->kill_wanted = true;
      lock.unlock();
      std::const_pointer_cast<supervisor>(at->within)->wake(at->name);
      return {};
    }
  }
  const auto* handle = at->name.empty()                   ? &at->within->actor_
                       : s != at->within->children_.end() ? &s->second->handle
                                                          : nullptr;
  if (handle == nullptr || !*handle || at->within->finished_) {
    return overloaded("the actor " + std::string{path} + " is not running");
  }
  caf::anon_send_exit(*handle, caf::exit_reason::kill);
  return {};
}

result<void> supervisor::restart(std::string_view path) {
  auto at = resolve(path);
  if (!at) return at.error();
  if (at->name.empty()) return kill(path);  // a root never ends but with the node
  const auto of = std::const_pointer_cast<supervisor>(at->within);
  {
    const std::lock_guard guard{of->mutex_};
    if (!of->children_.contains(at->name))
      return overloaded("the actor " + std::string{path} + " has just stopped");
  }
  of->tell(restart_note{at->name});
  return {};
}

actor_report supervisor::report_on(const child_status& status, const child_record* s) const {
  actor_report out;
  const std::string name{status.name};
  out.path = path_of(name);
  out.state = status.state;
  out.restarts = status.restarts;
  if (status.last_failure != nullptr) {
    out.last_failure = *status.last_failure;
    out.failed_at = date_of(status.failed_at);
  }
  out.since = date_of(status.since);
  out.rules = *status.rules;
  out.slot = status.slot;
  if (status.next_try) out.next_try_at = date_of(*status.next_try);
  out.restarts_left = core_->restarts_left(status.name, system_.clock().now());
  if (s == nullptr) return out;
  out.kind = s->definition.kind;
  if (s->definition.figures) out.figures = s->definition.figures();
  if (const auto& sub = s->definition.as_supervisor) {
    out.is_supervisor = true;
    out.how = sub->spec_.how;
    out.intensity = sub->spec_.intensity;
    out.shutdown_when = sub->spec_.shutdown_when;
    const std::lock_guard guard{sub->mutex_};
    out.children = sub->children_.size();
    out.restarts_left =
        sub->core_ ? sub->core_->restarts_left(system_.clock().now()) : out.intensity.restarts;
  }
  return out;
}

actor_report supervisor::report_on_itself() const {
  actor_report out;
  const std::lock_guard guard{mutex_};
  out.path = path_;
  out.kind = "supervisor";
  out.is_supervisor = true;
  out.state = child_state::running;
  out.how = spec_.how;
  out.intensity = spec_.intensity;
  out.shutdown_when = spec_.shutdown_when;
  out.children = children_.size();
  out.restarts_left = core_ ? core_->restarts_left(system_.clock().now()) : spec_.intensity.restarts;
  return out;
}

result<actor_report> supervisor::show(std::string_view path) const {
  auto at = resolve(path);
  if (!at) return at.error();
  if (at->name.empty()) return at->within->report_on_itself();
  const std::lock_guard guard{at->within->mutex_};
  const auto status = at->within->core_ ? at->within->core_->find_child(at->name) : std::nullopt;
  const auto s = at->within->children_.find(at->name);
  if (!status) return error{errc::unreachable, "the actor " + std::string{path} + " has just stopped"};
  return at->within->report_on(*status, s == at->within->children_.end() ? nullptr : s->second.get());
}

result<void> supervisor::walk(std::string_view path, std::size_t count_max,
                              const std::function<void(const actor_report&)>& visit) const {
  auto at = resolve(path);
  if (!at) return at.error();
  auto of = at->within;
  if (!at->name.empty()) {
    auto own = at->within->show("/" + at->name);
    if (!own) return own.error();
    visit(*own);
    std::shared_ptr<const supervisor> sub;
    {
      const std::lock_guard guard{of->mutex_};
      if (const auto s = of->children_.find(at->name); s != of->children_.end())
        sub = s->second->definition.as_supervisor;
    }
    if (!sub) return {};
    of = sub;
  } else {
    visit(of->report_on_itself());
  }
  // The reports are gathered under the lock and given outside of it.
  const std::function<void(const supervisor&)> below = [&](const supervisor& s) {
    std::vector<std::pair<actor_report, std::shared_ptr<const supervisor>>> children;
    {
      const std::lock_guard guard{s.mutex_};
      if (!s.core_) return;
      s.core_->for_each_child([&](const child_status& status) {
        if (children.size() >= count_max) return;
        const auto found = s.children_.find(std::string{status.name});
        const child_record* its = found == s.children_.end() ? nullptr : found->second.get();
        children.emplace_back(s.report_on(status, its),
                              its != nullptr ? its->definition.as_supervisor : nullptr);
      });
    }
    for (const auto& [report, sub] : children) {
      visit(report);
      if (sub) below(*sub);
    }
  };
  below(*of);
  return {};
}

result<std::shared_ptr<const supervisor>> supervisor::resolve_group(std::string_view path) const {
  const auto at = resolve(path);
  if (!at) return at.error();
  if (at->name.empty()) return at->within;
  const std::lock_guard guard{at->within->mutex_};
  const auto s = at->within->children_.find(at->name);
  if (s == at->within->children_.end() || !s->second->definition.as_supervisor) {
    return error{errc::unreachable, "no supervisor has the path " + std::string{path}};
  }
  return std::shared_ptr<const supervisor>{s->second->definition.as_supervisor};
}

result<group_glance> supervisor::glance(std::string_view path, std::size_t named_max,
                                        const std::function<void(const child_glance&)>& visit) const {
  constexpr std::size_t slots_at_once = 512;
  constexpr std::int64_t lately = 60'000;
  const auto found = resolve_group(path);
  if (!found) return found.error();
  const auto& of = **found;
  group_glance out;
  out.how = of.spec_.how;
  out.intensity = of.spec_.intensity;
  out.restarts_left = out.intensity.restarts;
  std::vector<child_glance> seen;
  for (std::size_t first = 0;; first += slots_at_once) {
    seen.clear();
    {
      const std::lock_guard guard{of.mutex_};
      if (first == 0) out.path = of.path_;
      out.children = of.children_.size();
      if (!of.core_) break;
      out.slots = of.core_->slot_count();
      if (first == 0) out.restarts_left = of.core_->restarts_left(of.system_.clock().now());
      if (first >= out.slots) break;
      const bool are_named = out.children <= named_max;
      std::string name;  // one for all, so that it is not allocated for each
      of.core_->for_each_slot(first, slots_at_once, [&](const child_status& status) {
        auto& one = seen.emplace_back();
        one.slot = status.slot;
        one.state = status.state;
        one.restarts = status.restarts;
        if (status.last_failure != nullptr) one.failed_at = of.date_of(status.failed_at);
        name = status.name;
        if (const auto its = of.children_.find(name); its != of.children_.end()) {
          const auto& definition = its->second->definition;
          one.is_supervisor = definition.as_supervisor != nullptr;
          if (definition.figures) {
            const auto figures = definition.figures();
            one.waiting = figures.mailbox_depth;
            one.handled = figures.handled;
          }
        }
        const bool is_down = status.state == child_state::failed || status.state == child_state::backing_off;
        const bool has_failed_lately = one.failed_at != 0 && of.date() - one.failed_at < lately;
        if (are_named || one.is_supervisor || is_down || has_failed_lately) one.name = name;
      });
    }
    for (const auto& one : seen) visit(one);
  }
  return out;
}

void supervisor::find_low_restarts(std::vector<low_restarts>& out) const {
  std::vector<std::shared_ptr<supervisor>> subs;
  {
    const std::lock_guard guard{mutex_};
    if (finished_ || !core_) return;
    for (const auto& sub : below_) subs.push_back(sub.lock());
    const std::uint64_t left = core_->restarts_left(system_.clock().now());
    if (left * 2 < spec_.intensity.restarts) {
      auto reason =
          std::to_string(left) + " of " + std::to_string(spec_.intensity.restarts) + " restarts left";
      std::optional<child_status> last;
      core_->for_each_child([&](const child_status& child) {
        if (child.last_failure != nullptr && (!last || child.failed_at > last->failed_at)) last = child;
      });
      if (last)
        reason += "; " + std::string{last->name} + " caused the last restart: " + last->last_failure->reason;
      out.push_back({path_, std::move(reason)});
    }
  }
  for (const auto& sub : subs) {
    if (sub) sub->find_low_restarts(out);
  }
}

caf::actor supervisor::find(std::string_view path) const {
  const auto at = resolve(path);
  if (!at) return {};
  const std::lock_guard guard{at->within->mutex_};
  if (at->name.empty()) return at->within->actor_;
  const auto s = at->within->children_.find(at->name);
  return s == at->within->children_.end() ? caf::actor{} : s->second->handle;
}

}  // namespace posthorn
