#include "durable/kinds/actor_kind.hpp"

#include <algorithm>
#include <utility>
#include "access/service_schemas.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"

namespace posthorn {

namespace {

template <class T>
void complete(T& given, const T& known, const T& unset) {
  if (given == unset) given = known;
}

}  // namespace

child_spec completed(child_spec given, const child_spec& known) {
  const child_spec unset;
  complete(given.restart, known.restart, unset.restart);
  complete(given.shutdown, known.shutdown, unset.shutdown);
  complete(given.start_deadline, known.start_deadline, unset.start_deadline);
  complete(given.handler_limit, known.handler_limit, unset.handler_limit);
  complete(given.budget, known.budget, unset.budget);
  auto& pause = given.back_off;
  complete(pause.minimum, known.back_off.minimum, unset.back_off.minimum);
  complete(pause.maximum, std::max(known.back_off.maximum, pause.minimum), unset.back_off.maximum);
  complete(pause.reset_after, known.back_off.reset_after, unset.back_off.reset_after);
  return given;
}

result<void> check_same_type(const actor_kind& of_program, const kind_manifest& of_workers) {
  const auto in_words = [](bool is_workflow, bool is_activity, bool has_queue) -> std::string {
    if (is_activity) return has_queue ? "an activity with by_workers()" : "an activity";
    return is_workflow ? "a workflow" : "an actor";
  };
  const auto own =
      in_words(of_program.is_workflow, of_program.is_activity(), of_program.worker_queue.has_value());
  const auto other = in_words(of_workers.is_workflow, of_workers.is_activity, of_workers.has_worker_queue);
  if (own == other) return {};
  return refused("the kind '" + of_program.name + "' is " + own + " in the node's program, and " + other +
                 " in workers: use a new kind name");
}

std::optional<capnp::StructSchema> find_type(const actor_kind& kind, std::uint64_t id) {
  if (!kind.served) return find_type(id);
  for (const auto& release : kind.served->schemas) {
    const auto& all = release.loaded->structs();
    if (const auto found = all.find(id); found != all.end()) return found->second;
  }
  return find_type(id);
}

const actor_kind::handler* actor_kind::find_handler(std::string_view type) const {
  const auto alias = aliases.find(type);
  const auto found = handlers.find(alias == aliases.end() ? type : std::string_view{alias->second});
  if (found != handlers.end()) return &found->second;
  // An activity in JSON is one function, which takes a request of any name. A type id needs a conversion.
  if (!activity.run || !reads_only_json() || type.starts_with("posthorn.") || type.starts_with("0x"))
    return nullptr;
  return &handlers.at("call");
}

result<void> actor_kind::check_handle() const {
  for (const auto& [type, struct_name] : promised) {
    if (!handlers.contains(type))
      return refused("the handle of the kind '" + name + "' lists " + struct_name +
                     ", which has no handler: add on<" + struct_name + ">(…)");
  }
  return {};
}

bool actor_kind::reads_only_json() const noexcept { return served && !served->manifest.is_capnp; }

bool actor_kind::is_query(std::string_view type) const {
  if (queries.empty()) return false;
  const auto alias = aliases.find(type);
  return queries.contains(alias == aliases.end() ? type : std::string_view{alias->second});
}

mailbox_rules actor_kind::mailbox() const {
  auto out = rules;
  out.keeps_arrival = is_workflow;
  if (!is_strictly_ordered) {
    out.retry = mailbox_rules::delayed_retry::failed;
    out.retry_min = supervision.back_off.minimum;
    out.retry_max = supervision.back_off.maximum;
    out.retry_doubles = true;
    out.retry_jitter = supervision.back_off.jitter;
  }
  if (!out.dead_letter_exchange) {
    out.dead_letter_exchange = "";
    out.dead_letter_routing_key = dead_letter_queue();
    out.at_least_once = out.makes_dead_letter_queue = true;
  }
  return out;
}

}  // namespace posthorn
