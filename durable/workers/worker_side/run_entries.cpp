#include "durable/workers/worker_side/run_entries.hpp"

#include "base/readable_text.hpp"
#include "base/time_span.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/protocol/run_fields.hpp"
#include "durable/workflows/run_senders.hpp"

#include <algorithm>

namespace posthorn::workers {

using workflows::history_entry, workflows::step_end;

namespace {

workflows::step_spec recorded_start_in(const fields& entry) {
  workflows::step_spec out{step_kind_in(entry), std::string{entry.text_or("name")}};
  if (records_value(out.kind)) {
    out.input = recorded_value_in(entry);
  } else if (entry.has("typeId")) {
    out.input = std::make_shared<const workflows::value>(workflows::value{type_id_in(entry, "typeId")});
  }
  out.result_type = type_id_in(entry, "resultTypeId");
  out.limit = std::chrono::milliseconds{entry.number_or("within")};
  out.until = entry.number_or("until");
  out.due = entry.number_or("due");
  out.digest = static_cast<std::uint32_t>(entry.number_or("digest"));
  out.release = static_cast<std::uint32_t>(entry.number_or("release"));
  out.revision = static_cast<std::uint16_t>(entry.number_or("revision"));
  out.unwinds = entry.flag("unwinds");
  return out;
}

workflows::step_outcome recorded_outcome_in(const fields& entry) {
  for (const auto end : {step_end::done, step_end::failed, step_end::timed_out, step_end::withdrawn}) {
    if (entry.text("end") != to_string(end)) continue;
    return {end, entry.has("body") ? recorded_value_in(entry) : nullptr, std::string{entry.text_or("reason")},
            entry.flag("rejected")};
  }
  throw invalid_item{"this version does not know how a step has ended"};
}

void add_run_value(const workflows::value_ptr& value, boost::json::object& part, item& whole) {
  if (!value) return;
  part["typeId"] = std::to_string(value->type);
  part["body"] = whole.add_body(value->body);
}

boost::json::object step_policy_fields(const workflows::step_spec& spec, item& to) {
  auto options = spec.options;
  if (spec.is_function()) {
    options.attempts = spec.policy.attempts;
    options.retry_min = spec.policy.retry_min;
    options.retry_max = spec.policy.retry_max;
    options.timeout = spec.policy.timeout;
  }
  boost::json::object out;
  if (options.attempts != 0) out["attempts"] = options.attempts;
  if (options.retry_min != 0) out["retryMin"] = options.retry_min;
  if (options.retry_max != 0) out["retryMax"] = options.retry_max;
  if (options.timeout != 0) out["timeout"] = options.timeout;
  if (options.heartbeat_timeout != 0) out["heartbeatTimeout"] = options.heartbeat_timeout;
  if (!options.limit.empty()) out["limit"] = text_value(to, options.limit);
  if (!options.limit_key.empty()) out["limitKey"] = text_value(to, options.limit_key);
  return out;
}

boost::json::object new_entry_fields(const history_entry& entry, item& to) {
  boost::json::object out(8);
  out["step"] = entry.step;
  if (entry.what == history_entry::event::ended) {
    out["e"] = "ended";
    out["end"] = to_string(entry.outcome.end);
    return out;
  }
  const auto& spec = entry.spec;
  out["e"] = "started";
  out["kind"] = to_string(spec.kind);
  out["name"] = text_value(to, spec.name);
  add_run_value(spec.input, out, to);
  if (is_resumable(spec.kind)) out["at"] = entry.at;
  if (spec.result_type != 0) out["resultTypeId"] = std::to_string(spec.result_type);
  if (spec.limit.count() != 0) out["within"] = std::min(spec.limit, time_span::longest).count();
  if (spec.until != 0) out["until"] = spec.until;
  if (spec.due != 0) out["due"] = spec.due;
  if (spec.digest != 0) out["digest"] = spec.digest;
  if (spec.release != 0) out["release"] = spec.release;
  if (spec.revision != 0) out["revision"] = spec.revision;
  if (!spec.routing_key.empty()) out["routingKey"] = text_value(to, spec.routing_key);
  if (spec.options != call_options{} || spec.is_function()) out["policy"] = step_policy_fields(spec, to);
  if (spec.undoes != 0) out["undoes"] = spec.undoes;
  if (spec.reuse) out["reuse"] = to_string(*spec.reuse);
  if (spec.delay != 0) out["delay"] = spec.delay;
  if (spec.is_detached) out["detached"] = true;
  if (spec.unwinds) out["unwinds"] = true;
  if (spec.reconciles) out["reconciles"] = true;
  if (spec.answers != 0) out["answers"] = spec.answers;
  if (!spec.refusal.empty()) out["reason"] = text_value(to, spec.refusal);
  return out;
}

void add_unread_signals(const workflows::run_code& code, item& to) {
  boost::json::array steps;
  for (const auto step : code.unread_signals()) steps.push_back(boost::json::object{{"step", step}});
  if (!steps.empty()) to.head["unread"] = std::move(steps);
}

}  // namespace

history_entry history_entry_in(const fields& entry) {
  history_entry out{.step = static_cast<std::uint32_t>(entry.number_or("step")),
                    .at = entry.number("at"),
                    .resumes_losers = entry.flag("resumesLosers"),
                    .since = entry.number_or("since"),
                    .is_unfinished = entry.flag("unfinished")};
  if (entry.has("note")) {
    const auto note = entry.body("note");
    out.note.assign(reinterpret_cast<const char*>(note.data()), note.size());
  }
  if (const auto what = entry.text("e"); what == "begun") {
    out.spec.input = flat_message_in(entry);
  } else if (what == "started") {
    out.what = history_entry::event::started;
    out.spec = recorded_start_in(entry);
  } else if (what == "ended") {
    out.what = history_entry::event::ended;
    out.outcome = recorded_outcome_in(entry);
  } else {
    throw invalid_item{"this version knows no entry " + in_quotes(cut_between_characters(what, 100))};
  }
  workflows::set_user_of_entry(out, entry.text_or("user"));
  return out;
}

void add_run_changes(workflows::run_code& code, item& to) {
  boost::json::array entries, notes;
  for (const auto& entry : code.take_new_entries()) {
    if (!entry.note.empty()) {
      const auto body = to.add_body(std::as_bytes(std::span{entry.note}));
      notes.emplace_back(boost::json::object{{"step", entry.step}, {"body", body}});
    }
    if (!entry.is_delivery() && entry.what != history_entry::event::noted)
      entries.emplace_back(new_entry_fields(entry, to));
  }
  to.head["entries"] = std::move(entries);
  if (!notes.empty()) to.head["notes"] = std::move(notes);
  if (const auto progress = code.take_progress()) {
    to.head["progressTypeId"] = std::to_string(progress->type);
    to.head["progress"] = to.add_body(progress->body);
  }
  boost::json::object attributes;
  for (const auto& [name, text] : code.take_attributes()) {
    auto& field = attributes[name];
    if (text) field = text_value(to, *text);
  }
  if (!attributes.empty()) to.head["attributes"] = std::move(attributes);
}

void add_run_verdict(workflows::run_code& code, item& to) {
  const auto ending = code.ending();
  if (!ending) {
    to.head["verdict"] = code.continuation() ? "continued" : "waiting";
    add_run_value(code.continuation(), to.head, to);
    if (code.continuation()) add_unread_signals(code, to);
  } else if (ending->end == step_end::done) {
    to.head["verdict"] = "done";
    add_run_value(ending->result, to.head, to);
    add_unread_signals(code, to);
  } else {
    to.head["verdict"] = "failed";
    to.head["reason"] = text_value(to, ending->reason);
  }
}

}  // namespace posthorn::workers
