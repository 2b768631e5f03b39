#include "posthorn/schedules.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "durable/turns/json_bodies.hpp"

namespace posthorn {
namespace {

std::string naming_schedule(std::string_view name) { return json_text(boost::json::object{{"name", name}}); }

std::chrono::system_clock::time_point scheduled_time_of(const boost::json::value& time) {
  return std::chrono::system_clock::time_point{std::chrono::milliseconds{time.to_number<std::int64_t>()}};
}

schedule_firing schedule_firing_of(const boost::json::value& one) {
  return {scheduled_time_of(part(one, "time")),
          text_at(one, "to"),
          text_at(one, "outcome"),
          text_at(one, "reason"),
          std::max<std::uint64_t>(1, number_at(one, "count")),
          part(one, "manual") == true};
}

schedule_status schedule_status_of(const boost::json::value& one) {
  schedule_status out{text_at(one, "name"), text_at(one, "cron"), text_at(one, "time_zone"),
                      part(one, "paused") == true};
  for (const auto& time : items_at(one, "next_times")) out.next_times.push_back(scheduled_time_of(time));
  for (const auto& firing : items_at(one, "recent")) out.recent.push_back(schedule_firing_of(firing));
  out.fired = number_at(one, "fired");
  out.problem = text_at(one, "problem");
  return out;
}

result<schedule_status> schedule_status_in(const result<std::string>& reply) {
  if (!reply) return reply.error();
  return schedule_status_of(parse_json(*reply).value);
}

}  // namespace

schedule::schedule(std::string_view cron, std::string_view time_zone) {
  with_text("cron", cron).with_text("time_zone", time_zone);
}

schedule& schedule::overlap(overlap_policy policy) {
  return with_text("overlap", overlap_policy_names.at(static_cast<std::size_t>(policy)));
}

schedule& schedule::missed(missed_policy policy, time_span grace) {
  fields_["grace"] = std::to_string(grace.value().count());
  return with_text("missed", missed_policy_names.at(static_cast<std::size_t>(policy)));
}

schedule& schedule::paused(bool is_paused) {
  fields_["paused"] = is_paused ? "true" : "false";
  return *this;
}

void schedule::set_input(capnp::StructSchema schema, const typed_message& input) {
  fields_["input"] = json_body_of(schema, input.body);
}

schedule& schedule::with_text(const char* field, std::string_view text) {
  fields_[field] = json_text(boost::json::value(text));
  return *this;
}

result<schedule_status> schedules::set(std::string_view name, schedule definition) const {
  std::string arguments;
  for (const auto& [field, value] : definition.with_text("name", name).fields_)
    arguments.append(arguments.empty() ? "{\"" : ",\"").append(field).append("\":").append(value);
  return schedule_status_in(call_("schedules.put", arguments + '}'));
}

result<schedule_status> schedules::get(std::string_view name) const {
  return schedule_status_in(call_("schedules.get", naming_schedule(name)));
}

result<std::vector<schedule_status>> schedules::list() const {
  std::vector<schedule_status> out;
  for (std::string after;;) {
    const auto reply = call_("schedules.list", json_text(boost::json::object{{"after", after}}));
    if (!reply) return reply.error();
    const auto page = parse_json(*reply).value;
    for (const auto& one : items_at(page, "schedules")) out.push_back(schedule_status_of(one));
    after = text_at(page, "next");
    if (after.empty()) return out;
  }
}

result<schedule_status> schedules::pause(std::string_view name) const {
  return schedule_status_in(call_("schedules.pause", naming_schedule(name)));
}

result<schedule_status> schedules::resume(std::string_view name) const {
  return schedule_status_in(call_("schedules.resume", naming_schedule(name)));
}

result<schedule_firing> schedules::run_now(std::string_view name, std::string_view key) const {
  boost::json::object arguments{{"name", name}};
  if (!key.empty()) arguments["key"] = key;
  const auto reply = call_("schedules.run", json_text(arguments));
  if (!reply) return reply.error();
  return schedule_firing_of(parse_json(*reply).value);
}

result<void> schedules::remove(std::string_view name) const {
  const auto reply = call_("schedules.delete", naming_schedule(name));
  return reply ? result<void>{} : reply.error();
}

}  // namespace posthorn
