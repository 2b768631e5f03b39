// Reaches durable actors from a background job, on a standalone node or at their leaders.
//
// Threads   `select` and `forget` block, so never the HTTP server's.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/durable_view.hpp"
#include "persist/tables/actor_records.hpp"

#include <string>
#include <vector>

namespace posthorn::http {

struct actors_at_leaders {
  explicit actors_at_leaders(const call& asked)
      : cluster{if_member(asked.node.cluster)}, own{asked.node.durable} {}

  [[nodiscard]] bool exist() const noexcept { return cluster != nullptr || own != nullptr; }
  [[nodiscard]] result<std::vector<std::string>> select(const actor_selection& which) const {
    return cluster != nullptr ? cluster->select_actors(which) : own->select_actors(which);
  }
  [[nodiscard]] result<std::vector<std::string>> forget(const std::vector<std::string>& names) const {
    return cluster != nullptr ? cluster->forget_actors(names) : own->forget_actors(names);
  }

  cluster_view* cluster;
  durable_view* own;
};

// `unreachable` is temporary here.
inline response failure_at_leaders(const error& why) {
  return why.code == errc::unreachable ? error_response(503, why.text) : error_response(why);
}

}  // namespace posthorn::http
