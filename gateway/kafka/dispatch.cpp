#include "gateway/kafka/dispatch.hpp"

#include "broker/kafka/group_calls.hpp"
#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/hub.hpp"
#include "mailbox/routing/topic_definition.hpp"

#include <set>

namespace posthorn::kafka {

namespace {

template <class Request>
constexpr bool names_one_group = requires(Request request) {
  request.group_id;
};
template <class Request>
constexpr bool names_groups = requires(Request request) {
  request.groups;
};
template <class Request>
constexpr bool names_transaction = requires(Request request) {
  request.transactional_id;
};
template <class Request>
constexpr bool has_handler = requires(call& c, Request request) {
  handle(c, request);
};

using body_coder = std::function<void(wire&)>;

node_number node_for_group(call& c, std::string_view group) {
  const auto coordinator = coordinator_at(c.snapshot(), coordinator_index(group));
  return coordinator ? broker_view{c}.target_of(*coordinator) : c.shared().node.number;
}

node_number node_for_group(call& c, const offset_fetch_request_group& group) {
  return node_for_group(c, group.group_id);
}

// If the node is lost, the client's connection closes, as a direct one to that node would.
void forward_request(call& c, node_number node, const body_coder& write_request,
                     const body_coder& on_response) {
  peer_request request{c.vhost().name(), c.user(), c.client_host()};
  request.connection = c.connection_number();
  if (const auto& who = c.external()) {
    request.user.clear();
    request.external = encode_identity(*who);
  }
  auto out = wire::writer(request.bytes);
  auto header = c.header();
  transfer(out, header);
  write_request(out);
  c.shared().peers.ask(node, std::move(request),
                       c.later<peer_response>([&c, on_response](const peer_response& response) {
                         auto in = wire::reader(response.bytes, response.bytes.size());
                         in.raw({}, frame_prefix_size);
                         transfer_response_header(in, c.header());
                         on_response(in);
                         if (in.error() != nullptr)
                           c.connection()->close("the node of the coordinator did not respond");
                       }));
}

template <class Request>
node_number node_for_request(call& c, const Request& request) {
  if constexpr (Request::api == api_key::init_producer_id) {
    return request.transactional_id ? node_for_group(c, *request.transactional_id) : c.shared().node.number;
  } else if constexpr (names_transaction<Request> && Request::api != api_key::txn_offset_commit) {
    return node_for_group(c, request.transactional_id);
  } else {
    return node_for_group(c, request.group_id);
  }
}

template <class Request>
void route_to_coordinator(call& c, Request& request) {
  const auto node = node_for_request(c, request);
  if (node == c.shared().node.number) return handle(c, request);
  forward_request(
      c, node, [&](wire& out) { transfer(out, request); },
      [&c](wire& in) {
        typename Request::response response;
        transfer(in, response);
        if (in.error() == nullptr) c.respond(std::move(response));
      });
}

// Sends each node the request that `write_part` makes for it, and responds with the groups of all responses.
template <class Response>
void gather_groups(call& c, const std::set<node_number>& nodes,
                   const std::function<void(node_number, wire&)>& write_part) {
  auto& all = c.keep<Response>();
  auto& missing = c.keep<std::size_t>(nodes.size());
  const auto on_part = [&c, &all, &missing](wire& in) {
    Response part;
    transfer(in, part);
    if (in.error() != nullptr) return;
    if constexpr (requires { part.error; }) {
      if (part.error != error_code::none) all.error = part.error;
    }
    for (auto& group : part.groups) all.groups.push_back(std::move(group));
    if (--missing == 0) c.respond(std::move(all));
  };
  for (const auto node : nodes)
    forward_request(
        c, node, [&](wire& out) { write_part(node, out); }, on_part);
}

bool is_all_local(const call& c, const std::set<node_number>& nodes) {
  return nodes.size() == nodes.count(c.shared().node.number);
}

template <class Request>
void route_to_coordinators(call& c, Request& request) {
  std::vector<node_number> targets;
  for (const auto& group : request.groups) targets.push_back(node_for_group(c, group));
  const std::set<node_number> nodes(targets.begin(), targets.end());
  if (is_all_local(c, nodes)) return handle(c, request);
  auto groups = std::exchange(request.groups, {});
  gather_groups<typename Request::response>(c, nodes, [&](node_number node, wire& out) {
    request.groups.clear();
    for (std::size_t i = 0; i < groups.size(); ++i) {
      if (targets[i] == node) request.groups.push_back(std::move(groups[i]));
    }
    transfer(out, request);
  });
}

void route_request(call& c, list_groups_request& request) {
  if (c.connection() == nullptr) return handle(c, request);
  const broker_view brokers{c};
  std::set<node_number> nodes;
  for (std::int32_t index = 0; index < coordinator_count; ++index) {
    const auto coordinator = coordinator_at(c.snapshot(), index);
    if (!coordinator) continue;
    if (c.config().single_address && !brokers.leader_of(*coordinator))
      return c.respond(list_groups_response{.error = error_code::coordinator_not_available});
    nodes.insert(brokers.target_of(*coordinator));
  }
  if (is_all_local(c, nodes)) return handle(c, request);
  gather_groups<list_groups_response>(c, nodes, [&](node_number, wire& out) { transfer(out, request); });
}

template <class Request>
void route_request(call& c, Request& request) {
  if (c.connection() == nullptr) {
    expects(names_one_group<Request> || names_groups<Request> || names_transaction<Request>,
            "only requests to coordinators are forwarded");
    return handle(c, request);
  }
  if constexpr (names_groups<Request>) {
    if (!request.groups.empty()) return route_to_coordinators(c, request);
  }
  if constexpr (names_one_group<Request> || names_transaction<Request>) {
    route_to_coordinator(c, request);
  } else {
    handle(c, request);
  }
}

}  // namespace

void dispatch(call& c, wire& in) {
  with_request(c.header().api->key, [&]<class Request>(const Request&) {
    if constexpr (has_handler<Request>) {
      auto& request = c.keep<Request>();
      transfer(in, request);
      if (in.error() == nullptr) route_request(c, request);
    } else {
      in.fail("only the client's session handles it");
    }
  });
}

}  // namespace posthorn::kafka
