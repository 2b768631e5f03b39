#include "durable/workflows/run_links.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/workflows/run_senders.hpp"

#include <algorithm>
#include <optional>

namespace posthorn::workflows {

namespace {

constexpr std::size_t run_links_max = 100;

struct run_link {
  std::string_view role, type;
  std::string name;

  bool operator==(const run_link&) const = default;
  [[nodiscard]] boost::json::object as_json() const {
    return {{"role", json_of_text(role)}, {"type", json_of_text(type)}, {"name", json_of_text(name)}};
  }
};

run_link link_to_actor(const raw_turn& turn, std::string_view role, const std::string& name) {
  const auto kind_name = kind_in_name(name);
  if (kind_name == schedule_kind || kind_name == job_kind)
    return {role, kind_name == job_kind ? "job" : "schedule", name.substr(name.find('/') + 1)};
  const auto kind = kinds_of(turn.context().node).find_kind(kind_name);
  if (kind && kind->is_activity()) return {role, "activity", std::string{kind_name}};
  return {role, kind && kind->is_workflow ? "run" : "actor", name};
}

run_link link_to_receiver(const raw_turn& turn, std::string_view role, const std::string& name) {
  if (turn.is_actor(name)) return link_to_actor(turn, role, name);
  return {role, is_name_of_router(name) ? "router" : "queue", name};
}

std::optional<run_link> link_to_sender(const raw_turn& turn, std::string_view role,
                                       const std::string& sender) {
  if (sender.empty()) return std::nullopt;
  if (sender.front() == actor_sender) return link_to_actor(turn, role, sender.substr(1));
  if (const auto user = calling_user::parse(user_in_sender(sender)))
    return run_link{role, "client", user->subject};
  return run_link{role, sender.front() == exchange_sender ? "exchange" : "client", sender.substr(1)};
}

// A run from an earlier version knows its starter only if that is its parent.
std::optional<run_link> link_to_starter(const raw_turn& turn, const run_record& run) {
  if (run.parent.empty() || run.parent == run_record::no_parent)
    return link_to_sender(turn, "starter", run.starter);
  if (is_builtin_actor(run.parent)) return link_to_actor(turn, "starter", run.parent);
  return run_link{"parent", "run", run.parent};
}

std::optional<run_link> link_of_step(const raw_turn& turn, const step_state& step) {
  const auto& spec = step.start->spec;
  if (spec.is_function()) return std::nullopt;
  if (reads_inbox(spec.kind) && step.end != nullptr && step.end->outcome.result)
    return link_to_sender(turn, "sender", step.end->outcome.result->sender);
  const auto& receiver = spec.receiver.empty() ? spec.name : spec.receiver;
  switch (spec.kind) {
    case step_kind::ask: return link_to_receiver(turn, "asked", receiver);
    case step_kind::send: return link_to_receiver(turn, "told", receiver);
    case step_kind::compensate: return link_to_receiver(turn, "compensated", receiver);
    case step_kind::call: return run_link{"called", "activity", spec.name};
    case step_kind::child: return run_link{"child", "run", receiver};
    case step_kind::publish:
      return spec.name.empty() ? link_to_receiver(turn, "told", spec.routing_key)
                               : run_link{"told", "exchange", spec.name};
    default: return std::nullopt;
  }
}

}  // namespace

void add_run_links(const raw_turn& turn, const run_history& history, const std::vector<step_state>& steps,
                   boost::json::object& report) {
  std::vector<run_link> links;
  bool is_complete = true;
  const auto add = [&](std::optional<run_link> link) {
    if (!link || std::ranges::find(links, *link) != links.end()) return;
    is_complete = links.size() < run_links_max;
    if (is_complete) links.push_back(std::move(*link));
  };
  const auto& run = history.record;
  add(link_to_starter(turn, run));
  for (const auto& sender : run.joiners) add(link_to_sender(turn, "caller", sender));
  for (auto step = steps.begin(); step != steps.end() && is_complete; ++step) add(link_of_step(turn, *step));
  for (const auto* const inbox : {&history.signals, &history.updates}) {
    inbox->each(run_links_max, [&](const std::string&, const kept_message& unread) {
      add(link_to_sender(turn, "sender", unread.content->sender));
    });
  }
  auto& listed = report["links"].emplace_array();
  for (const auto& link : links) listed.push_back(link.as_json());
  report["links_complete"] = is_complete && std::max(run.signal_count, run.update_count) <= run_links_max;
  for (auto& shown : report.at("steps").as_array()) {
    if (const auto link = link_of_step(turn, steps.at(number_at(shown, "number") - 1)))
      shown.as_object()["link"] = link->as_json();
  }
}

}  // namespace posthorn::workflows
