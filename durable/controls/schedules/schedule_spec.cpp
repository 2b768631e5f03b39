#include "durable/controls/schedules/schedule_spec.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>
#include <chrono>
#include <span>

namespace posthorn::scheduling {
namespace {

template <class Policy>
Policy policy_in(const control::argument_reader& given, std::string_view field,
                 std::span<const std::string_view> names, std::string_view otherwise) {
  const auto found = std::ranges::find(names, given.text_or(field, otherwise));
  if (found != names.end()) return static_cast<Policy>(found - names.begin());
  std::string all;
  for (const auto name : names) all.append(all.empty() ? "" : ", ").append(name);
  control::throw_invalid("the field " + in_quotes(field) + " must be one of " + all);
}

void check_target(const schedule_spec& spec, std::string_view name) {
  if (spec.workflow.empty() == spec.to.empty() || spec.to.empty() != spec.type.empty())
    control::throw_invalid("a schedule needs either 'workflow', or 'to' and 'type'");
  const auto target = spec.target_at(name, 0, /*is_manual=*/true);
  const auto is_forbidden = [](unsigned char c) { return c <= ' ' || c == '%' || c == 0x7f; };
  if (std::ranges::count(target, '/') != 1 || target.front() == '/' || target.back() == '/' ||
      target.size() > envelope::name_size_max || std::ranges::any_of(target, is_forbidden) ||
      is_internal_actor(target) || is_name_of_client(target) || is_name_of_router(target)) {
    control::throw_invalid(
        "a schedule cannot send to " + in_quotes(shortened(target)) +
        ": the name of an actor or run is KIND/ID, with at most 255 bytes and without '%' or spaces");
  }
  if (spec.type.starts_with("posthorn.") || spec.type.size() > envelope::name_size_max)
    control::throw_invalid("the message type " + in_quotes(shortened(spec.type)) +
                           " is reserved or too long");
  if (spec.overlap == overlap_policy::cancel && spec.workflow.empty())
    control::throw_invalid("the overlap policy 'cancel' needs a workflow");
}

}  // namespace

schedule_spec schedule_spec::of(const boost::json::object& given) {
  constexpr std::chrono::milliseconds grace_min = std::chrono::seconds{1},
                                      usual_grace = std::chrono::minutes{1},
                                      grace_max = std::chrono::days{366};
  const control::argument_reader read{given,
                                      {"cron", "time_zone", "workflow", "to", "type", "input", "time_field",
                                       "overlap", "missed", "grace", "paused"}};
  schedule_spec out{read.text("cron"), read.text_or("time_zone", "UTC"), read.text_or("workflow"),
                    read.text_or("to"), read.text_or("type")};
  out.input = given.contains("input") ? given.at("input") : boost::json::object{};
  out.time_field = read.text_or("time_field");
  out.overlap = policy_in<overlap_policy>(read, "overlap", overlap_policy_names, "queue");
  out.missed = policy_in<missed_policy>(read, "missed", missed_policy_names, "latest");
  out.grace = read.number("grace", grace_min.count(), grace_max.count()).value_or(usual_grace.count());
  out.is_paused = read.flag("paused").value_or(false);
  return out;
}

boost::json::object schedule_spec::as_json() const {
  boost::json::object out{{"cron", cron}, {"time_zone", time_zone}};
  if (workflow.empty()) {
    out["to"] = to;
    out["type"] = type;
  } else {
    out["workflow"] = workflow;
  }
  out["input"] = input;
  if (!time_field.empty()) out["time_field"] = time_field;
  out["overlap"] = overlap_policy_names.at(static_cast<std::size_t>(overlap));
  out["missed"] = missed_policy_names.at(static_cast<std::size_t>(missed));
  out["grace"] = grace;
  out["paused"] = is_paused;
  return out;
}

zoned_cron schedule_spec::times() const {
  const auto parsed = zoned_cron::parse(cron, time_zone);
  if (!parsed) throw control::call_failure{parsed.error()};
  return *parsed;
}

std::string schedule_spec::target_at(std::string_view name, std::int64_t time, bool is_manual) const {
  return workflow.empty() ? to : workflow + '/' + std::string{name} + '-' + compact_utc_text(time, is_manual);
}

boost::json::value schedule_spec::input_at(std::int64_t time) const {
  auto out = input;
  if (!time_field.empty()) out.as_object()[time_field] = times().local_text(time);
  return out;
}

boost::json::object checked_schedule(std::string_view name, const boost::json::object& given,
                                     const boost::json::object* present) {
  constexpr std::size_t cron_size_max = 1000;
  auto spec = schedule_spec::of(given);
  const auto keeps = [&given, present](std::string_view field) {
    const auto* const value = given.if_contains(field);
    return present != nullptr && (value == nullptr || value->is_null());
  };
  // Programs set their schedules at each start, and this policy was the default up to version 0.5.0.
  const auto former_default = spec.workflow.empty() ? overlap_policy::allow : overlap_policy::skip;
  if (keeps("overlap")) {
    const auto stored = schedule_spec::of(*present);
    if (stored.overlap == former_default && stored.workflow.empty() == spec.workflow.empty())
      spec.overlap = former_default;
  }
  check_target(spec, name);
  if (spec.cron.size() > cron_size_max)
    control::throw_invalid("the field 'cron' may have " + std::to_string(cron_size_max) + " bytes");
  if (!spec.times().next(0))
    control::throw_invalid(in_quotes(spec.cron) + " specifies a date that never occurs");
  if (!spec.time_field.empty() && !spec.input.is_object())
    control::throw_invalid("with 'time_field', the input must be an object");
  if (keeps("paused")) spec.is_paused = present->at("paused") == true;
  return spec.as_json();
}

}  // namespace posthorn::scheduling
