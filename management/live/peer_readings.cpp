#include "management/live/peer_readings.hpp"

#include "base/json_parse.hpp"

#include <cstdlib>
#include <mutex>
#include <utility>

namespace posthorn::http {

struct peer_readings::reading {
  std::int64_t asked_at = 0, used_at = 0;  // only the owner's thread uses these

  std::mutex mutex;  // guards what follows
  bool is_asking = false, has_ended_once = false;
  std::string body;
  std::int64_t body_at = 0;  // the time of the request that returned `body`
};

// The clock may be set back, so ages are absolute values.
void peer_readings::begin(std::int64_t now) {
  now_ = now;
  std::erase_if(readings_,
                [now](const auto& each) { return std::abs(now - each.second->used_at) > age_max; });
}

std::optional<boost::json::value> peer_readings::latest(cluster_view& cluster, const member_summary& from,
                                                        const std::string& user, const std::string& path,
                                                        const std::string& query) {
  if (!from.is_running) return boost::json::value(nullptr);
  auto& its = readings_[{from.number, user, path}];
  if (!its) its = std::make_shared<reading>();
  its->used_at = now_;
  std::unique_lock guard{its->mutex};
  const bool is_known = its->has_ended_once;
  const auto body = std::abs(now_ - its->body_at) <= age_max ? its->body : std::string{};
  const bool is_due = !its->is_asking && std::abs(now_ - its->asked_at) >= interval;
  if (is_due) its->is_asking = true;
  guard.unlock();
  if (is_due) {
    its->asked_at = now_;
    passed_call passed{user, {}};
    passed.asked.method = "GET";
    passed.asked.path = path;
    passed.asked.query = query;
    cluster.pass(from.number, std::move(passed), cluster_view::list_time,
                 [to = its, at = now_](result<response> told) {
                   const std::lock_guard held{to->mutex};
                   to->is_asking = false;
                   to->has_ended_once = true;
                   if (!told || told->status != 200) return;
                   to->body = std::move(told->body);
                   to->body_at = at;
                 });
  }
  if (!is_known) return std::nullopt;
  return parse_json(body).value;
}

}  // namespace posthorn::http
