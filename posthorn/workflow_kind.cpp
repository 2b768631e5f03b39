#include "posthorn/workflow_kind.hpp"

#include "base/readable_text.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/workflow_handlers.hpp"

#include <algorithm>

namespace posthorn::detail {

workflows::value_ptr value_from(std::uint64_t type, capnp::MessageBuilder& message) {
  auto body = workflows::byte_vector(capnp::messageToFlatArray(message).asBytes());
  if (const auto checked = check_tree(body); !checked)
    throw turn_error{"a message of type '" + readable_type(type_text(type)) + "' " + checked.error().text};
  return std::make_shared<const workflows::value>(workflows::value{type, std::move(body)});
}

workflows::value_ptr plain_value(std::string_view text) {
  const auto bytes = std::as_bytes(std::span{text});
  return std::make_shared<const workflows::value>(workflows::value{0, {bytes.begin(), bytes.end()}});
}

workflows::value_ptr written_value(std::string_view json) {
  if (const auto why = problem_of_output_value(json); !why.empty())
    throw turn_error{"a value of an output " + why};
  return plain_value(json);
}

std::optional<calling_user> sender_of_step(const workflows::step_outcome& how) {
  if (how.end != workflows::step_end::done || !how.result) return std::nullopt;
  return calling_user::parse(workflows::user_in_sender(how.result->sender));
}

call_options& options_of_call(workflows::step_spec& spec) {
  if (spec.kind != workflows::step_kind::call && spec.kind != workflows::step_kind::function)
    throw std::invalid_argument{"only the call of an activity has attempts and limits: give " +
                                step_in_words(spec) + " a timeout with `within`"};
  return spec.options;
}

void set_retry(workflows::step_spec& spec, const retry_policy& policy) {
  auto& options = options_of_call(spec);
  if (policy.attempts_max == 0 || policy.first_delay.count() <= 0 || policy.delay_max < policy.first_delay)
    throw std::invalid_argument{
        "a call needs at least one attempt, and a first delay between 1 ms and delay_max"};
  options.attempts = policy.attempts_max;
  options.retry_min = time_span{policy.first_delay}.value().count();
  options.retry_max = time_span{policy.delay_max}.value().count();
  if (const auto why = options.problem(); !why.empty()) throw std::invalid_argument{why};
  if (spec.kind != workflows::step_kind::function) return;
  spec.policy = {std::exchange(options.attempts, 0), std::exchange(options.retry_min, 0),
                 std::exchange(options.retry_max, 0), spec.policy.timeout};
}

void set_attempts(workflows::step_spec& spec, std::uint32_t count) {
  auto& options = options_of_call(spec);
  if (count == 0) throw std::invalid_argument{"a call needs at least one attempt"};
  (spec.kind == workflows::step_kind::function ? spec.policy.attempts : options.attempts) = count;
  if (const auto why = options.problem(); !why.empty()) throw std::invalid_argument{why};
}

void set_timeout(workflows::step_spec& spec, time_span time) {
  auto& timeout =
      spec.kind == workflows::step_kind::function ? spec.policy.timeout : options_of_call(spec).timeout;
  timeout = std::max<std::int64_t>(time.value().count(), 1);
}

void set_undo(workflows::step_wait& step, workflows::step_wait::undo_step undo) {
  const auto wrong = [&step](const char* what) {
    return std::invalid_argument{step_in_source(step.spec, step.line) + what};
  };
  if (!has_effect(step.spec.kind)) throw wrong(" has nothing to undo");
  if (step.undo) throw wrong(" already has an undo");
  if (step.has_started()) throw wrong(" has already started: give it its undo before you await it");
  step.undo = std::make_unique<workflows::step_wait::undo_step>(std::move(undo));
}

std::string checked_step_name(std::string_view name) {
  if (name.empty() || name.size() > envelope::name_size_max)
    throw std::invalid_argument{"the name of a step must have 1 to " +
                                std::to_string(envelope::name_size_max) + " bytes"};
  return std::string{name};
}

void set_reuse(workflows::step_spec& spec, id_reuse policy) {
  if (spec.kind != workflows::step_kind::child)
    throw std::invalid_argument{"only a child has a policy for a reused id"};
  if (spec.is_detached) throw std::invalid_argument{"give a child its policy before you detach it"};
  spec.reuse = policy;
}

std::string limit_text(std::string_view text) {
  if (text.size() > call_options::text_size_max)
    throw std::invalid_argument{"the name and the key of a limit may have " +
                                std::to_string(call_options::text_size_max) + " bytes"};
  return std::string{text};
}

namespace {

std::vector<capnp::StructSchema> accepted_signals(const workflow_parts& parts) {
  if (parts.signals) return *parts.signals;
  auto out = signal_types();
  auto listed = parts.listed;
  for (const auto* const requests : {&parts.updates, &parts.queries}) {
    for (const auto& [request, reply] : *requests) listed.push_back(request);
  }
  std::erase_if(out, [&listed](capnp::StructSchema signal) {
    return std::count(listed.begin(), listed.end(), signal) == 0 &&
           std::ranges::count(listed, struct_name(signal), struct_name) != 0;
  });
  return out;
}

}  // namespace

void add_to(additions& to, const workflow_parts& parts) {
  if (parts.retention.count() < 0 || parts.retention > std::chrono::years{100})
    to.failure =
        refused("the retention of the workflow '" + parts.name + "' must be between 0 and 100 years");
  const auto definition =
      std::make_shared<const workflows::workflow_definition>(workflows::workflow_definition{
          parts.input.getProto().getId(), parts.code, parts.retention, parts.reuse, parts.revisions});
  auto kind = make_kind(parts.name, workflows::run_schema());
  if (!parts.is_strict) to.failure = not_strict();
  kind->idle_after = parts.idle_after;
  kind->key_retention = parts.key_retention;
  kind->shards = parts.shards;
  kind->outputs = parts.outputs;
  kind->activity.threads = parts.steps_at_once;
  if (parts.steps_at_once == 0 || parts.steps_at_once > 1024)
    to.failure = refused("steps_at_once of the workflow '" + parts.name + "' must be between 1 and 1024");
  kind->workflow_input = name_of(parts.input);
  // A later role of a type replaces an earlier one.
  const auto add = [&kind](capnp::StructSchema message, const actor_kind::handler& handle,
                           std::set<std::string, std::less<>>* role = nullptr) {
    const auto type = type_text(message.getProto().getId());
    add_handler(*kind, type, message, handle);
    for (const auto& name : {type, name_of(message)}) {
      kind->signals.erase(name);
      kind->updates.erase(name);
      if (role != nullptr) role->insert(name);
    }
  };
  for (const auto signal : accepted_signals(parts))
    add(signal, workflows::value_handler(definition, workflows::step_kind::signal, signal), &kind->signals);
  for (const auto& [request, reply] : parts.updates) {
    add(request, workflows::value_handler(definition, workflows::step_kind::update, request), &kind->updates);
    set_reply_type(*kind, request, reply);
  }
  for (const auto& [question, progress] : parts.queries) {
    add(question, workflows::progress_handler(progress), &kind->queries);
    set_reply_type(*kind, question, progress);
  }
  add(parts.input, workflows::value_handler(definition, std::nullopt, parts.input));
  if (parts.result) set_reply_type(*kind, parts.input, *parts.result);
  workflows::add_run_handlers(*kind, definition);
  to.kinds.push_back(std::move(kind));
}

}  // namespace posthorn::detail
