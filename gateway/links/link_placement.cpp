#include "gateway/links/link_placement.hpp"

#include "broker/interfaces/replication.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/core/link_actor.hpp"

namespace posthorn::gateway {

bool link_placement::runs_here(const link_spec& spec) {
  if (node_.others == nullptr) return true;
  if (spec.kind == link_kind::federated_queue) {
    const auto vhost = server_.node.find_vhost(spec.vhost);
    const auto where = vhost ? vhost->snapshot() : nullptr;
    const auto* const queue = where ? where->find_queue(spec.local_name()) : nullptr;
    if (queue == nullptr) return false;
    return (*queue)->group != group_id{} ? leads((*queue)->group) : node_.is_home((*queue)->id);
  }
  server_.link_kind.add_soon();
  // A link into its own virtual host thus runs beside the actor that takes its parcels.
  const auto actor = link_actor_name(spec.vhost, "", spec.id);
  const auto group = node_.actors->group_of(actor);
  return group != group_id{} ? leads(group) : node_.actors->home_of_actor(actor) == node_.number;
}

// A leader whose lease is not confirmed in time stops its links, and its successor waits longer than that.
// On a slow network, the limit follows the measured time, or each renewal would stop the links.
bool link_placement::leads(group_id group) {
  constexpr std::int64_t ask_interval = 100, confirm_timeout = 400, takeover_delay = 700;
  constexpr std::int64_t slow_time_max = 2500, slow_time_lifetime = 60'000;
  const auto lead = node_.groups->journal_of(group);
  if (!lead || lead->is_over()) {
    leases_.erase(group);
    return false;
  }
  const auto now = node_.now();
  auto& known = leases_[group];
  if (known.lead.lock() != lead) known = {lead, now};
  if (!known.is_confirmed || (*known.is_confirmed && now - known.asked_at >= ask_interval)) {
    if (known.is_confirmed && now - known.asked_at >= confirm_timeout) {
      known.slow_time = std::min(now - known.asked_at, slow_time_max);
      known.slow_at = now;
    }
    known.asked_at = now;
    known.is_confirmed = std::make_shared<std::atomic<bool>>();
    lead->when_leading([flag = known.is_confirmed] { *flag = true; });
  }
  if (now - known.slow_at > slow_time_lifetime) known.slow_time = 0;
  return now - known.asked_at < confirm_timeout + known.slow_time && now - known.led_since >= takeover_delay;
}

}  // namespace posthorn::gateway
