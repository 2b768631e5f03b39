#include "durable/controls/schedules/schedule_feature.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/schedules/schedule_actor.hpp"
#include "durable/controls/schedules/schedule_state.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/turns/key_epochs.hpp"

#include <mutex>

namespace posthorn::scheduling {
namespace {

using control::call_failure, control::call_outcome, control::completion, control::control_call;
using definition = boost::json::object;

std::string actor_of(std::string_view name) { return std::string{schedule_kind}.append(1, '/').append(name); }

std::string only_name_in(const control_call& call) {
  return control::argument_reader{call.arguments, {"name"}}.text("name");
}

call_failure no_schedule(std::string_view name) {
  return {control::failure_kind::not_found, "there is no schedule " + in_quotes(shortened(name))};
}

definition stored_schedule(const node_context& node, std::string_view name) {
  const auto found = node.access->snapshot()->find_definition(schedule_kind, name);
  if (!found) throw no_schedule(name);
  return found->value;
}

// --- permissions ---

std::string target_of(std::string_view name, const definition& value) {
  return schedule_spec::of(value).target_at(name, 0);
}

// As for a client's own message, a permission on "KIND/" counts only for the kinds of workers.
void require_write(const node_context& node, const control::caller& by, const std::string& target) {
  by.require(permission::write, target);
  if (!by.permissions || by.permissions->allows(permission::write, target)) return;
  if (node.access->snapshot()->manifest_of_kind(kind_in_name(target)) != nullptr) return;
  throw call_failure{control::failure_kind::forbidden, "write access to " + in_quotes(target) +
                                                           " in vhost '/' refused for user " +
                                                           in_quotes(by.permissions->user())};
}

bool is_administrator(const control::caller& by) { return by.who && by.who->may_administer(); }

// An administrator could also import the change as a definitions file.
void require_change(const node_context& node, const control::caller& by, std::string_view name,
                    const definition& value) {
  if (is_administrator(by)) return;
  by.require(permission::configure, actor_of(name));
  require_write(node, by, target_of(name, value));
}

bool may_read(const control::caller& by, std::string_view name, const definition& value) {
  return is_administrator(by) || by.may(permission::read, target_of(name, value));
}

bool may_see(const control::caller& by, std::string_view name, const definition& value) {
  return may_read(by, name, value) || by.who->may_monitor();
}

// --- reading ---

// A caller who may not read the target gets neither the input nor the reasons of failures.
void describe(node_context& node, const control::caller& by, const std::string& name, definition value,
              std::size_t recent_count, const completion& done) {
  const bool shows_data = may_read(by, name, value);
  if (!shows_data) value.erase("input");
  controls_of(node).ask({actor_of(name), std::string{status_type}, {{"recent", recent_count}}},
                        [name, known = std::move(value), shows_data, done](call_outcome status) {
                          if (status.failure) return done(std::move(status));
                          if (auto* const recent = status.value["recent"].if_array();
                              recent != nullptr && !shows_data) {
                            for (auto& entry : *recent) entry.as_object().erase("reason");
                          }
                          boost::json::object out{{"name", name}};
                          for (const auto& field : known) out[field.key()] = field.value();
                          for (const auto& field : status.value) out[field.key()] = field.value();
                          done({std::move(out)});
                        });
}

void get_schedule(node_context& node, const control_call& call, const completion& done) {
  const auto name = only_name_in(call);
  auto value = stored_schedule(node, name);
  if (!may_see(call.by, name, value)) call.by.require(permission::read, target_of(name, value));
  describe(node, call.by, name, std::move(value), schedule_state::recent_max, done);
}

// Collects the replies of the schedules on one page.
struct schedule_page {
  std::mutex mutex;
  call_outcome all;
  std::size_t left = 0;

  void add(std::size_t index, call_outcome one, const completion& done) {
    std::unique_lock held{mutex};
    if (one.failure) all.failure = one.failure;
    all.value["schedules"].as_array().at(index) = std::move(one.value);
    if (--left != 0) return;
    held.unlock();
    done(std::move(all));
  }
};

void list_schedules(node_context& node, const control_call& call, const completion& done) {
  const control::argument_reader given{call.arguments, {"after", "count"}};
  const auto after = given.text_or("after");
  const auto count_max = static_cast<std::size_t>(given.number("count", 1, 1000).value_or(100));
  const auto access = node.access->snapshot();
  const auto page = std::make_shared<schedule_page>();
  page->all.value["next"] = nullptr;
  std::vector<std::string> names;
  for (auto& name : access->definition_names(schedule_kind)) {
    if (name <= after || !may_see(call.by, name, access->find_definition(schedule_kind, name)->value))
      continue;
    if (names.size() == count_max) {
      page->all.value["next"] = names.back();
      break;
    }
    names.push_back(std::move(name));
  }
  page->all.value["schedules"].emplace_array().resize(page->left = names.size());
  if (names.empty()) return done(page->all);
  for (std::size_t index = 0; index < names.size(); ++index) {
    describe(node, call.by, names[index], access->find_definition(schedule_kind, names[index])->value, 1,
             [page, index, done](call_outcome one) { page->add(index, std::move(one), done); });
  }
}

// --- changing ---

// An import skips this check, because its programs may start later.
void check_receiver(const node_context& node, const std::string& name, const schedule_spec& spec) {
  const auto target = spec.target_at(name, 0);
  const auto called = in_quotes(kind_in_name(target));
  if (!node.durable->knows(target))
    control::throw_invalid("there is no kind " + called + ": start its program or worker first");
  const auto kind = kinds_of(node).find_kind(kind_in_name(target));
  if (!kind) return;  // It runs on other nodes.
  if (!spec.workflow.empty() && !kind->is_workflow)
    control::throw_invalid("the kind " + called + " is not a workflow: use 'to' and 'type' for an actor");
  const auto& type = spec.workflow.empty() ? spec.type : kind->workflow_input;
  if (const auto known = kinds_of(node).check_type(target, type); !known) throw call_failure{known.error()};
  if (kind->is_query(type)) control::throw_invalid(in_quotes(type) + " is a query, which has no effect");
  const auto form = kind->forms.find(type);
  if (form == kind->forms.end() || !form->second.check) return;
  const auto body = json_text(spec.input_at(0));
  try {
    form->second.check(std::as_bytes(std::span{body}));
  } catch (const std::exception& why) {
    const std::string_view text = why.what();
    control::throw_invalid("the input does not fit: " + std::string{text.substr(0, text.find('\n'))});
  }
}

void edit_and_describe(node_context& node, const control::caller& by, const std::string& name,
                       control::control_hub::editor change, const completion& done) {
  controls_of(node).edit(schedule_kind, name, std::move(change),
                         [&node, by, name, done](const call_outcome& edited) {
                           if (edited.failure) return done(edited);
                           const auto stored = node.access->snapshot()->find_definition(schedule_kind, name);
                           if (!stored) return done({{}, no_schedule(name)});
                           describe(node, by, name, stored->value, schedule_state::recent_max,
                                    [done, is_new = edited.value.at("created") == true](call_outcome shown) {
                                      if (is_new) shown.value["created"] = true;
                                      done(std::move(shown));
                                    });
                         });
}

void put_schedule(node_context& node, const control_call& call, const completion& done) {
  auto given = call.arguments;
  const definition named{{"name", given["name"]}};
  const auto name = control::argument_reader{named, {"name"}}.text("name");
  given.erase("name");
  const auto checked = checked_schedule(name, given, nullptr);
  require_change(node, call.by, name, checked);
  check_receiver(node, name, schedule_spec::of(checked));
  const auto replace = [&node, by = call.by, name, given](const definition* present) {
    if (present != nullptr) require_change(node, by, name, *present);
    return checked_schedule(name, given, present);
  };
  edit_and_describe(node, call.by, name, replace, done);
}

template <bool IsPaused>
void set_paused(node_context& node, const control_call& call, const completion& done) {
  const auto name = only_name_in(call);
  const auto change = [&node, by = call.by, name](const definition* present) {
    if (present == nullptr) throw no_schedule(name);
    require_change(node, by, name, *present);
    auto next = *present;
    next["paused"] = IsPaused;
    return next;
  };
  edit_and_describe(node, call.by, name, change, done);
}

void delete_schedule(node_context& node, const control_call& call, const completion& done) {
  const auto name = only_name_in(call);
  const auto erase = [&node, by = call.by, name](const definition* present) {
    if (present == nullptr) throw no_schedule(name);
    require_change(node, by, name, *present);
    return std::nullopt;
  };
  controls_of(node).edit(schedule_kind, name, erase, [done](const call_outcome& how) {
    done({{}, how.failure});
  });
}

void run_schedule_now(node_context& node, const control_call& call, const completion& done) {
  const control::argument_reader given{call.arguments, {"name", "key"}};
  const auto name = given.text("name");
  const auto key = given.find("key") != nullptr ? given.text("key") : random_key(node);
  if (key.size() > requests::key_size_max)
    control::throw_invalid("a key may have " + std::to_string(requests::key_size_max) + " bytes");
  const auto stored = node.access->snapshot()->find_definition(schedule_kind, name);
  if (!stored) throw no_schedule(name);
  if (!is_administrator(call.by)) require_write(node, call.by, target_of(name, stored->value));
  // Recorded replies outlive a deletion, so the key names this schedule's creation.
  const control::builtin_request run{
      actor_of(name),
      std::string{run_now_type},
      {},
      std::to_string(stored->created) + '.' + requests::scoped_digest(call.by.account, key)};
  // An import does not wait until the actor has its definition.
  controls_of(node).ask({run.to, std::string{control::refresh_type}, {{"revision", stored->revision}}},
                        [&node, run, done](const call_outcome& how) {
                          how.failure ? done(how) : controls_of(node).ask(run, done);
                        });
}

// --- monitoring ---

void add_schedule_metrics(const node_context& node, metrics_text& out) {
  std::uint64_t active = 0, paused = 0;
  const auto access = node.access->snapshot();
  if (const auto all = access->builtins().find(schedule_kind); all != access->builtins().end()) {
    all->second.by_name.for_each(
        [&](const std::string&, const auto& one) { ++(one->value.at("paused") == true ? paused : active); });
  }
  out.begin("posthorn_schedules", "gauge", "Schedules of the cluster.");
  out.add(active, {{"state", "active"}});
  out.add(paused, {{"state", "paused"}});
}

void find_failing_schedules(const node_context& node, std::vector<problem>& out) {
  std::vector<group_id> led;
  for (const auto& [group, lead] : shards_of(node).leads_with_kinds()) led.push_back(group);
  const auto paths = node.store.select_actors({.prefix = actor_directory::path_of(actor_of("")),
                                               .count_max = 100,
                                               .index = std::string{failing_index},
                                               .value = std::string{failing_index},
                                               .accepts = shards_of(node).is_in(led)});
  if (!paths) return;
  for (const auto& path : *paths) {
    const auto stored = stored_actors_of(node).state_of(actor_directory::name_of(path));
    if (!stored || !*stored) continue;
    const auto state = schedule_state::of(control::object_in((*stored)->state));
    if (state.problem().empty()) continue;
    out.push_back({problem_kind::schedule_failing, path,
                   "the schedule " + in_quotes(path.substr(path.rfind('/') + 1)) +
                       " cannot fire: " + one_line(state.problem()),
                   state.failing_since != 0 ? state.failing_since : state.overdue_at});
  }
}

}  // namespace

control::builtin_feature schedule_feature() {
  return {.kind = schedule_kind,
          .operations = {{"schedules.list", list_schedules},
                         {"schedules.get", get_schedule},
                         {"schedules.put", put_schedule},
                         {"schedules.pause", set_paused<true>},
                         {"schedules.resume", set_paused<false>},
                         {"schedules.run", run_schedule_now},
                         {"schedules.delete", delete_schedule}},
          .complete_kind = add_schedule_handlers,
          .check_definition = checked_schedule,
          .on_definition = on_schedule_definition,
          .add_metrics = add_schedule_metrics,
          .find_problems = find_failing_schedules};
}

}  // namespace posthorn::scheduling
