// Keeps a persistent error from flooding the log: per hour, each warning is logged once, and at most
// `count_max` different warnings are logged.
//
// Threads   the cluster's.
#pragma once

#include "cluster/settings.hpp"

#include <set>

namespace posthorn::cluster::linking {

class warning_limiter {
public:
  static constexpr std::size_t count_max = 100;

  explicit warning_limiter(logger log) : log_{std::move(log)} {}
  void add(const std::string& text, std::chrono::microseconds now);

private:
  logger log_;
  std::set<std::string> written_;
  std::chrono::microseconds forget_at_{0};
};

}  // namespace posthorn::cluster::linking
