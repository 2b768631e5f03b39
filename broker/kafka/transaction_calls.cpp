#include "broker/kafka/transaction_calls.hpp"

#include "broker/interfaces/leader_calls.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/kafka/coordinator_call.hpp"
#include "broker/kafka/group_calls.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/kafka/transaction_messages.hpp"
#include "mailbox/routing/topics.hpp"

#include <type_traits>

namespace posthorn::kafka {

namespace {

// A repeated step waits for the participant's commits again, so the timeout outlasts several slow ones.
// The loss of a leader fails a step at once.
constexpr std::chrono::seconds transaction_step_timeout{20}, operator_request_timeout{5};

using transaction_callback = std::function<void(transaction_answer)>;
using remote_transaction_request = decltype(transaction_message::request);

queue_ptr find_participant(const topology& where, const participant_name& name) {
  if (name.topic == groups_topic) return find_coordinator(where, name.index);
  const auto* const found = find_topic(where, name.topic);
  return found != nullptr && found->topic->id == name.id ? find_partition(where, name.topic, name.index)
                                                         : nullptr;
}

void call_remote_coordinator(const queue_definition& coordinator, std::string id,
                             const remote_transaction_request& request, transaction_callback then) {
  const auto vhost = coordinator.port ? port_of(coordinator).origin->vhost.lock() : nullptr;
  if (!vhost) return then({error_code::coordinator_not_available});
  const auto& node = port_of(coordinator).origin->node;
  node.calls->call(
      journal_key_of(port_of(coordinator)), call_service::kafka,
      {encode_transaction_message({vhost->name(), coordinator.name, coordinator.id, request, std::move(id)})},
      leader_calls::in_backup::goes_on,
      [answer = std::move(then)](const result<call_payload>& reply) {
        auto read = reply ? decode_transaction_answer(reply->bytes) : std::nullopt;
        answer(std::move(read).value_or(transaction_answer{error_code::coordinator_not_available}));
      },
      operator_request_timeout);
}

std::shared_ptr<mailbox_call> received_transaction_call(const std::string&, const step_request& request,
                                                        const leader_calls::responder& respond) {
  return std::make_shared<step_call>(
      request, [respond](const step_reply& reply) { respond(call_payload{encode_step_reply(reply)}); });
}

std::shared_ptr<mailbox_call> received_transaction_call(const std::string& id,
                                                        const transaction_request& request,
                                                        const leader_calls::responder& respond) {
  return std::make_shared<transaction_call>(id, request, [respond](const transaction_answer& answer) {
    respond(call_payload{encode_transaction_answer(answer)});
  });
}

}  // namespace

void call_transactions(const queue_definition& coordinator, std::string id, transaction_request request,
                       std::function<void(transaction_answer)> then) {
  if (const auto port = leading_port(coordinator))
    return port->post(
        call_mailbox{std::make_shared<transaction_call>(std::move(id), std::move(request), std::move(then))});
  std::visit(
      [&]<class Request>([[maybe_unused]] const Request& one) {
        if constexpr (std::is_convertible_v<Request, remote_transaction_request>) {
          call_remote_coordinator(coordinator, std::move(id), one, std::move(then));
        } else {
          then({absent_coordinator_error(coordinator)});
        }
      },
      request);
}

void send_step(queue_port& from, const participant_name& to, step_request request,
               std::function<void(step_reply)> then) {
  const auto& node = from.origin->node;
  const auto vhost = from.origin->vhost.lock();
  if (!vhost) return then({});
  const bool has_lease = lease_of(node.schema) == lease_state::held;
  const auto where = vhost->snapshot();
  const auto target = find_participant(*where, to);
  // A snapshot without coordinators is that of a virtual host which starts or ends.
  if (!target && has_lease && find_coordinator(*where, 0)) return then({step_result::done});
  if (!target || !target->port) return then({});
  node.calls->call(
      journal_key_of(port_of(*target)), call_service::kafka,
      {encode_transaction_message({vhost->name(), target->name, target->id, request})},
      leader_calls::in_backup::fails,
      [answer = std::move(then)](const result<call_payload>& reply) {
        answer(reply ? decode_step_reply(reply->bytes).value_or(step_reply{}) : step_reply{});
      },
      transaction_step_timeout);
}

void serve_transactions(leader_calls& calls,
                        std::function<std::shared_ptr<vhost_port>(std::string_view)> find_vhost) {
  calls.serve(call_service::kafka, [find = std::move(find_vhost)](journal_key, const call_payload& payload,
                                                                  const leader_calls::responder& respond) {
    const auto message = decode_transaction_message(payload.bytes);
    if (!message) return respond(corrupted("the request of a Kafka transaction is malformed"));
    const auto vhost = find(message->vhost);
    const auto where = vhost ? vhost->snapshot() : nullptr;
    const auto* const found = where ? where->find_queue(message->queue) : nullptr;
    const auto port = found != nullptr && (*found)->id == message->mailbox ? leading_port(**found) : nullptr;
    if (!port) return respond(refused("the partition or coordinator does not run on this node"));
    port->post(call_mailbox{std::visit(
        [&](const auto& request) { return received_transaction_call(message->id, request, respond); },
        message->request)});
  });
}

}  // namespace posthorn::kafka
