// A service: kinds of durable actors and activities that share their shards, and are rolled out together.
//
//   node.add(posthorn::service("tickets").release(7).shards(24)
//                .with(bookings().shard_by(posthorn::before_first('.')), shows(), charge_card()));
//
// Actors with equal shard keys are in the same shard, so a message between them is part of the turn's
// transaction. See docs/services/shards.md.
//
// Ownership   a value, until it is added.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/durable.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// Kinds and activities that share their shards.
class service {
public:
  // `name` is a word without '/', '%' or spaces.
  explicit service(std::string name) { rule_.service = std::move(name); }
  // Copies instead of moving, so that a named service stays usable after a setter has returned it.
  service(const service&) = default;
  // The same.
  service& operator=(const service&) = default;

  // The number of shards, from 1 to 256. It is fixed when the cluster first gets the service. Default: 12.
  service&& shards(std::uint32_t count) {
    rule_.count = count;
    return std::move(*this);
  }
  // The number of replicas of each shard: 3, 5 or 7. It is fixed like the number of shards. Default: 3.
  service&& replicas(std::uint32_t count) {
    rule_.replicas = count;
    return std::move(*this);
  }
  // A number that grows with each rollout. A shard moves to a newer release when a majority of its replicas
  // runs one. Default: 0.
  service&& release(std::uint32_t number) {
    release_ = number;
    return std::move(*this);
  }
  // Does nothing, because every service is strict. `false` is an error.
  service&& strict(bool is_strict = true) {
    if (!is_strict) parts_.failure = detail::not_strict();
    return std::move(*this);
  }
  // The only users whose call tokens may call this service. Default: the users with configure and read on "KIND/".
  service&& token_issuers(const std::vector<std::string>& users) {
    token_issuers_.emplace(users.begin(), users.end());
    return std::move(*this);
  }
  // Adds a hook around each turn, query, step and activity, and around the code of workflows. The first is the outermost.
  service&& hook(posthorn::hook around) {
    hooks_.push_back(std::move(around));
    return std::move(*this);
  }
  // Adds kinds, activities and workflows.
  template <class... Parts>
  service&& with(const Parts&... parts) {
    (add_to(parts_, parts), ...);
    return std::move(*this);
  }

  // The definitions that `node::add` registers. Returns `refused` if the service is empty or a setting is invalid.
  [[nodiscard]] result<std::vector<std::shared_ptr<const actor_kind>>> kinds() const;

private:
  shard_rule rule_{.count = 12};
  std::uint32_t release_ = 0;
  token_issuer_list token_issuers_;
  std::vector<posthorn::hook> hooks_;
  detail::additions parts_{{}, {}, {}, /*is_for_service=*/true};
};

namespace detail {

void add_to(additions& to, const service& all);

}  // namespace detail

}  // namespace posthorn
