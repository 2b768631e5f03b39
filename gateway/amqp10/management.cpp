#include "gateway/amqp10/management.hpp"

#include "broker/interfaces/other_nodes.hpp"
#include "broker/interfaces/replication.hpp"
#include "gateway/amqp10/management_messages.hpp"

namespace posthorn::amqp10 {

namespace {

int management_status(const refusal& why, bool declares) noexcept {
  switch (why.why) {
    case refusal::kind::not_found: return 404;
    case refusal::kind::access_refused:
    case refusal::kind::not_allowed: return 403;
    case refusal::kind::precondition_failed: return declares ? 409 : 400;
    case refusal::kind::resource_locked:
    case refusal::kind::command_invalid:
    case refusal::kind::not_implemented: return 400;
    case refusal::kind::resource_error: return 503;
    case refusal::kind::internal_error: break;
  }
  return 500;
}

// One request. The handlers of its replies each have a copy.
class management_call {
public:
  management_call(gateway::connection& client, std::string id, std::function<void(management_response)> then)
      : client_{client}, broker_{client.session()}, id_{std::move(id)}, then_{std::move(then)} {}

  void serve(const declare_queue& command) const {
    const auto denied = broker_.request(command, [call = *this, name = command.name](reply& response) {
      if (const auto* why = std::get_if<refusal>(&response.what)) return call.fail(*why, /*declares=*/true);
      const auto& declared = std::get<queue_declared>(response.what);
      if (declared.created && declared.queue) return call.describe(201, *declared.queue, {});
      call.serve(queue_request{queue_request::kind::inspect, name});
    });
    if (denied) fail(*denied);
  }

  void serve(const queue_request& request) const {
    std::optional<refusal> why;
    switch (request.what) {
      case queue_request::kind::inspect: why = inspect(request.name); break;
      case queue_request::kind::purge: why = purge(request.name); break;
      case queue_request::kind::remove: why = broker_.delete_queue(request.name, count_handler()); break;
    }
    if (why) fail(*why);
  }

  void serve(const declare_exchange& command) const {
    change(command, /*declares=*/exchange_type_of(command.type).has_value());
  }
  void serve(const delete_exchange& command) const { change(command); }
  void serve(const bind& command) const { change(command); }

  // Clients list bindings in order to delete one, so both need the same permissions.
  void serve(const bindings_request& request) const {
    auto ends = request.ends;
    const auto& now = broker_.snapshot();
    const auto kind = ends.kind == destination_kind::queue ? resource_kind::queue : resource_kind::exchange;
    if (const auto why =
            broker_.permissions().bind(now, kind, ends.destination, ends.source, ends.routing_key))
      return fail(*why);
    auto found = now.bindings_to(ends.kind, ends.destination);
    std::erase_if(found, [&](const binding_ptr& one) {
      return one->source != ends.source || one->routing_key != ends.routing_key ||
             (request.removed_hash && binding_hash(one->arguments) != *request.removed_hash);
    });
    if (!request.removed_hash) return respond(200, bindings_response(found));
    if (found.empty()) return respond(204);
    ends.arguments = found.front()->arguments;
    change(std::move(ends));
  }

  // The token is checked only if the client has logged in with one [amqp 77].
  void serve(const token_request& request) const {
    if (broker_.has_token()) {
      return broker_.renew_token(
          request.token, [call = *this](const std::optional<gateway::open_refusal>& no) {
            if (!no) return call.respond(204);
            call.finish({{}, terminus_error{condition::unauthorized_access, no->text}});
          });
    }
    broker_.follow_permissions();
    if (broker_.permissions().may_open()) return respond(204);
    auto why = terminus_error_of(vhost_refused(broker_.vhost()->name(), broker_.user()));
    why.condition = condition::unauthorized_access;
    finish({{}, std::move(why)});
  }

  void respond(int status, std::string_view body = {}) const {
    finish({management_message(id_, status, body)});
  }

private:
  void finish(management_response response) const {
    client_.handle().post([then = then_, sent = std::move(response)]() mutable { then(std::move(sent)); });
  }

  void fail(const refusal& why, bool declares = false) const {
    respond(management_status(why, declares), error_response(why.text));
  }

  void change(gateway::topology_command command, bool declares = false) const {
    const auto denied = broker_.request(std::move(command), [call = *this, declares](reply& response) {
      if (const auto* why = std::get_if<refusal>(&response.what)) return call.fail(*why, declares);
      call.respond(204);
    });
    if (denied) fail(*denied);
  }

  [[nodiscard]] gateway::reply_handler count_handler() const {
    return [call = *this](reply& response) {
      if (const auto* why = std::get_if<refusal>(&response.what)) return call.fail(*why);
      call.respond(200, count_response(std::get<messages_removed>(response.what).count));
    };
  }

  [[nodiscard]] std::optional<refusal> purge(const std::string& name) const {
    if (auto why = broker_.permissions()->purge_queue(name)) return why;
    const auto found = broker_.find_queue(name);
    if (const auto* why = std::get_if<refusal>(&found)) return *why;
    port_of(*std::get<queue_ptr>(found))
        .post(purge_queue{client_.self(), broker_.expect_reply(count_handler())});
    return std::nullopt;
  }

  [[nodiscard]] std::optional<refusal> inspect(const std::string& name) const {
    // A responder asks this to learn whether the requester still waits.
    if (client_.server().replies->find(name)) {
      queue_definition volatile_queue;
      volatile_queue.id = mailbox_at(client_.server().node.context().number, id_source::node, 0);
      volatile_queue.name = name;
      volatile_queue.auto_delete = true;
      describe(200, volatile_queue, {.consumers = 1});
      return std::nullopt;
    }
    if (auto why = broker_.permissions()->find_queue(name)) return why;
    auto found = broker_.find_queue(name);
    if (const auto* why = std::get_if<refusal>(&found)) {
      if (why->why != refusal::kind::resource_locked) return *why;
      found = *broker_.snapshot().find_queue(name);
    }
    const auto& queue = std::get<queue_ptr>(found);
    const auto token = broker_.expect_reply([call = *this, queue](reply& response) {
      if (const auto* why = std::get_if<refusal>(&response.what)) return call.fail(*why);
      call.describe(200, *queue, std::get<queue_counts>(response.what));
    });
    port_of(*queue).post(inspect_queue{client_.self(), token});
    return std::nullopt;
  }

  void describe(int status, const queue_definition& queue, queue_counts counts) const {
    const auto& node = client_.server().node.context();
    queue_status out{broker_.vhost()->name(), counts.ready, counts.consumers};
    if (node.others == nullptr) {
      out.replicas = {out.leader = client_.server().node.node_name()};
    } else if (queue.group.value != 0) {
      if (const auto leader = node.groups->leader_of(queue.group)) out.leader = node.others->name_of(*leader);
      for (const auto one : node.groups->replicas_of(queue.group))
        out.replicas.push_back(node.others->name_of(one));
    } else if (!queue.of_actor) {
      out.replicas = {out.leader = node.others->name_of(home_of(queue.id))};
    }
    respond(status, queue_response(queue, out));
  }

  gateway::connection& client_;
  gateway::broker_session& broker_;
  std::string id_;
  std::function<void(management_response)> then_;
};

}  // namespace

void serve_management(gateway::connection& client, const message_sections& request,
                      std::function<void(management_response)> then) {
  const management_call call{client, request.property(property_field::message_id).encoded(), std::move(then)};
  const auto parsed = parse_management_request(request);
  if (!parsed) return call.respond(400, error_response(parsed.error().text));
  std::visit([&call](const auto& one) { call.serve(one); }, *parsed);
}

}  // namespace posthorn::amqp10
