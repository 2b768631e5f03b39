#include "durable/controls/schedules/zoned_cron.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/readable_text.hpp"

#include <cctz/time_zone.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <mutex>

namespace posthorn::scheduling {
namespace {

using civil_lookup = cctz::time_zone::civil_lookup;

// cctz would also open any path, accept "localtime", which differs between nodes, and remember each wrong name.
bool is_in_zone_database(const std::string& name) {
  constexpr std::size_t size_max = 64;
  const auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '/' || c == '_' || c == '-' || c == '+';
  };
  if (name.empty() || name.size() > size_max || name[0] < 'A' || name[0] > 'Z' ||
      name.find("//") != std::string::npos || !std::ranges::all_of(name, is_allowed))
    return false;
  const char* const folder = std::getenv("TZDIR");
  std::error_code ignored;
  return std::filesystem::is_regular_file(
      std::filesystem::path{folder != nullptr && *folder != 0 ? folder : "/usr/share/zoneinfo"} / name,
      ignored);
}

const cctz::time_zone* find_zone(const std::string& name) {
  static std::mutex mutex;
  static std::map<std::string, cctz::time_zone> loaded{{"UTC", cctz::utc_time_zone()}};
  const std::lock_guard guard{mutex};
  if (const auto found = loaded.find(name); found != loaded.end()) return &found->second;
  cctz::time_zone zone;
  if (!is_in_zone_database(name) || !cctz::load_time_zone(name, &zone)) return nullptr;
  return &loaded.emplace(name, zone).first->second;
}

std::chrono::sys_seconds instant_at(std::int64_t second) {
  return std::chrono::sys_seconds{std::chrono::seconds{second}};
}

}  // namespace

result<zoned_cron> zoned_cron::parse(std::string_view expression, const std::string& zone) {
  const auto times = cron_schedule::parse_extended(expression);
  if (!times) return times.error();
  if (const auto* const found = find_zone(zone)) return zoned_cron{*times, *found};
  return refused("this node has no time zone " + in_quotes(shortened(zone)) +
                 ": use a name such as 'Europe/Berlin', and install the package tzdata on all nodes");
}

// Searches forward on the local clock. The second before `second` may lie before a gap.
std::optional<std::int64_t> zoned_cron::first_from(std::int64_t second) const {
  constexpr cctz::civil_second epoch{1970};
  constexpr std::int64_t searched_max = std::chrono::seconds{std::chrono::years{50}}.count();
  const auto from = instant_at(second);
  const bool is_hourly = times_.matches_every_hour();
  const auto begin =
      std::min(cctz::convert(from, *zone_) - 1, cctz::convert(instant_at(second - 1), *zone_)) - epoch;
  for (auto local = times_.next(begin * 1000); local && *local / 1000 - begin < searched_max;
       local = times_.next(*local)) {
    const auto found = zone_->lookup(epoch + *local / 1000);
    const bool is_skipped = found.kind == civil_lookup::SKIPPED;
    if (is_skipped && is_hourly) continue;
    const auto time = is_skipped ? found.trans : is_hourly && found.pre < from ? found.post : found.pre;
    if (time >= from) return time.time_since_epoch().count() * 1000;
  }
  return std::nullopt;
}

std::optional<std::int64_t> zoned_cron::next(std::int64_t after) const {
  const auto second = after / 1000 + 1;
  const auto found = first_from(second);
  // In the first pass of a repeated hour, earlier local times are still to come.
  const auto now = zone_->lookup(cctz::convert(instant_at(second), *zone_));
  const auto change = now.trans.time_since_epoch().count();
  const bool passes_change =
      now.kind == civil_lookup::REPEATED && second < change && (!found || *found >= change * 1000);
  return passes_change ? first_from(change) : found;
}

std::string zoned_cron::local_text(std::int64_t time) const {
  return cctz::format("%Y-%m-%dT%H:%M:%S%Ez", instant_at(time / 1000), *zone_);
}

std::string compact_utc_text(std::int64_t time, bool with_milliseconds) {
  return cctz::format(with_milliseconds ? "%Y%m%dT%H%M%E3SZ" : "%Y%m%dT%H%M%SZ",
                      std::chrono::sys_time<std::chrono::milliseconds>{std::chrono::milliseconds{time}},
                      cctz::utc_time_zone());
}

}  // namespace posthorn::scheduling
