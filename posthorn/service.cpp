#include "posthorn/service.hpp"

#include "durable/kind_hooks.hpp"

#include <algorithm>

namespace posthorn {

result<std::vector<std::shared_ptr<const actor_kind>>> service::kinds() const {
  if (parts_.failure) return *parts_.failure;
  if (!parts_.routers.empty()) return refused("a router cannot be part of a service: add it to the node");
  if (parts_.kinds.empty())
    return refused("the service '" + rule_.service + "' has no kinds: add them with with(…)");
  if (!std::ranges::all_of(hooks_, &posthorn::hook::operator bool))
    return refused("a hook of the service '" + rule_.service + "' is null");
  const auto hooks = std::make_shared<const std::vector<posthorn::hook>>(hooks_);
  std::vector<std::shared_ptr<const actor_kind>> out;
  for (const auto& given : parts_.kinds) {
    if (auto checked = given->check_handle(); !checked) return checked.error();
    auto kind = std::make_shared<actor_kind>(*given);
    kind->shards = rule_;
    kind->shards.key = given->shards.key;
    kind->release = release_;
    kind->token_issuers = token_issuers_;
    if (!hooks->empty()) add_hooks(*kind, hooks);
    if (auto checked = check_shard_rule(kind->name, kind->shards); !checked) return checked.error();
    out.push_back(std::move(kind));
  }
  return out;
}

void detail::add_to(additions& to, const service& all) {
  const auto kinds = all.kinds();
  if (kinds) {
    to.kinds.insert(to.kinds.end(), kinds->begin(), kinds->end());
  } else {
    to.failure = kinds.error();
  }
}

}  // namespace posthorn
