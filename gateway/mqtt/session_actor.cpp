// The turn of a session's actor: it applies a request to the state, and carries out the effects.
#include "broker/broker.hpp"
#include "broker/queues/clients/share_queues.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "gateway/core/requester.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/state_turn.hpp"

namespace posthorn::mqtt {
namespace {

// Work that is not part of a commit is checked and repeated at this interval, in milliseconds.
constexpr std::int64_t follow_up_interval = 250;

// Removes the queues and bindings that a session has left behind. These requests are not part of the turn's commit, so
// only a tick sends them: it follows the commit that made them obsolete.
class session_cleanup {
public:
  session_cleanup(const state_turn& turn, const session_state& state)
      : turn_{turn},
        state_{state},
        vhost_{turn.owner.find_vhost(state.vhost)},
        where_{vhost_ ? vhost_->snapshot() : nullptr} {}

  [[nodiscard]] const queue_ptr* find_queue(const std::string& name) const {
    return where_ ? where_->find_queue(name) : nullptr;
  }

  void remove(const queue_ptr& queue) const {
    if (queue->port)
      port_of(*queue).post(delete_queue{.from = requester(), .if_unused = is_share_queue(queue->name)});
  }

  // Returns true if nothing is left to do.
  [[nodiscard]] bool leave(const subscription& share) const {
    const auto binding = binding_of(share, state_.client, turn_.config.exchange);
    const auto* const queue = find_queue(binding.destination);
    if (queue == nullptr) {
      turn_.send(actor_name(actor_role::share, state_.vhost, share.filter),
                 {.operations = {{operation::verb::clear}}});
      return true;
    }
    if (where_->find_binding(binding) != nullptr) {
      vhost_->post(topology_request{requester(), 0, removal_of(binding)});
      return false;
    }
    if (has_members(binding, *queue)) return true;
    remove(*queue);
    return false;
  }

private:
  // A pattern matches itself as a key, so routing finds the other members' bindings without a scan.
  [[nodiscard]] bool has_members(const binding_definition& like, const queue_ptr& queue) const {
    constexpr std::array<std::byte, 2> no_properties{};
    std::vector<queue_ptr> reached;
    if (const auto* const exchange = where_->find_exchange(like.source))
      where_->route(*exchange, like.routing_key, no_properties, reached, {.is_first = true});
    return std::any_of(reached.begin(), reached.end(),
                       [&](const queue_ptr& one) { return one->id == queue->id; });
  }

  [[nodiscard]] connection_actor requester() const {
    return make_requester(turn_.owner.context(), {.on_reply = [](reply&) { return true; }});
  }

  const state_turn& turn_;
  const session_state& state_;
  const std::shared_ptr<vhost_port> vhost_;
  const topology_ptr where_;
};

void clean_up(const state_turn& turn, session_state& state) {
  const session_cleanup cleanup{turn, state};
  std::erase_if(state.left_shares, [&](const subscription& one) { return cleanup.leave(one); });
  if (const auto* const queue = cleanup.find_queue(session_queue(state.client));
      queue != nullptr && state.is_ended())
    cleanup.remove(*queue);
}

// A retained will is published by the actor that stores it [mqtt 12], which then also sends the response [mqtt 9].
void publish_and_respond(const state_turn& turn, const session_state& state, const session_effects& effects,
                         const state_request* request) {
  const auto response =
      encode_record(state_response{.is_refused = effects.is_refused,
                                   .session = request != nullptr ? state.news_for(*request) : session_state{},
                                   .is_foreign = effects.is_foreign});
  for (const auto& message : effects.published) turn.publish(state.vhost, message);
  const auto will = effects.will ? with_arrival(effects.will, turn.raw.now()) : nullptr;
  if (will && view_of(*will).value().retain) {
    const operation store{.what = operation::verb::retain_will,
                          .number = effects.will_epoch,
                          .message = {will},
                          .text = effects.is_will_late ? digest_of_will(*will) : ""};
    const operation respond{.what = operation::verb::respond,
                            .text = {reinterpret_cast<const char*>(response.data()), response.size()}};
    return turn.send(actor_name(actor_role::retained, state.vhost),
                     {.vhost = state.vhost, .operations = {store, respond}}, turn.raw.caller());
  }
  if (will) return turn.publish_will(state.vhost, will, response);
  turn.respond(turn.raw.caller(), response);
}

// Deleting the queue of an offline session frees its client id.
bool is_in_use(const state_turn& turn, const session_state& state) {
  if (state.run != 0) return true;
  return !state.is_ended() && session_cleanup{turn, state}.find_queue(session_queue(state.client)) != nullptr;
}

void tell_run(const state_turn& turn, std::uint64_t run, operation::verb what) {
  if (run != 0) turn.send(actor_of_run(run), {.operations = {{.what = what, .text = turn.raw.self()}}});
}

}  // namespace

void run_session_turn(const state_turn& turn, const state_request* request) {
  const bool is_tick = request == nullptr, is_from_connection = !is_tick && request->epoch != 0;
  // The connection repeats its request.
  if ((is_tick || is_from_connection) && !turn.may_route()) return turn.tick_after(follow_up_interval);

  auto state = turn.read<session_state>(turn.raw.state_bytes()).value_or(session_state{});
  const auto run_before = state.run;
  const auto& clock = turn.owner.context().clock;
  const auto now = turn.now() + clock.shared_ahead();
  const auto stops = clock.shared_stops();
  const auto due_before = state.next_due(stops);
  session_effects effects;
  if (is_tick) {
    clean_up(turn, state);
    state.advance(now, effects, stops);
  } else if (state.is_other_user(*request) && is_in_use(turn, state)) {
    effects.is_refused = effects.is_foreign = true;
  } else {
    effects = state.on(*request, now, stops);
  }
  if (is_from_connection && !effects.is_refused) state.address = turn.raw.caller().to;
  publish_and_respond(turn, state, effects, request);
  if (state.run != run_before) {
    tell_run(turn, run_before, operation::verb::leave);
    tell_run(turn, state.run, operation::verb::join);
  }
  // The connection asks for the news when it gets a response that names this actor.
  const bool has_news =
      !is_from_connection && run_before != 0 &&
      (state.run == 0 || (!state.outbound.empty() && state.outbound.back().serial > state.known_serial));
  if (has_news) turn.respond({state.address, turn.raw.self()}, encode_record(state_response{}));

  const bool needs_cleanup =
      !state.left_shares.empty() ||
      (state.is_ended() && session_cleanup{turn, state}.find_queue(session_queue(state.client)) != nullptr);
  if (state.is_ended() && !needs_cleanup) return turn.raw.forget();
  const auto due = state.next_due(stops);
  if (needs_cleanup || has_news) {
    turn.tick_after(is_tick || (has_news && due == 0) ? follow_up_interval : 0);
  } else if (is_tick || due != due_before) {
    due == 0 ? turn.cancel_tick() : turn.tick_after(due - now);
  }
  turn.save(state);
}

}  // namespace posthorn::mqtt
