#include "gateway/core/requester.hpp"

#include "actors/own_actors.hpp"
#include "broker/node_context.hpp"

#include <caf/logger.hpp>

#include <utility>

namespace posthorn {
namespace {

class asker_shell {
public:
  static inline const char* name = "posthorn.asker";

  asker_shell(connection_actor::pointer self, requester_callbacks ears)
      : self_{self}, ears_{std::move(ears)} {}

  connection_actor::behavior_type make_behavior() {
    return {
        [this](deliver& told) {
          if (ears_.on_deliver) ears_.on_deliver(told);
        },
        [this](const settled& told) {
          if (ears_.on_settled && ears_.on_settled(told)) self_->quit();
        },
        [this](reply& told) {
          if (ears_.on_reply && ears_.on_reply(told)) self_->quit();
        },
        [](consumer_cancelled&) {},
        [](close_connection&) {},
        [](alarm_changed&) {},
    };
  }

private:
  connection_actor::pointer self_;
  requester_callbacks ears_;
};

}  // namespace

connection_actor make_requester(node_context& node, requester_callbacks ears) {
  using requester = connection_actor::stateful_impl<asker_shell>;
  count_as_own(typeid(requester));
  auto out = node.system.spawn<requester, caf::hidden>(std::move(ears));
  caf::logger::set_current_actor_system(nullptr);  // see durable/requests/request_port.cpp
  return out;
}

}  // namespace posthorn
