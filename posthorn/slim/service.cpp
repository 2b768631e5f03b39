#include "posthorn/slim/service.hpp"

namespace posthorn {

result<std::vector<std::shared_ptr<const actor_kind>>> service::kinds() const {
  if (kinds_.empty())
    return refused("the service '" + rule_.service + "' has no kinds: add them with with(…)");
  std::vector<std::shared_ptr<const actor_kind>> out;
  for (const auto& given : kinds_) {
    auto kind = std::make_shared<actor_kind>(*given);
    kind->shards = rule_;
    kind->shards.key = given->shards.key;
    kind->release = release_;
    if (auto checked = check_shard_rule(kind->name, kind->shards); !checked) return checked.error();
    out.push_back(std::move(kind));
  }
  return out;
}

}  // namespace posthorn
