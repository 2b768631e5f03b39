// Repeats GET requests to other nodes while subscriptions need them, and keeps the latest responses.
//
// Limits    one request per node, user and path is in flight. A response that is not read for `age_max` is
//           dropped.
// Threads   its owner's; responses arrive on the cluster's.
#pragma once

#include "management/views/cluster_view.hpp"

#include <boost/json/value.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>

namespace posthorn::http {

class peer_readings {
public:
  // Milliseconds.
  static constexpr std::int64_t interval = 900, age_max = 5000;

  // Begins a new tick at `now`, in milliseconds.
  void begin(std::int64_t now);

  // Returns nullopt until the first request has ended. Returns a JSON null if the node is down, rejects the
  // request, or has not replied for `age_max`.
  [[nodiscard]] std::optional<boost::json::value> latest(cluster_view& cluster, const member_summary& from,
                                                         const std::string& user, const std::string& path,
                                                         const std::string& query = {});

private:
  struct reading;

  std::int64_t now_ = 0;
  std::map<std::tuple<node_number, std::string, std::string>, std::shared_ptr<reading>> readings_;
};

}  // namespace posthorn::http
