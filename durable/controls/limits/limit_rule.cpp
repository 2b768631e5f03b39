#include "durable/controls/limits/limit_rule.hpp"

#include "durable/controls/core/control_call.hpp"

namespace posthorn::permits {
namespace {

constexpr std::int64_t one_day = 86'400'000, rate_max = 1'000'000'000, lease_min = 1000;

bounds bounds_in(const control::argument_reader& given) {
  bounds out;
  out.at_once = given.number("at_once", 1, limit_rule::at_once_max).value_or(0);
  out.rate = given.number("rate", 1, rate_max).value_or(0);
  out.period = given.number("period", 1, 366 * one_day).value_or(out.period);
  if (out.rate == 0 && given.find("period") != nullptr) control::throw_invalid("a 'period' needs a 'rate'");
  return out;
}

boost::json::object json_of_bounds(const bounds& given) {
  boost::json::object out;
  if (given.at_once != 0) out["at_once"] = given.at_once;
  if (given.rate != 0) {
    out["rate"] = given.rate;
    out["period"] = given.period;
  }
  return out;
}

}  // namespace

limit_rule rule_in(const boost::json::object& given) {
  const control::argument_reader fields{given,
                                        {"at_once", "rate", "period", "per_key", "lease", "paused", "owner"}};
  limit_rule out;
  out.total = bounds_in(fields);
  if (const auto* const per_key = fields.find("per_key")) {
    if (!per_key->is_object()) control::throw_invalid("the field 'per_key' must be an object");
    out.per_key = bounds_in({per_key->get_object(), {"at_once", "rate", "period"}});
  }
  out.lease = fields.number("lease", lease_min, one_day).value_or(out.lease);
  out.is_paused = fields.flag("paused").value_or(false);
  return out;
}

boost::json::object json_of(const limit_rule& rule) {
  auto out = json_of_bounds(rule.total);
  if (auto per_key = json_of_bounds(rule.per_key); !per_key.empty()) out["per_key"] = std::move(per_key);
  out["lease"] = rule.lease;
  out["paused"] = rule.is_paused;
  return out;
}

}  // namespace posthorn::permits
