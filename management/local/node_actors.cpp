#include "management/local/node_actors.hpp"

#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

http::actor_summary::intensity summary_of(const restart_intensity& intensity) {
  return {intensity.restarts, intensity.period};
}

http::actor_summary::rules summary_of(const child_spec& rules, bool is_supervisor) {
  http::actor_summary::rules out;
  out.restart = to_string(rules.restart);
  const auto shutdown = rules.shutdown.value_or(is_supervisor ? shutdown_rule::infinity() : shutdown_rule{});
  switch (shutdown.way) {
    case shutdown_rule::how::brutal_kill: out.shutdown = "brutal_kill"; break;
    case shutdown_rule::how::timeout: out.shutdown = "timeout"; break;
    case shutdown_rule::how::infinity: out.shutdown = "infinity"; break;
  }
  out.shutdown_time = shutdown.time;
  out.start_deadline = rules.start_deadline;
  out.handler_limit = rules.handler_limit;
  out.significant = rules.significant;
  if (const auto& b = rules.back_off; b.minimum.count() != 0) {
    const auto reset_after = b.reset_after.count() != 0 ? b.reset_after : b.maximum;
    out.backs_off = {b.minimum, b.maximum, reset_after, b.jitter};
  }
  if (rules.budget) out.budget = summary_of(*rules.budget);
  return out;
}

http::actor_summary summary_of(const actor_report& actor) {
  http::actor_summary out;
  out.path = actor.path;
  out.kind = actor.kind;
  out.state = to_string(actor.state);
  out.slot = actor.slot;
  out.restarts = actor.restarts;
  out.restarts_left = actor.restarts_left;
  out.next_try_at = actor.next_try_at;
  if (actor.last_failure) {
    out.last_failure = {std::string{to_string(actor.last_failure->kind)}, actor.last_failure->reason,
                        actor.failed_at};
  }
  out.since = actor.since;
  if (actor.figures) {
    out.work = {actor.figures->mailbox_depth, actor.figures->handled, actor.figures->busy_time,
                actor.figures->busy_for};
  }
  if (actor.path != "/") out.supervised_by = summary_of(actor.rules, actor.is_supervisor);
  if (actor.is_supervisor) {
    out.supervises = {std::string{to_string(actor.how)}, std::string{to_string(actor.shutdown_when)},
                      summary_of(actor.intensity), actor.children};
  }
  return out;
}

// The number of levels above an actor: 0 for "/", 1 for "/vhosts".
std::size_t level_of(std::string_view path) {
  return path == "/" ? 0 : static_cast<std::size_t>(std::count(path.begin(), path.end(), '/'));
}

}  // namespace

result<std::string> canonical_actor_path(std::string_view path) {
  if (path.empty()) return refused("the path is empty: / is the whole tree, /vhosts a part of it");
  if (path.front() != '/') {
    return refused("a path must start with '/': did you mean /" + std::string{path} + '?');
  }
  std::string out;
  std::string_view rest = path.substr(1);
  while (!rest.empty()) {
    const auto end = std::min(rest.find('/'), rest.size());
    const auto part = http::percent_decoded(rest.substr(0, end));
    if (!part) {
      return refused("the path " + std::string{path} +
                     " has a '%' that is not a valid escape: %25 is a '%', %2F is a '/' in a name");
    }
    if (part->empty()) {
      return refused("the path " + std::string{path} +
                     " has an empty part: a '/' in a name is written %2F, and that in a URL is %252F");
    }
    out += '/' + path_part(*part);
    rest.remove_prefix(std::min(end + 1, rest.size()));
  }
  return out.empty() ? std::string{'/'} : out;
}

result<std::vector<http::actor_summary>> list_actors(const supervisor& tree, std::string_view path,
                                                     std::size_t depth, std::size_t children_max,
                                                     std::size_t count_max) {
  const auto top = canonical_actor_path(path);
  if (!top) return top.error();
  if (depth == 0) {
    auto own = tree.show(*top);
    if (!own) return own.error();
    return std::vector{summary_of(*own)};
  }
  std::vector<http::actor_summary> out;
  const auto own_level = level_of(*top);
  const auto walked = tree.walk(*top, children_max, [&](const actor_report& actor) {
    if (out.size() < count_max && level_of(actor.path) - own_level <= depth) out.push_back(summary_of(actor));
  });
  if (!walked) return walked.error();
  return out;
}

result<http::actor_summary> show_actor(const supervisor& tree, std::string_view path) {
  const auto which = canonical_actor_path(path);
  if (!which) return which.error();
  const auto found = tree.show(*which);
  if (!found) return found.error();
  return summary_of(*found);
}

result<std::vector<http::actor_event_summary>> list_actor_events(broker& running,
                                                                 const http::event_range& which) {
  auto found = running.events(events_max, which.from, which.to);
  if (!found) return found.error();
  if (which.with_node) {
    // An event that counts several has the time of the last one, and the number of the first.
    std::stable_sort(found->begin(), found->end(), [](const auto& a, const auto& b) { return a.at > b.at; });
  } else {
    std::erase_if(*found, [](const tree_event& e) { return !e.path.starts_with('/'); });
  }
  found->resize(std::min(found->size(), which.count_max));
  std::vector<http::actor_event_summary> out;
  for (auto& e : *found) {
    out.push_back(
        {e.number, e.at, std::move(e.path), std::move(e.kind), std::move(e.reason), e.restarts, e.count});
  }
  return out;
}

std::uint64_t count_actors(const supervisor& tree) {
  constexpr std::size_t siblings_max = 256;
  std::uint64_t out = 1;
  const auto walked = tree.walk("/", siblings_max, [&](const actor_report& actor) { out += actor.children; });
  return walked ? out : 0;
}

}  // namespace posthorn
