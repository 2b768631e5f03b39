#include "durable/kinds/forgetting.hpp"

#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/stored_actors.hpp"

#include <future>

namespace posthorn {

result<std::vector<std::string>> forget_actors(const node_context& node,
                                               const std::vector<std::string>& names) {
  constexpr std::chrono::seconds wait_max{8};
  std::vector<std::string> existing;
  for (const auto& name : names) {
    if (const auto group = shards_of(node).group_of(name);
        group != group_id{} && !shards_of(node).lead_of(group))
      return error{errc::unreachable, "the group of '" + name + "' currently has no leader: try again later"};
    const auto state = stored_actors_of(node).state_of(name);
    if (!state) return state.error();
    if (*state || is_kept_name(node, name)) existing.push_back(name);
  }
  std::vector<std::future<result<void>>> outcomes;
  for (const auto& name : existing) {
    const auto done = std::make_shared<std::promise<result<void>>>();
    outcomes.push_back(done->get_future());
    stored_actors_of(node).order(name, order_text::verb::forget,
                                 [done](const result<void>& how) { done->set_value(how); });
  }
  const auto deadline = std::chrono::steady_clock::now() + wait_max;
  for (auto& one : outcomes) {
    if (one.wait_until(deadline) != std::future_status::ready)
      return overloaded(
          "the actors are not forgotten yet, but may still be: see `posthorn status`, and try again");
    if (const auto how = one.get(); !how) return how.error();
  }
  return existing;
}

}  // namespace posthorn
