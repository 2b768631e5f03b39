#include "posthorn/call_limits.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"

namespace posthorn {
namespace {

template <class Bounds>
boost::json::object json_of_call_bounds(const Bounds& given) {
  boost::json::object out;
  if (given.at_once) out["at_once"] = *given.at_once;
  if (given.rate) out["rate"] = *given.rate;
  if (given.period != Bounds{}.period) out["period"] = given.period.count();
  return out;
}

template <class Bounds>
Bounds call_bounds_in(const boost::json::value& given) {
  Bounds out;
  if (const auto count = number_at(given, "at_once")) out.at_once = static_cast<std::uint32_t>(count);
  if (const auto count = number_at(given, "rate")) out.rate = static_cast<std::uint32_t>(count);
  if (out.rate) out.period = std::chrono::milliseconds{number_at(given, "period")};
  return out;
}

std::string limit_arguments(std::string_view name, boost::json::object others = {}) {
  others["name"] = json_of_text(name);
  return json_text(others);
}

std::string limit_arguments(std::string_view name, const call_limit& limit, bool if_missing) {
  auto out = json_of_call_bounds(limit);
  out["per_key"] = json_of_call_bounds(limit.per_key);
  out["lease"] = limit.lease.count();
  if (limit.is_paused) out["paused"] = *limit.is_paused;
  out["if_missing"] = if_missing;
  return limit_arguments(name, std::move(out));
}

call_limit_status limit_status_in(const boost::json::value& given) {
  call_limit_status out{text_at(given, "name"),      call_bounds_in<call_limit>(given),
                        number_at(given, "running"), number_at(given, "waiting"),
                        number_at(given, "started"), number_at(given, "expired")};
  out.limit.per_key = call_bounds_in<key_limit>(part(given, "per_key"));
  out.limit.lease = std::chrono::milliseconds{number_at(given, "lease")};
  out.limit.is_paused = part(given, "paused") == true;
  for (const auto& one : items_at(given, "keys"))
    out.keys.push_back({text_at(one, "key"), number_at(one, "running"), number_at(one, "waiting")});
  if (part(given, "next").is_string()) out.next_key = text_at(given, "next");
  return out;
}

result<void> outcome_of_limit_change(const result<std::string>& reply) {
  if (!reply) return reply.error();
  return {};
}

}  // namespace

result<void> call_limits::set(std::string_view name, const call_limit& limit) const {
  return outcome_of_limit_change(control_("limits.put", limit_arguments(name, limit, /*if_missing=*/false)));
}

result<void> call_limits::set_if_missing(std::string_view name, const call_limit& limit) const {
  return outcome_of_limit_change(control_("limits.put", limit_arguments(name, limit, /*if_missing=*/true)));
}

result<void> call_limits::pause(std::string_view name) const {
  return outcome_of_limit_change(control_("limits.pause", limit_arguments(name)));
}

result<void> call_limits::resume(std::string_view name) const {
  return outcome_of_limit_change(control_("limits.resume", limit_arguments(name)));
}

result<void> call_limits::remove(std::string_view name) const {
  return outcome_of_limit_change(control_("limits.delete", limit_arguments(name)));
}

result<call_limit_status> call_limits::get(std::string_view name,
                                           const std::optional<std::string>& after_key) const {
  boost::json::object page;
  if (after_key) page["after"] = *after_key;
  const auto reply = control_("limits.get", limit_arguments(name, std::move(page)));
  if (!reply) return reply.error();
  return limit_status_in(json_value(*reply).value());
}

result<std::vector<call_limit_status>> call_limits::list() const {
  std::vector<call_limit_status> out;
  std::string after;
  do {
    const auto reply = control_("limits.list", json_text(boost::json::object{{"after", after}}));
    if (!reply) return reply.error();
    const auto page = json_value(*reply).value();
    for (const auto& one : items_at(page, "limits")) {
      if (const auto why = text_at(one, "error"); !why.empty()) return overloaded(why);
      out.push_back(limit_status_in(one));
    }
    after = text_at(page, "next");
  } while (!after.empty());
  return out;
}

}  // namespace posthorn
