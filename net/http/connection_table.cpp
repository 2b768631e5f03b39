#include "net/http/connection_table.hpp"

#include "net/http/session.hpp"

#include <sys/resource.h>

#include <algorithm>

namespace posthorn::http {
namespace {

// The store and the other clients keep a quarter of the process's files, and at least 768.
std::size_t calls_within_file_limit(std::size_t wanted) {
  constexpr rlim_t others_min = 768, calls_min = 64;
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return wanted;
  const auto others = std::max(files.rlim_cur / 4, others_min);
  return std::min<rlim_t>(wanted, std::max(files.rlim_cur, others + calls_min) - others);
}

}  // namespace

connection_table::connection_table(const server_limits& limits, const refusal_log& log, call_stats& stats)
    : limits_{limits},
      log_{log},
      stats_{stats},
      calls_max_{calls_within_file_limit(limits.call_connections_max)} {
  stats_.connections_max = calls_max_;
}

connection_pool connection_table::enter(session& who, connection_pool wanted) {
  std::shared_ptr<session> evicted;  // Its destructor takes the mutex, so it outlives the lock.
  std::string warning;
  {
    const std::lock_guard lock{mutex_};
    if (const auto own = slots_.find(&who);
        own != slots_.end() && own->second.pool == connection_pool::evicted)
      return connection_pool::evicted;
    put(who, connection_pool::evicted);  // It must not count against itself.
    if (is_full(wanted)) warning = warning_about(wanted);
    while (is_full(wanted)) {
      if (auto* const victim = victim_in(wanted)) {
        put(*victim, connection_pool::evicted);
        evicted = victim->weak_from_this().lock();
        break;
      }
      if (wanted != connection_pool::calls && wanted != connection_pool::regular) break;
      wanted = wanted == connection_pool::calls ? connection_pool::undecided : connection_pool::reserve;
    }
    put(who, wanted);
  }
  if (evicted) evicted->evict();
  if (!warning.empty()) log_(warning);
  return wanted;
}

void connection_table::remove(session& who) {
  const std::lock_guard lock{mutex_};
  if (const auto own = slots_.extract(&who)) of(own.mapped().pool).erase(own.mapped().at);
  stats_.connections = of(connection_pool::calls).size();
}

std::vector<std::shared_ptr<session>> connection_table::all() {
  std::vector<std::shared_ptr<session>> out;
  const std::lock_guard lock{mutex_};
  for (const auto& [one, place] : slots_) {
    if (auto held = one->weak_from_this().lock()) out.push_back(std::move(held));
  }
  return out;
}

bool connection_table::is_full(connection_pool pool) {
  const auto count = of(pool).size();
  if (pool == connection_pool::calls) return count >= calls_max_;
  if (pool == connection_pool::regular) return count >= limits_.connections_max;
  if (pool == connection_pool::reserve) return count >= limits_.reserve_connections_max;
  // Callers may open all their connections before they send the first request.
  return count + of(connection_pool::calls).size() >= calls_max_ + limits_.connections_max;
}

session* connection_table::victim_in(connection_pool pool) {
  auto& candidates = of(pool);
  if (pool == connection_pool::undecided || pool == connection_pool::reserve)
    return candidates.empty() ? nullptr : candidates.front();
  // A busy caller is idle for a moment between two calls, and would lose the second one.
  auto idle_from = clock::now() - std::chrono::seconds{pool == connection_pool::calls ? 1 : 0};
  session* idlest = nullptr;
  // A search covers only a part of a large pool, so that a rejection is quick. The next one continues there.
  for (auto left = std::min(candidates.size(), limits_.connections_max); left != 0; --left) {
    if (const auto since = candidates.front()->idle_from(); since <= idle_from) {
      idle_from = since;
      idlest = candidates.front();
    }
    candidates.splice(candidates.end(), candidates, candidates.begin());
  }
  return idlest;
}

void connection_table::put(session& who, connection_pool pool) {
  auto& to = of(pool);
  if (const auto own = slots_.find(&who); own != slots_.end()) {
    to.splice(to.end(), of(own->second.pool), own->second.at);
    own->second.pool = pool;
  } else {
    slots_.emplace(&who, slot{pool, to.insert(to.end(), &who)});
  }
  stats_.connections = of(connection_pool::calls).size();
}

std::string connection_table::warning_about(connection_pool pool) {
  const auto now = clock::now();
  auto& again_at = warns_again_at_.at(static_cast<std::size_t>(pool));
  if (now < again_at) return {};
  again_at = now + std::chrono::minutes{1};
  if (pool == connection_pool::undecided)
    return "too many HTTP connections have sent no request: the oldest of them are closed";
  if (pool == connection_pool::calls) {
    return "too many HTTP connections for calls: the limit is " + std::to_string(calls_max_) +
           ". Idle connections are closed first; while none is idle, new calls get 503. Raise " +
           (calls_max_ < limits_.call_connections_max ? "the limit of open files (ulimit -n)"
                                                      : "http.call_connection_max");
  }
  return "too many HTTP connections: the limit is " + std::to_string(limits_.connections_max) +
         ". Idle connections are closed first; while none is idle, new ones get 503 except for health checks "
         "and metrics. Make the clients' connection pools smaller";
}

}  // namespace posthorn::http
