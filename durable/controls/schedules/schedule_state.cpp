#include "durable/controls/schedules/schedule_state.hpp"

#include "base/answer_field.hpp"
#include "durable/timers/date_review.hpp"

#include <algorithm>

namespace posthorn::scheduling {
namespace {

constexpr std::pair<std::string_view, std::int64_t schedule_state::*> stored_numbers[] = {
    {"created", &schedule_state::created},
    {"through", &schedule_state::through},
    {"rewound_from", &schedule_state::rewound_from},
    {"backlog_until", &schedule_state::backlog_until},
    {"last_manual", &schedule_state::last_manual},
    {"fired", &schedule_state::fired},
    {"skipped", &schedule_state::skipped},
    {"missed", &schedule_state::missed},
    {"failing_since", &schedule_state::failing_since},
    {"overdue_at", &schedule_state::overdue_at}};

void add_recent(boost::json::array& recent, boost::json::object entry) {
  recent.insert(recent.begin(), std::move(entry));
  if (recent.size() > schedule_state::recent_max) recent.pop_back();
}

// `time` directly follows `state.through`.
void mark_used(schedule_state& state, std::int64_t time) {
  constexpr std::size_t ranges_max = 16;
  auto& used = state.used;
  const auto last = std::ranges::find_if(used, [&](const auto& one) { return one.second == state.through; });
  used[last == used.end() ? time : last->first] = time;
  if (used.size() <= ranges_max) return;
  const auto second = std::next(used.begin());
  used.begin()->second = std::max(used.begin()->second, second->second);
  used.erase(second);
}

void miss_due_times(schedule_state& state, std::int64_t now) {
  constexpr int count_max = 100'000;
  const auto times = zoned_cron::parse(state.spec.cron, state.spec.time_zone);
  if (!times || state.spec.is_paused) return;
  for (int count = 0; count < count_max; ++count) {
    const auto time = state.next_time(*times, state.through, now);
    if (!time || *time > now) return;
    state.pass(time_verdict::miss, *time, now);
    state.recent.front().as_object()["reason"] = "the schedule was paused or changed while the time waited";
  }
}

}  // namespace

schedule_state schedule_state::of(const boost::json::value& stored) {
  schedule_state out;
  if (const auto* const definition = part(stored, "definition").if_object())
    out.spec = schedule_spec::of(*definition);
  for (const auto& [name, field] : stored_numbers)
    out.*field = static_cast<std::int64_t>(number_at(stored, name));
  for (const auto& one : items_at(stored, "open")) {
    out.open.push_back({text_at(one, "id"), text_at(one, "to"),
                        static_cast<std::int64_t>(number_at(one, "joined_at")), part(one, "run") == true,
                        part(one, "cancelled") == true});
  }
  for (const auto& one : items_at(stored, "used"))
    out.used.emplace(static_cast<std::int64_t>(number_at(one, "first")),
                     static_cast<std::int64_t>(number_at(one, "last")));
  // Versions before 0.5.0 store no ranges.
  if (!part(stored, "used").is_array() && out.fired != 0) out.used[0] = out.through;
  out.recent = items_at(stored, "recent");
  out.obstacle = text_at(stored, "obstacle");
  out.refusal = text_at(stored, "refusal");
  out.holdup = text_at(stored, "holdup");
  return out;
}

boost::json::object schedule_state::as_json() const {
  boost::json::object out{{"definition", spec.as_json()}, {"obstacle", obstacle}, {"refusal", refusal}};
  for (const auto& [name, field] : stored_numbers) out[name] = this->*field;
  out["holdup"] = holdup;
  out["recent"] = recent;
  auto& ranges = out["used"].emplace_array();
  for (const auto& [first, last] : used)
    ranges.push_back(boost::json::object{{"first", first}, {"last", last}});
  auto& all = out["open"].emplace_array();
  for (const auto& one : open) {
    all.push_back(boost::json::object{{"id", one.id},
                                      {"to", one.to},
                                      {"joined_at", one.joined_at},
                                      {"run", one.is_run},
                                      {"cancelled", one.is_cancelled}});
  }
  return out;
}

void schedule_state::redefine(schedule_spec next, std::int64_t now) {
  // The clocks of two leaders differ by less than this. A larger lead comes from a clock that was wrong.
  constexpr std::int64_t skew_max = 3'600'000;
  if (next.cron != spec.cron || next.time_zone != spec.time_zone || next.is_paused != spec.is_paused) {
    miss_due_times(*this, now);
    if (through < now || through > now + skew_max) through = now;
    std::erase_if(used, [now](const auto& one) { return one.second > now + skew_max; });
    backlog_until = overdue_at = 0;
  }
  spec = std::move(next);
  obstacle.clear();
  refusal.clear();
  failing_since = 0;
}

void schedule_state::rewind(std::int64_t now) {
  failing_since = std::min(failing_since, now);
  for (auto& one : open) one.joined_at = std::min(one.joined_at, now);
  if (through - now < date_correction_min) return;
  rewound_from = std::max(rewound_from, through);
  through = now;
  backlog_until = overdue_at = 0;
}

std::optional<std::int64_t> schedule_state::next_time(const zoned_cron& times, std::int64_t after,
                                                      std::int64_t now) const {
  auto time = times.next(after);
  // The step back was the error, and the clock has returned. The times in between were not missed.
  if (time && *time <= rewound_from && rewound_from <= now && now - *time > spec.grace)
    time = times.next(rewound_from);
  for (const auto& [first, last] : used) {
    if (time && first <= *time && *time <= last) time = times.next(last);
  }
  return time;
}

time_verdict schedule_state::judge(const zoned_cron& times, std::int64_t time, std::int64_t now) const {
  if (now - time > spec.grace) {
    if (spec.missed == missed_policy::skip) return time_verdict::miss;
    if (spec.missed == missed_policy::latest && times.next(time).value_or(INT64_MAX) <= now)
      return time_verdict::miss;
  }
  if (open.empty() || spec.overlap == overlap_policy::allow) return time_verdict::fire;
  return spec.overlap == overlap_policy::skip && time > backlog_until ? time_verdict::skip
                                                                      : time_verdict::wait;
}

void schedule_state::pass(time_verdict why, std::int64_t time, std::int64_t now) {
  expects(time > through && (why == time_verdict::miss || !open.empty()),
          "a time is passed once, and for a reason");
  const bool is_missed = why == time_verdict::miss;
  const char* const outcome = is_missed ? "missed" : "skipped";
  if (!is_missed) mark_used(*this, time);
  through = time;
  ++(is_missed ? missed : skipped);
  // Consecutive times share one entry, so that they do not displace all others.
  if (recent.empty() || part(recent.front(), "outcome") != outcome)
    add_recent(recent, {{"manual", false}, {"outcome", outcome}});
  const auto count = number_at(recent.front(), "count") + 1;
  auto& entry = recent.front().as_object();
  entry["time"] = time;
  entry["at"] = now;
  entry["count"] = count;
  entry.erase("reason");
  if (!is_missed) entry["reason"] = open.back().to + " had not finished";
}

void schedule_state::begin(open_firing firing, std::int64_t time, std::int64_t now, bool is_manual) {
  auto& last = is_manual ? last_manual : through;
  expects(time > last, "a time fires once");
  if (!is_manual) mark_used(*this, time);
  if (!is_manual) overdue_at = 0;
  last = time;
  if (!is_manual && time > backlog_until) backlog_until = now;
  ++fired;
  add_recent(recent, {{"time", time},
                      {"at", now},
                      {"manual", is_manual},
                      {"to", firing.to},
                      {"outcome", "running"},
                      {"id", firing.id}});
  if (open.size() == open_max) open.erase(open.begin());
  open.push_back(std::move(firing));
}

void schedule_state::end(const std::string& id, const std::optional<std::string>& failure) {
  std::erase_if(open, [&id](const open_firing& one) { return one.id == id; });
  for (auto& entry : recent) {
    if (text_at(entry, "id") != id) continue;
    entry.as_object()["outcome"] = failure ? "failed" : "completed";
    if (failure) entry.as_object()["reason"] = *failure;
  }
}

void schedule_state::begin_wait(const zoned_cron& times, std::int64_t time, std::int64_t now) {
  if (overdue_at != 0) return;
  if (const auto next = times.next(time)) overdue_at = now + (*next - time);
}

void schedule_state::review_wait(std::int64_t now) {
  if (open.empty() || spec.overlap == overlap_policy::allow || spec.overlap == overlap_policy::skip)
    overdue_at = 0;
  holdup.clear();
  if (overdue_at != 0 && overdue_at <= now)
    holdup = "a time has waited for a whole period, because " + open.front().to + " has not finished";
}

}  // namespace posthorn::scheduling
