#include "durable/workers/node_side/run_items.hpp"

#include "access/service_manifest.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/protocol/run_fields.hpp"
#include "durable/workflows/execution.hpp"
#include "durable/workflows/run_senders.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>

namespace posthorn::workers {

using workflows::history_entry, workflows::step_end, workflows::step_kind;

namespace {

constexpr std::size_t step_reason_size_max = std::size_t{64} << 10;

const workflows::value_ptr& value_for_worker(const history_entry& entry) {
  const bool is_recorded = entry.what == history_entry::event::begun ||
                           (entry.what == history_entry::event::started && records_value(entry.spec.kind));
  return is_recorded ? entry.spec.input : entry.outcome.result;
}

workflows::value_ptr value_in(const fields& from, std::string_view field, std::string_view type) {
  return std::make_shared<const workflows::value>(workflows::json_value_of(type, from.json_body(field)));
}

std::string short_text(const fields& from, std::string_view field) {
  const auto text = from.text_or(field);
  if (text.size() > envelope::name_size_max)
    throw invalid_item{"the field '" + std::string{field} + "' exceeds 255 bytes"};
  return std::string{text};
}

std::int64_t time_in(const fields& from, std::string_view field, std::int64_t otherwise = 0) {
  const auto time = from.number_or(field, otherwise);
  if (std::chrono::milliseconds{time} > std::chrono::years{100})
    throw invalid_item{"the field '" + std::string{field} + "' exceeds 100 years"};
  return time;
}

std::uint32_t step_in(const fields& from, std::string_view field) {
  const auto step = from.number_or(field);
  if (step > workflows::execution::steps_max)
    throw invalid_item{"a run may have " + std::to_string(workflows::execution::steps_max) +
                       " steps: continue as new to bound its history"};
  return static_cast<std::uint32_t>(step);
}

workflows::function_policy policy_in(const fields& from) {
  const workflows::function_policy usual;
  const auto attempts = from.number_or("attempts", usual.attempts);
  if (attempts == 0) throw invalid_item{"a function needs at least one attempt"};
  const auto retry_min = time_in(from, "retryMin", usual.retry_min);
  return {static_cast<std::uint32_t>(std::min<std::int64_t>(attempts, UINT32_MAX)), retry_min,
          time_in(from, "retryMax", std::max(retry_min, usual.retry_max)), time_in(from, "timeout")};
}

call_options options_in(const fields& policy, bool is_function) {
  call_options out{.heartbeat_timeout = time_in(policy, "heartbeatTimeout"),
                   .limit = short_text(policy, "limit"),
                   .limit_key = short_text(policy, "limitKey")};
  if (is_function) return out;
  const auto given = policy_in(policy);
  if (policy.has("attempts")) out.attempts = given.attempts;
  if (policy.has("retryMin")) out.retry_min = std::max<std::int64_t>(given.retry_min, 1);
  if (policy.has("retryMax")) out.retry_max = std::max<std::int64_t>(given.retry_max, 1);
  out.timeout = given.timeout;
  return out;
}

void add_options(const fields& entry, workflows::step_spec& to) {
  if (entry.has("policy")) {
    if (!to.is_function() && to.kind != step_kind::call)
      throw invalid_item{"only a function or a call of an activity has a policy"};
    to.options = options_in(entry.object("policy"), to.is_function());
    if (const auto why = to.options.problem(); !why.empty()) throw invalid_item{why};
  }
  if (to.kind == step_kind::sleep && entry.has("until"))
    to.until = std::clamp<std::int64_t>(entry.number("until"), 1, workflows::until_max);
  to.delay = entry.number_or("delay");
  if (to.delay != 0 && (to.kind != step_kind::send || to.delay > requests::delay_max.count()))
    throw invalid_item{"only a send has the field 'delay', which must not exceed ten years"};
  to.is_detached = entry.flag("detached");
  if (to.is_detached && to.kind != step_kind::child) throw invalid_item{"only a child can be detached"};
  if (!entry.has("reuse")) return;
  to.reuse = parse_id_reuse(entry.text("reuse"));
  if (!to.reuse || to.kind != step_kind::child)
    throw invalid_item{"only a child has the field 'reuse', which is join, refuse or new"};
}

workflows::attribute_changes attributes_in(const fields& given) {
  workflows::attribute_changes out;
  for (const auto& field : given.raw()) {
    auto& text = out[field.key()];
    // Many fields may name one large body. The turn rejects a text of this length.
    if (given.has(field.key())) text = given.text(field.key()).substr(0, workflows::attribute_size_max + 1);
  }
  return out;
}

void add_json_parts(const fields& entry, std::uint32_t step, workflows::step_spec& to) {
  const auto kind = to.kind;
  if (kind == step_kind::on_failure) to.undoes = step_in(entry, "undoes");
  if (kind == step_kind::function || (kind == step_kind::on_failure && !entry.has("type"))) {
    to.function_step = step;
    to.policy = policy_in(entry.object("policy"));
  } else if (reads_inbox(kind)) {
    to.result_type = lasting_hash(to.name);
  } else if (records_value(kind) || kind == step_kind::answer) {
    to.input = result_value_in(entry, "body");
  } else if (has_effect(kind) || kind == step_kind::on_failure) {
    const auto type = short_text(entry, "type");
    if (type.empty() || type.starts_with("posthorn."))
      throw invalid_item{"a step cannot send a message of the type '" + type + "'"};
    to.input = value_in(entry, "body", type);
    to.routing_key = short_text(entry, "routingKey");
  }
}

// A node's own program may replay these steps later, and reads their values without checks.
void add_capnp_parts(const fields& entry, std::uint32_t step, workflows::step_spec& to) {
  const auto kind = to.kind;
  if (kind == step_kind::on_failure) to.undoes = step_in(entry, "undoes");
  if (kind == step_kind::function || (kind == step_kind::on_failure && entry.has("policy"))) {
    to.function_step = step;
    to.policy = policy_in(entry.object("policy"));
  } else if (records_value(kind)) {
    to.input = recorded_value_in(entry);
  } else if (has_effect(kind) || kind == step_kind::on_failure ||
             (kind == step_kind::answer && entry.has("body"))) {
    to.input = flat_message_in(entry);
  }
  if (kind == step_kind::publish) to.routing_key = short_text(entry, "routingKey");
  if (reads_inbox(kind) || (has_effect(kind) && has_outcome(kind)))
    to.result_type = type_id_in(entry, "resultTypeId");
  if (reads_inbox(kind) && to.result_type == 0)
    throw invalid_item{"a signal or an update needs the field 'resultTypeId'"};
}

// C++ code gives no stack trace, and its callers get the same text as from a run in the node.
std::string failure_in(const fields& from, bool is_capnp) {
  return is_capnp ? std::string{cut_between_characters(from.text_or("reason"), step_reason_size_max)}
                  : reason_in(from);
}

workflows::step_spec spec_in(const fields& entry, std::uint32_t step, bool is_capnp) {
  const auto kind = step_kind_in(entry);
  if (kind == step_kind::compensate)
    throw invalid_item{"only the node starts a step of the kind 'compensate'"};
  workflows::step_spec out{kind, short_text(entry, "name")};
  if (has_outcome(kind) && kind != step_kind::on_cancel)
    out.limit = std::chrono::milliseconds{time_in(entry, "within")};
  if (is_resumable(kind) && out.has_deadline() && !entry.has("until"))
    out.due = std::min(entry.number_or("due"), workflows::until_max);
  const auto digest = entry.number_or("digest"), release = entry.number_or("release"),
             revision = entry.number_or("revision");
  if (digest > UINT32_MAX || release > UINT32_MAX || revision > UINT16_MAX)
    throw invalid_item{"a digest and a release have at most 32 bits, and a revision 16"};
  out.digest = static_cast<std::uint32_t>(digest);
  out.release = static_cast<std::uint32_t>(release);
  out.revision = static_cast<std::uint16_t>(revision);
  out.rules = static_cast<std::uint8_t>(std::min<std::int64_t>(entry.number_or("rules"), UINT8_MAX));
  out.unwinds = has_outcome(kind) && entry.flag("unwinds");
  out.reconciles = entry.flag("reconciles");
  if (kind == step_kind::answer) {
    out.answers = step_in(entry, "answers");
    if (entry.has("reason")) out.refusal = failure_in(entry, is_capnp);
  }
  if (kind == step_kind::write) {
    const auto body = entry.body("body");
    out.input = std::make_shared<const workflows::value>(workflows::value{0, {body.begin(), body.end()}});
  }
  is_capnp ? add_capnp_parts(entry, step, out) : add_json_parts(entry, step, out);
  add_options(entry, out);
  return out;
}

// C++ code compares type ids, and computes deadlines from the times of starts.
void add_capnp_fields(const history_entry& entry, boost::json::object& to) {
  const auto& typed = entry.what == history_entry::event::ended ? entry.outcome.result : entry.spec.input;
  if (typed) to["typeId"] = std::to_string(typed->type);
  if (entry.spec.result_type != 0) to["resultTypeId"] = std::to_string(entry.spec.result_type);
  if (entry.resumes_losers) to["resumesLosers"] = true;
  to["at"] = entry.at;
}

void add_entry(const fields& from, bool is_capnp, std::vector<history_entry>& to) {
  const auto step = step_in(from, "step");
  if (from.text("e") == "ended" && from.text("end") == "withdrawn")
    return to.push_back({history_entry::event::ended,
                         step,
                         0,
                         {},
                         {step_end::withdrawn, nullptr, "another step ended first"}});
  if (from.text("e") != "started") throw invalid_item{"an entry must be a start or a withdrawal"};
  auto spec = spec_in(from, step, is_capnp);
  if (spec.undoes != 0) {
    if (to.empty() || to.back().what != history_entry::event::started || to.back().step != spec.undoes ||
        (to.back().spec.kind != step_kind::ask && !to.back().spec.is_cancellable()))
      throw invalid_item{"an undo must follow the start of its call, child or function"};
    to.back().spec.has_undo = true;
  }
  const auto at = is_capnp && is_resumable(spec.kind) ? std::min(from.number("at"), workflows::until_max) : 0;
  to.push_back({history_entry::event::started, step, at, std::move(spec)});
}

// Many entries may name the same body, and each gets a copy.
std::vector<history_entry> new_entries_in(const fields& result, bool is_capnp) {
  std::vector<history_entry> out;
  std::size_t size = 0;
  for (const auto& entry : result.objects("entries")) {
    add_entry(entry, is_capnp, out);
    const auto& spec = out.back().spec;
    size += spec.refusal.size() + (spec.input ? spec.input->body.size() : 0);
    if (size > frame_size_max)
      throw invalid_item{"its entries exceed " + std::to_string(frame_size_max) + " bytes"};
  }
  return out;
}

std::vector<history_entry> notes_in(const fields& result) {
  std::vector<history_entry> out;
  std::size_t size = 0;
  for (const auto& given : result.objects("notes")) {
    const auto body = given.json_body("body");
    if ((size += body.size()) > frame_size_max)
      throw invalid_item{"its notes exceed " + std::to_string(frame_size_max) + " bytes"};
    out.push_back({.what = history_entry::event::noted,
                   .step = step_in(given, "step"),
                   .note = {reinterpret_cast<const char*>(body.data()), body.size()}});
  }
  return out;
}

}  // namespace

// The first page is small, because it waits in the task.
void history_pages::add_page(item& to) {
  if (!entries) throw invalid_item{"this task has no history"};
  constexpr std::size_t entry_size = 256;
  const auto size_max = std::size_t{next == 0 ? 16U : 1024U} << 10;
  boost::json::array page(to.head.storage());
  for (std::size_t size = 0; next < end && size < size_max; ++next) {
    const auto& entry = (*entries)[next];
    if (entry.is_hidden()) continue;
    page.emplace_back(entry_fields(entry, to, is_capnp));
    const auto& carried = value_for_worker(entry);
    size +=
        entry_size + entry.outcome.reason.size() + entry.note.size() + (carried ? carried->body.size() : 0);
  }
  to.head["history"] = std::move(page);
  if (next < end) to.head["more"] = true;
}

boost::json::object entry_fields(const history_entry& entry, item& to, bool is_capnp) {
  const auto text = [&](std::string_view bytes) {
    return is_capnp ? text_value(to, bytes) : boost::json::value(bytes);
  };
  boost::json::object out(6, to.head.storage());
  if (is_capnp) add_capnp_fields(entry, out);
  const auto& carried = value_for_worker(entry);
  if (carried) out["body"] = to.add_body(carried->body);
  if (entry.step != 0) out["step"] = entry.step;
  if (entry.is_unfinished) out["unfinished"] = true;
  if (entry.what == history_entry::event::started) {
    out["e"] = "started";
    out["kind"] = to_string(entry.spec.kind);
    if (entry.spec.kind != step_kind::sleep && entry.spec.kind != step_kind::on_cancel)
      out["name"] = text(entry.spec.name);
    if (!is_capnp && entry.spec.input && !carried && entry.spec.kind != step_kind::answer)
      out["type"] = entry.spec.input->json_type;
    if (entry.spec.limit.count() != 0 || entry.spec.kind == step_kind::sleep)
      out["within"] = entry.spec.limit.count();
    if (entry.spec.until != 0) out["until"] = entry.spec.until;
    if (entry.spec.undoes != 0) out["undoes"] = entry.spec.undoes;
    if (entry.spec.due != 0) out["due"] = entry.spec.due;
    if (entry.spec.digest != 0) out["digest"] = entry.spec.digest;
    if (entry.spec.release != 0) out["release"] = entry.spec.release;
    if (entry.spec.revision != 0) out["revision"] = entry.spec.revision;
    if (entry.spec.rules != 0) out["rules"] = std::uint32_t{entry.spec.rules};
    if (entry.spec.unwinds) out["unwinds"] = true;
    return out;
  }
  if (entry.since != 0) out["since"] = entry.since;
  if (const auto user = workflows::user_of_entry(entry); !user.empty()) out["user"] = user;
  if (!entry.note.empty()) out["note"] = to.add_body(std::as_bytes(std::span{entry.note}));
  out["e"] = entry.what == history_entry::event::begun ? "begun" : "ended";
  out["at"] = entry.at;
  if (entry.what == history_entry::event::ended) out["end"] = to_string(entry.outcome.end);
  if (!entry.outcome.reason.empty())
    out["reason"] = text(cut_between_characters(entry.outcome.reason, step_reason_size_max));
  if (entry.outcome.is_refusal) out["rejected"] = true;
  return out;
}

std::uint64_t fingerprint_of(std::uint64_t seed, const history_entry& entry) {
  if (entry.is_hidden()) return seed;
  const auto& carried = value_for_worker(entry);
  const bool is_start = entry.what == history_entry::event::started;
  const std::array<std::uint64_t, 7> parts{
      seed,
      entry.step,
      static_cast<std::uint64_t>(is_start ? 0 : entry.at),
      static_cast<std::uint64_t>(entry.outcome.end),
      lasting_hash(is_start ? entry.spec.name : entry.outcome.reason),
      lasting_hash(workflows::user_of_entry(entry)),
      carried ? lasting_hash({reinterpret_cast<const char*>(carried->body.data()), carried->body.size()})
              : 0};
  return lasting_hash({reinterpret_cast<const char*>(parts.data()), sizeof parts});
}

workflows::value_ptr result_value_in(const fields& from, std::string_view field) {
  return from.has(field) ? value_in(from, field, requests::result_type) : nullptr;
}

run_result run_result_in(const fields& result, bool is_capnp) {
  const auto optional_value = [&](std::string_view field, std::string_view type_field) {
    return is_capnp && result.has(field) ? flat_message_in(result, field, type_field)
                                         : result_value_in(result, field);
  };
  run_result out{new_entries_in(result, is_capnp)};
  out.progress = optional_value("progress", "progressTypeId");
  if (result.has("notes")) out.notes = notes_in(result);
  out.since = result.number_or("since");
  if (result.has("attributes")) out.attributes = attributes_in(result.object("attributes"));
  const auto verdict = result.text("verdict");
  if (verdict == "done") {
    out.ending = {step_end::done, optional_value("body", "typeId")};
  } else if (verdict == "failed") {
    out.ending = {step_end::failed, nullptr, failure_in(result, is_capnp)};
  } else if (verdict == "continued") {
    out.continuation =
        is_capnp ? flat_message_in(result) : value_in(result, "body", kind_manifest::start_type);
  } else if (verdict == "stopped") {
    out.stop_reason = reason_in(result);
    out.has_hung = result.flag("hung");
    if (result.has("matched")) out.matched = static_cast<std::size_t>(result.number("matched"));
  } else if (verdict != "waiting") {
    throw invalid_item{"its verdict is unknown"};
  }
  if (result.has("unread")) {
    for (const auto& one : result.objects("unread")) out.unread_signals.insert(step_in(one, "step"));
  }
  out.has_ended = out.ending || (out.continuation && !is_capnp) || result.flag("ended");
  return out;
}

}  // namespace posthorn::workers
