#include "durable/controls/limits/limit_state.hpp"

#include "base/answer_field.hpp"

#include <algorithm>

namespace posthorn::permits {

void usage::forget_starts(const bounds& within, std::int64_t now) {
  std::erase_if(
      starts, [&](const start_group& one) { return within.rate == 0 || one.last_at + within.period <= now; });
}

void usage::add_start(const bounds& within, std::int64_t now) {
  ++running;
  if (within.rate == 0) return;
  // Groups keep the record small at any rate. They delay a start by at most this fraction of the period.
  constexpr std::int64_t groups_per_period = 32;
  const auto width =
      within.rate <= groups_per_period ? 1 : std::max<std::int64_t>(1, within.period / groups_per_period);
  if (starts.empty() || starts.back().last_at / width < now / width) starts.emplace_back();
  starts.back() = {std::max(starts.back().last_at, now), starts.back().count + 1};
}

bool usage::may_start(const bounds& within, std::int64_t reserved) const {
  auto recent = reserved;
  for (const auto& one : starts) recent += one.count;
  return running + reserved < (within.at_once != 0 ? within.at_once : limit_rule::at_once_max) &&
         (within.rate == 0 || recent < within.rate);
}

std::int64_t integer_at(const boost::json::value& from, std::string_view name) {
  return static_cast<std::int64_t>(number_at(from, name));
}

usage usage_in(const boost::json::value& stored) {
  usage out{integer_at(stored, "waiting"), integer_at(stored, "offered"), integer_at(stored, "running")};
  const auto& starts = items_at(stored, "starts");
  for (std::size_t index = 0; index + 1 < starts.size(); index += 2)
    out.starts.push_back({starts[index].as_int64(), starts[index + 1].as_int64()});
  return out;
}

boost::json::object json_of(const usage& given) {
  boost::json::object out{{"waiting", given.waiting}, {"offered", given.offered}, {"running", given.running}};
  auto& starts = out["starts"].emplace_array();
  for (const auto& one : given.starts) {
    starts.emplace_back(one.last_at);
    starts.emplace_back(one.count);
  }
  return out;
}

limit_state state_in(const boost::json::value& stored) {
  limit_state out{.total = usage_in(stored),
                  .last_number = integer_at(stored, "last_number"),
                  .last_removed = integer_at(stored, "last_removed"),
                  .dropped_up_to = integer_at(stored, "dropped_up_to"),
                  .last_served = integer_at(stored, "last_served"),
                  .due_min = integer_at(stored, "due_min"),
                  .started = integer_at(stored, "started"),
                  .expired = integer_at(stored, "expired")};
  if (const auto* const rule = part(stored, "rule").if_object()) out.rule = rule_in(*rule);
  if (part(stored, "revisit_after").is_string()) out.revisit_after = text_at(stored, "revisit_after");
  return out;
}

boost::json::object json_of(const limit_state& given) {
  auto out = json_of(given.total);
  out["last_number"] = given.last_number;
  out["last_removed"] = given.last_removed;
  out["dropped_up_to"] = given.dropped_up_to;
  out["last_served"] = given.last_served;
  out["due_min"] = given.due_min;
  out["started"] = given.started;
  out["expired"] = given.expired;
  if (given.rule) out["rule"] = json_of(*given.rule);
  if (given.revisit_after) out["revisit_after"] = *given.revisit_after;
  return out;
}

}  // namespace posthorn::permits
