// All parts of one simulated history share its time, its chance and its outcome.
#pragma once

#include "cluster/simulator/folder.hpp"

#include <cstdio>
#include <functional>
#include <stdexcept>

namespace posthorn::cluster::simulated {

using namespace std::chrono_literals;
using ms = std::chrono::milliseconds;
using task = std::function<void()>;

// The wall clock of the first machine at the start, since 1970.
inline constexpr ms year_2030{1'893'456'000'000};

struct timeline {
  dice chance;
  ms now{0};
  bool is_traced = false;
  std::uint64_t fingerprint = 0;
  // This is the first promise that was broken. Checks do not throw, since an actor or the product might catch that.
  std::string failure{};
  std::map<std::string_view, std::uint64_t> totals{};

  void mix(std::uint64_t number) {
    auto state = fingerprint ^ number;
    fingerprint = next_random(state);
  }
  void say(const std::string& what) const {
    if (is_traced) std::fprintf(stderr, "%6ld %s\n", now.count(), what.c_str());
  }
  void fail(const std::string& promise, const std::string& detail) {
    if (!failure.empty()) return;
    failure = promise + ": " + detail + " at " + std::to_string(now.count()) + " ms";
    say("BROKEN: " + failure);
  }
};

inline std::string name_at(std::size_t place) { return "mq" + std::to_string(place + 1); }

}  // namespace posthorn::cluster::simulated
