#include "management/local/node_publish_get.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/client/call_admission.hpp"
#include "gateway/core/client_permissions.hpp"
#include "gateway/core/requester.hpp"
#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/with_header.hpp"

#include <caf/send.hpp>

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

using enum refusal::kind;

constexpr std::uint8_t persistent_mode = 2;

refusal not_started() { return {resource_error, "the node is starting"}; }
refusal no_vhost(const std::string& name) { return {not_found, "there is no virtual host '" + name + "'"}; }

// Fetches one message after the other, then says what becomes of them, and waits until that is durable.
class fetching : public std::enable_shared_from_this<fetching> {
public:
  using answer_function = std::function<void(std::variant<std::vector<http::fetched_message>, refusal>)>;

  fetching(node_context& node, std::shared_ptr<queue_port> queue, connection_id by, http::fetch_order order,
           answer_function answer)
      : queue_{std::move(queue)},
        by_{by},
        holder_{node_context::next_id<consumer_id>(node.last_consumer)},
        order_{std::move(order)},
        answer_{std::move(answer)} {}

  void start(node_context& node) {
    self_ =
        make_requester(node, {.on_reply = [me = shared_from_this()](reply& told) { return me->on(told); }});
    ask_for_next();
  }

private:
  void ask_for_next() { queue_->post(fetch_message{self_, by_, 0, holder_, true}); }

  bool on(reply& told) {
    if (const auto* no = std::get_if<refusal>(&told.what)) return end(*no);
    auto* got = std::get_if<fetched>(&told.what);
    if (got == nullptr) return end(std::move(messages_));  // what became of them is durable
    if (got->message) take(*got);
    if (got->message && messages_.size() < order_.count_max &&
        size_ < http::publish_get_view::fetched_size_max) {
      ask_for_next();
      return false;
    }
    if (which_.empty()) return end(std::move(messages_));
    queue_->post(answer_held{{{holder_, outcome_of(order_.then), std::move(which_)}}, {}});
    queue_->post(await_erased{self_, 0});
    return false;
  }

  void take(const fetched& got) {
    const auto& m = *got.message->message;
    queue_->origin->node.tracer.on_delivered(*got.message, order_.queue, order_.user + " over HTTP", true);
    which_.push_back({got.message->at, got.message->at});
    size_ += m.footprint();  // an empty one takes memory, too
    auto& out = messages_.emplace_back();
    out.exchange = m.exchange();
    out.routing_key = m.routing_key();
    out.redelivered = got.message->redelivered;
    out.remaining = got.remaining;
    const auto visible = without_blind_copies(m.properties());
    if (auto read = decode_properties(visible ? std::as_bytes(std::span{*visible}) : m.properties()))
      out.properties = std::move(*read);
    out.body.assign(reinterpret_cast<const char*>(m.body().data()), m.body().size());
  }

  static outcome outcome_of(http::fetch_order::fate then) noexcept {
    switch (then) {
      case http::fetch_order::fate::taken: return outcome::acknowledged;
      case http::fetch_order::fate::returned_failed: return outcome::returned;
      case http::fetch_order::fate::rejected: return outcome::rejected;
      case http::fetch_order::fate::returned: break;
    }
    return outcome::released;
  }

  bool end(std::variant<std::vector<http::fetched_message>, refusal> with) {
    self_ = connection_actor{};  // whose ears keep this
    std::exchange(answer_, nullptr)(std::move(with));
    return true;
  }

  const std::shared_ptr<queue_port> queue_;
  const connection_id by_;
  const consumer_id holder_;
  const http::fetch_order order_;
  answer_function answer_;
  connection_actor self_;
  std::vector<http::fetched_message> messages_;
  std::vector<sequence_range> which_;
  std::size_t size_ = 0;
};

// Hands the message to all of them, and answers when the last has settled it.
void hand_over(node_context& node, const envelope_ptr& message, const std::vector<queue_ptr>& queues,
               std::function<void(std::variant<bool, refusal>)> answer) {
  const auto by = node_context::next_id<connection_id>(node.last_connection);
  struct state {
    std::size_t left;
    bool is_refused = false;
  };
  const auto self = make_requester(
      node,
      {.on_settled = [now = state{queues.size()}, answer = std::move(answer)](const settled& told) mutable {
        for (const auto& each : told.settlements) {
          --now.left;
          now.is_refused |= each.rejected;
        }
        if (now.left != 0) return false;
        if (now.is_refused) {
          answer(refusal{precondition_failed, "a queue is full and rejected the message"});
        } else {
          answer(true);
        }
        return true;
      }});
  for (const auto& queue : queues) {
    publish_batch batch{self, by, {}};
    batch.messages.push_back({message, {by.value << 16U}, 1});
    receiving_port(node, *queue)->post(std::move(batch));
  }
}

// Completes the checks of a request that the routes for actors and workflows have made.
std::optional<refusal> admit_actor_request(const send_rights& rights, envelope_ptr& message) {
  if (!requests::is_run_query(text_property(message->properties(), property::type).value_or(""))) {
    if (auto no = rights.check_address(message->routing_key())) return no;
  }
  if (const auto key = requests::options::of(message->properties()).key; !key.empty()) {
    message = with_header(message, requests::key_header,
                          field_value::of_string(std::string{requests::private_key_prefix} + key));
  }
  return std::nullopt;
}

void route_later(broker& running, http::publish_order order, std::function<void(routed_publish)> then) {
  auto& node = running.context();
  const auto timer = make_requester(
      node, {.on_reply = [&node, &running, order = std::move(order), then = std::move(then)](reply&) mutable {
        if (node.stopping) {
          then({refusal{resource_error, "the node is stopping"}});
        } else {
          route_publish(running, std::move(order), std::move(then));
        }
        return true;
      }});
  caf::delayed_anon_send(timer, lease_poll_interval, reply{0, done{}});
}

routed_publish route_now(broker* running, const http::publish_order& order, lease_state lease) {
  const auto vhost = running->find_vhost(order.vhost);
  if (!vhost) return {no_vhost(order.vhost)};
  const gateway::client_permissions may{*running->access(), order.user, order.external.get(), order.vhost};
  if (auto no = order.is_authorized ? std::nullopt : may->publish(order.exchange)) return {std::move(*no)};
  const auto now = vhost->snapshot();
  const auto* exchange = now->find_exchange(order.exchange);
  if (exchange == nullptr) {
    return {refusal{not_found,
                    "there is no exchange '" + order.exchange + "' in virtual host '" + order.vhost + "'"}};
  }
  if (exchange->definition.internal)
    return {refusal{precondition_failed, "the exchange '" + order.exchange + "' is internal"}};

  std::string properties;
  constexpr std::size_t usual_size = 400;
  properties.reserve(usual_size);
  encode_properties(order.properties, properties);
  const auto bytes = std::as_bytes(std::span{properties});
  if (auto wrong = may.fault_in(bytes)) return {refusal{precondition_failed, std::move(*wrong)}};
  if (auto wrong = invalid_copies(bytes)) return {refusal{precondition_failed, std::move(*wrong)}};
  auto message = make_envelope(order.exchange, order.routing_key, bytes,
                               order.properties.delivery_mode == persistent_mode,
                               std::as_bytes(std::span{order.body}), {}, source_of_user(order.user_text));
  if (auto no = may.publish_topics(*exchange, *message)) return {std::move(*no)};

  auto& node = running->context();
  if (const auto block = find_publish_block(*running, *vhost, nullptr);
      block && !overtakes_alarm(*running, *vhost, *message))
    return {refusal{resource_error, "publishers are blocked: " + block->reason}};
  if (order.deadline.count() != 0) {
    auto limited = with_deadline(node, *now, message, node.clock.date() + order.deadline.count());
    if (!limited) return {refusal{not_implemented, limited.error().text}};
    message = std::move(*limited);
  }
  const auto name = order.user + " over HTTP";
  publish_path path{{*running, *vhost, name, order.user, name}, publisher_kind::request};
  publish_route route;
  if (auto no = path.route(*now, *exchange, *message, order.routing_key, node.next_chance(), route))
    return {std::move(*no)};
  if (!order.is_admitted) {
    const auto rights = may.sends(node, *now);
    if (auto no =
            order.is_authorized ? admit_actor_request(rights, message) : rights.admit(route.guarded, message))
      return {std::move(*no)};
  }
  node.mark_fan_out(message, route.queues.size());
  path.record(*message, route.queues, route.figures, {.mandatory = true});
  path.flush();
  if (route.queues.empty()) {
    if (lease == lease_state::held) return {};
    return {refusal{resource_error,
                    "the message reached no queue, but this node lags or has no majority, and may not "
                    "know all queues: publish it again, or on another node"}};
  }
  return {std::nullopt, std::move(message), std::move(route.queues)};
}

}  // namespace

void route_publish(broker& running, http::publish_order&& order, std::function<void(routed_publish)> then) {
  const auto lease = lease_of(running.context().schema);
  if (lease == lease_state::awaited) return route_later(running, std::move(order), std::move(then));
  then(route_now(&running, order, lease));
}

void node_publish_get::publish(http::publish_order order,
                               std::function<void(std::variant<bool, refusal>)> answer) {
  broker* const running = broker_;
  if (running == nullptr) return answer(not_started());
  route_publish(*running, std::move(order),
                [running, answer = std::move(answer)](routed_publish routed) mutable {
                  if (routed.refused) return answer(std::move(*routed.refused));
                  if (routed.queues.empty()) return answer(false);
                  hand_over(running->context(), routed.message, routed.queues, std::move(answer));
                });
}

void node_publish_get::fetch(http::fetch_order order, fetching::answer_function answer) {
  broker* const running = broker_;
  if (running == nullptr) return answer(not_started());
  const auto vhost = running->find_vhost(order.vhost);
  if (!vhost) return answer(no_vhost(order.vhost));
  const gateway::client_permissions may{*running->access(), order.user, order.external.get(), order.vhost};
  if (auto no = may->read_queue(order.queue)) return answer(std::move(*no));
  auto& node = running->context();
  const auto by = node_context::next_id<connection_id>(node.last_connection);
  auto found = vhost->snapshot()->access_queue(order.queue, by);
  if (auto* no = std::get_if<refusal>(&found)) return answer(std::move(*no));
  const auto& queue = std::get<queue_ptr>(found);
  if (queue->of_actor)
    return answer(refusal{
        access_refused, "'" + order.queue + "' is a durable actor: only the actor can consume its messages"});
  std::make_shared<fetching>(node, port_of(*queue).shared_from_this(), by, std::move(order),
                             std::move(answer))
      ->start(node);
}

}  // namespace posthorn
