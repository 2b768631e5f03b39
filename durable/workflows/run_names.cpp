#include "durable/workflows/run_names.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/journal.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/workflows/run_senders.hpp"
#include "persist/tables/name_rows.hpp"

namespace posthorn::workflows {

namespace {

// No other start has such an id. `run_steps::name_child` makes that of a child.
bool has_generated_id(std::string_view id, const run_record& run) {
  constexpr std::size_t shared_size_max = 100, digit_count = 16;
  const std::string_view starter = run.starter, parent = run.parent;
  if (starter.starts_with(actor_sender) && is_builtin_actor(starter.substr(1))) return true;
  if (is_builtin_actor(parent)) return true;
  const auto slash = parent.find('/');
  if (slash == std::string_view::npos) return false;
  const auto head = std::string{cut_between_characters(parent.substr(slash + 1), shared_size_max)} + '.';
  return id.size() == head.size() + digit_count && id.starts_with(head) &&
         id.find_first_not_of("0123456789abcdef", head.size()) == std::string_view::npos;
}

}  // namespace

void keep_name_of_run(raw_turn& turn, const workflow_definition& workflow, const run_record& run) {
  const auto& in = turn.context();
  const auto until = run.ended_at + name_retention.count();
  if (workflow.retention != workflow_definition::default_retention || workflow.reuse == id_reuse::start_new ||
      until <= turn.now() || has_generated_id(turn.id(), run) || !is_upgraded_everywhere(in.node.schema) ||
      in.node.faults.in_workflows == "name_not_remembered")
    return;
  const auto group = in.writes.group();
  in.entries->kept_name = kept_names{in.node, in.kind, group}.add(turn.self(), until, in.sent.writes);
  sweeps_of(in.node).on_name_kept(in.kind.name, group, name_keys::end_of(in.entries->kept_name));
}

bool has_kept_name(const raw_turn& turn) {
  const auto& in = turn.context();
  return name_keys::end_of(in.entries->kept_name) > turn.now() ||
         kept_names{in.node, in.kind, in.writes.group()}.contains(turn.self(), turn.now());
}

}  // namespace posthorn::workflows
