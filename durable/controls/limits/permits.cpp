#include "durable/controls/limits/permits.hpp"

#include "base/answer_field.hpp"
#include "base/url.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/permit_keeper.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/wait_checks.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::permits {

bool is_limited(const node_context& node, std::string_view limit) {
  // The registry adds the kind a moment after the catalog has its first definition.
  return node.access->snapshot()->find_definition(limit_kind, name_of_limit(limit)) &&
         node.durable->has_kind(limit_kind);
}

void wait(raw_turn& turn, std::string_view limit, std::string_view key, std::string_view correlation,
          tenure how) {
  wait_checks::cancel(turn, {actor_of_limit(limit), std::string{correlation}});
  control::post_to_builtin(
      turn,
      {actor_of_limit(limit),
       std::string{wait_type},
       {{"limit", percent_encode(limit)}, {"key", std::string{key}}, {"lasting", how == tenure::lasting}}},
      correlation);
}

void leave(raw_turn& turn, std::string_view limit, std::string_view correlation) {
  // A client can send an offer with any name.
  if (const auto actor = actor_of_limit(limit); turn.context().node.durable->knows(actor))
    control::post_to_builtin(turn, {actor, std::string{leave_type}}, correlation);
}

std::optional<offer> offer_in(const envelope& message) {
  if (text_property(message.properties(), property::type) != offer_type) return std::nullopt;
  const boost::json::value body = control::object_in(message.body());
  return offer{
      percent_decode(text_at(body, "limit")).value_or("").substr(0, builtin_definition::name_size_max),
      number_at(body, "number")};
}

std::shared_ptr<permit> claim(node_context& node, const offer& offered, std::int64_t stop_time,
                              std::function<void()> on_change) {
  return permits_of(node).claim(offered, stop_time, std::move(on_change));
}

}  // namespace posthorn::permits
