// Connections, their channels, and the consumers on them. Who may not watch the node sees its own.
#include "access/definitions/topology_definitions.hpp"
#include "base/json_text.hpp"
#include "mailbox/message/field_table.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/listing.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/messaging/client_totals.hpp"
#include "management/views/client_view.hpp"
#include "management/views/rated_counter.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

using clients = std::vector<client_report>;

std::string name_of(const client_report& one, const channel_report& channel) {
  return connection_name_of(one) + " (" + std::to_string(channel.number) + ')';
}

json::string node_shown(const client_report& one, const std::string& this_node) {
  return text_of(one.node.empty() ? this_node : one.node);
}

json::object table_as_json(const std::string& encoded) {
  const auto table = decode_table(std::as_bytes(std::span{encoded}));
  return table ? to_json(*table) : json::object{};
}

bool has_sessions(const client_report& one) { return one.protocol.ends_with("AMQP 1-0"); }

json::value text_unless_empty(const std::string& text) {
  return text.empty() ? json::value(nullptr) : json::value(text_of(text));
}

json::object session_link_as_json(const session_link_report& link) {
  constexpr std::array<std::string_view, 3> settle_modes{"unsettled", "settled", "mixed"};
  const auto mode = settle_modes.at(std::min<std::size_t>(link.snd_settle_mode, settle_modes.size() - 1));
  json::object out;
  out["handle"] = link.handle;
  out["link_name"] = text_of(link.name);
  out["delivery_count"] = link.delivery_count;
  out["credit"] = link.credit;
  out["max_message_size"] =
      link.max_message_size == 0 ? json::value("unlimited") : json::value(link.max_message_size);
  if (link.is_incoming) {
    out["target_address"] = text_unless_empty(link.address);
    out["snd_settle_mode"] = mode;
    out["unconfirmed_messages"] = link.unsettled;
    return out;
  }
  out["source_address"] = text_unless_empty(link.address);
  out["queue_name"] = text_of(link.queue);
  out["send_settled"] = mode == "settled";
  out["messages_unacknowledged"] = link.unsettled;
  auto& filters = out["filter"].emplace_array();
  for (const auto& each : link.filters) {
    filters.push_back(json::object{{"name", text_of(each.name)},
                                   {"descriptor", text_of(each.descriptor)},
                                   {"value", text_of(each.value)}});
  }
  return out;
}

json::object session_as_json(const session_report& one) {
  json::array incoming, outgoing;
  for (const auto& link : one.links)
    (link.is_incoming ? incoming : outgoing).push_back(session_link_as_json(link));
  json::object out;
  out["channel_number"] = one.channel;
  out["handle_max"] = one.handle_max;
  out["next_incoming_id"] = one.next_incoming_id;
  out["incoming_window"] = one.incoming_window;
  out["next_outgoing_id"] = one.next_outgoing_id;
  out["remote_incoming_window"] = one.remote_incoming_window;
  out["remote_outgoing_window"] = one.remote_outgoing_window;
  out["outgoing_unsettled_deliveries"] = one.outgoing_unsettled;
  out["incoming_links"] = std::move(incoming);
  out["outgoing_links"] = std::move(outgoing);
  return out;
}

void add_protocol_fields(const client_report& one, json::object& to) {
  if (has_sessions(one)) to["container_id"] = text_of(one.client_id);
  if (one.socket.type.empty()) return;
  to["socket_type"] = text_of(one.socket.type);
  to["exchange"] = text_unless_empty(one.socket.exchange);
  to["queue"] = text_unless_empty(one.socket.queue);
  to["subscriptions"] = one.socket.subscriptions;
}

json::object connection_as_json(const client_report& one, const std::string& node) {
  auto properties = table_as_json(one.properties);
  json::object out;
  out["name"] = text_of(connection_name_of(one));
  out["node"] = node_shown(one, node);
  out["user"] = text_of(one.user);
  out["user_who_performed_action"] = text_of(one.user);
  out["vhost"] = text_of(one.vhost);
  out["state"] = text_of(one.state);
  out["protocol"] = text_of(one.protocol);
  if (!one.client_id.empty()) {
    out["client_id"] = text_of(one.client_id);
    properties["client_id"] = text_of(one.client_id);  // RabbitMQ's tools read it here.
  }
  add_protocol_fields(one, out);
  out["type"] = "network";
  if (one.auth_backend != "internal") out["auth_backend"] = text_of(one.auth_backend);
  out["auth_mechanism"] = text_of(one.mechanism);
  out["channels"] = one.channels.size();
  out["channel_max"] = one.channel_max;
  out["frame_max"] = one.frame_max;
  out["timeout"] = one.heartbeat;
  out["connected_at"] = one.connected_at;
  out["host"] = text_of(one.host);
  out["port"] = one.port;
  out["peer_host"] = text_of(one.peer_host);
  out["peer_port"] = one.peer_port;
  out["ssl"] = !one.tls.empty();
  const auto comma = std::min(one.tls.find(", "), one.tls.size());
  const auto text_if_tls = [&](std::string text) {
    return one.tls.empty() ? json::value(nullptr) : json::value(text_of(text));
  };
  out["ssl_protocol"] = text_if_tls(one.tls.substr(0, comma));
  out["ssl_cipher"] = text_if_tls(one.tls.substr(std::min(comma + 2, one.tls.size())));
  add_figure(out, {"recv_oct", "recv_oct_details"},
             {static_cast<std::int64_t>(one.bytes_received), one.receive_rate});
  add_figure(out, {"send_oct", "send_oct_details"},
             {static_cast<std::int64_t>(one.bytes_sent), one.send_rate});
  const auto totals = totals_of(one);
  out["publish_rate"] = totals.publish_rate;
  out["deliver_rate"] = totals.deliver_rate;
  out["messages_unacknowledged"] = totals.unacknowledged;
  out["waits_for"] = text_of(totals.waits_for);
  out["recv_cnt"] = one.reads;
  out["send_cnt"] = one.writes;
  if (const auto* given = properties.if_contains("connection_name"); given != nullptr && given->is_string())
    out["user_provided_name"] = *given;
  out["client_properties"] = std::move(properties);
  return out;
}

json::object connection_details(const client_report& one) {
  return {{"name", text_of(connection_name_of(one))},
          {"peer_host", text_of(one.peer_host)},
          {"peer_port", one.peer_port}};
}

json::object consumer_as_json(const client_report& one, const channel_report& channel,
                              const consumer_report& consumer, const std::string& node) {
  json::object out;
  out["consumer_tag"] = text_of(consumer.tag);
  out["id"] = consumer.id;
  out["queue"] = json::object{{"name", text_of(consumer.queue)}, {"vhost", text_of(one.vhost)}};
  out["ack_required"] = consumer.acknowledges;
  out["exclusive"] = consumer.exclusive;
  out["prefetch_count"] = consumer.prefetch;
  out["messages_unacknowledged"] = consumer.held;
  out["consumer_timeout"] = consumer.timeout;
  out["active"] = consumer.is_active;
  out["activity_status"] = consumer.is_active ? "up" : "waiting";
  out["arguments"] = table_as_json(consumer.arguments);
  out["channel_details"] = json::object{{"name", text_of(name_of(one, channel))},
                                        {"number", channel.number},
                                        {"node", node_shown(one, node)},
                                        {"user", text_of(one.user)},
                                        {"connection_name", text_of(connection_name_of(one))},
                                        {"peer_host", text_of(one.peer_host)},
                                        {"peer_port", one.peer_port}};
  if (const auto given = given_name_of(one); !given.empty())
    out["channel_details"].get_object()["user_provided_name"] = json_of_text(given);
  return out;
}

json::object channel_as_json(const client_report& one, const channel_report& channel,
                             const std::string& node) {
  json::object out;
  out["name"] = text_of(name_of(one, channel));
  out["number"] = channel.number;
  out["node"] = node_shown(one, node);
  out["user"] = text_of(one.user);
  out["user_who_performed_action"] = text_of(one.user);
  out["vhost"] = text_of(one.vhost);
  out["state"] = channel.is_closing ? "closing" : one.state == "flow" ? "flow" : "running";
  out["connection_details"] = connection_details(one);
  out["consumer_count"] = channel.consumers.size();
  out["prefetch_count"] = channel.prefetch;
  out["global_prefetch_count"] = channel.prefetch_of_all;
  out["confirm"] = channel.confirms;
  out["transactional"] = channel.is_transactional;
  out["messages_unacknowledged"] = channel.unacknowledged;
  out["messages_unconfirmed"] = channel.unconfirmed;
  out["messages_uncommitted"] = channel.uncommitted;
  out["acks_uncommitted"] = channel.uncommitted_answers;
  std::array<rated_counter, channel_number_count> passed{};
  for (std::size_t i = 0; i < passed.size(); ++i)
    passed[i] = {static_cast<std::int64_t>(channel.passed[i]), channel.rates[i]};
  json::object messages;
  add_figures(messages, std::span{node_figure_names}.first(passed.size()), passed);
  out["message_stats"] = std::move(messages);
  return out;
}

json::object channel_with_consumers(const client_report& one, const channel_report& channel,
                                    const std::string& node) {
  auto out = channel_as_json(one, channel, node);
  json::array consumers;
  for (const auto& each : channel.consumers) consumers.push_back(consumer_as_json(one, channel, each, node));
  out["consumer_details"] = std::move(consumers);
  out["publishes"] = json::array{};
  out["deliveries"] = json::array{};
  return out;
}

// Each name is made once, and each report moves once.
clients ordered_by_name(clients all) {
  std::vector<std::pair<std::string, client_report*>> names;
  names.reserve(all.size());
  for (auto& each : all) names.emplace_back(connection_name_of(each), &each);
  std::sort(names.begin(), names.end());
  clients out;
  out.reserve(all.size());
  for (const auto& [name, report] : names) out.push_back(std::move(*report));
  return out;
}

// Answers with what `show` makes of the clients that the user may see, ordered by name; or of those that it may close.
void look_at_clients(const call& asked, const responder& answer,
                     std::function<response(const clients&)> show) {
  if (asked.node.clients == nullptr) return answer(show({}));
  std::optional<std::string> vhost, user;
  if (const auto* const wanted = asked.find("vhost")) vhost = *wanted;
  if (asked.request.is_read() ? !asked.who->may_monitor() : !asked.who->may_administer())
    user = asked.account();
  // Each node of a cluster closes its own.
  const auto list = asked.request.is_read() ? &client_view::list_clients : &client_view::list_own_clients;
  (asked.node.clients->*list)(
      [vhost, user, answer, show = std::move(show), later = asked.later](clients all) {
        std::erase_if(all, [&](const client_report& each) {
          return (vhost && each.vhost != *vhost) || (user && account_of(each) != *user);
        });
        // Not on the thread of the clients themselves, for there may be thousands.
        (*later)([all = std::move(all), answer, show]() mutable {
          answer(show(ordered_by_name(std::move(all))));
        });
      });
}

const client_report* find_client(const clients& all, const std::string& name) {
  const auto found = std::find_if(
      all.begin(), all.end(), [&](const client_report& each) { return connection_name_of(each) == name; });
  return found == all.end() ? nullptr : &*found;
}

// The header X-Reason says what the clients are told.
std::string closing_reason(const call& asked) {
  const auto& given = asked.request.reason;
  return given.empty() ? "Closed via management plugin" : given;
}

response no_connection(const std::string& name) {
  return error_response(404, "there is no connection '" + name + "'");
}

}  // namespace

void list_connections(const call& asked, const responder& answer) {
  look_at_clients(
      asked, answer, [query = asked.request.query, node = asked.node.broker.node_name()](const clients& all) {
        return object_list(
            query, list_source{all.size(), [&](std::size_t i) { return connection_as_json(all[i], node); },
                               [&](std::size_t i) { return connection_name_of(all[i]); }});
      });
}

void show_connection(const call& asked, const responder& answer) {
  look_at_clients(
      asked, answer, [name = asked["connection"], node = asked.node.broker.node_name()](const clients& all) {
        const auto* const found = find_client(all, name);
        return found == nullptr ? no_connection(name) : json_response(connection_as_json(*found, node));
      });
}

void list_sessions(const call& asked, const responder& answer) {
  look_at_clients(asked, answer, [name = asked["connection"]](const clients& all) {
    const auto* const found = find_client(all, name);
    if (found == nullptr) return no_connection(name);
    if (!has_sessions(*found))
      return error_response(400, "only AMQP 1.0 has sessions: ask for the channels of this connection");
    json::array out;
    for (const auto& each : found->sessions) out.push_back(session_as_json(each));
    return json_response(out);
  });
}

void close_connection_named(const call& asked, const responder& answer) {
  auto* const node = asked.node.clients;
  look_at_clients(asked, answer,
                  [node, name = asked["connection"], reason = closing_reason(asked)](const clients& all) {
                    const auto* const found = find_client(all, name);
                    if (found == nullptr) return no_connection(name);
                    node->close_client(found->id, reason);
                    return done();
                  });
}

response close_connections_of_user(const call& asked) {
  if (asked.who->may_administer() || !asked.node.broker.has_external_logins()) {
    asked.node.administration.close_connections(std::nullopt, asked["user"], closing_reason(asked));
    return done();
  }
  // A user must not close the connections of an external user who has the same name.
  const auto close_all = [node = asked.node.clients, reason = closing_reason(asked)](const clients& own) {
    for (const auto& each : own) node->close_client(each.id, reason);
    return done();
  };
  look_at_clients(
      asked, [](const response&) {}, close_all);
  return done();
}

// Posthorn's own.
response close_connections_to_vhost(const call& asked) {
  const auto& name = asked["vhost"];
  if (!asked.access->find_vhost(name)) return error_response(404, "there is no virtual host '" + name + "'");
  asked.node.administration.close_connections(name, std::nullopt, closing_reason(asked));
  return done();
}

void list_connections_of_user(const call& asked, const responder& answer) {
  look_at_clients(asked, answer,
                  [query = asked.request.query, user = asked["user"],
                   node = asked.node.broker.node_name()](const clients& all) {
                    std::vector<json::object> out;
                    for (const auto& each : all) {
                      if (each.user != user) continue;
                      out.push_back({{"name", text_of(connection_name_of(each))},
                                     {"node", node_shown(each, node)},
                                     {"user", text_of(each.user)},
                                     {"vhost", text_of(each.vhost)}});
                    }
                    return object_list(query, out);
                  });
}

void list_channels(const call& asked, const responder& answer) {
  const auto* const connection = asked.find("connection");
  look_at_clients(
      asked, answer,
      [query = asked.request.query, node = asked.node.broker.node_name(),
       only = connection == nullptr ? std::nullopt : std::optional{*connection}](const clients& all) {
        if (only && find_client(all, *only) == nullptr) return no_connection(*only);
        std::vector<std::pair<const client_report*, const channel_report*>> found;
        for (const auto& each : all) {
          if (only && connection_name_of(each) != *only) continue;
          for (const auto& channel : each.channels) found.emplace_back(&each, &channel);
        }
        const auto entry = [&](std::size_t i) {
          return channel_as_json(*found[i].first, *found[i].second, node);
        };
        const auto name = [&](std::size_t i) { return name_of(*found[i].first, *found[i].second); };
        return object_list(query, list_source{found.size(), entry, name});
      });
}

void show_channel(const call& asked, const responder& answer) {
  look_at_clients(asked, answer,
                  [name = asked["channel"], node = asked.node.broker.node_name()](const clients& all) {
                    for (const auto& each : all) {
                      if (!name.starts_with(connection_name_of(each))) continue;
                      for (const auto& channel : each.channels) {
                        if (name_of(each, channel) == name)
                          return json_response(channel_with_consumers(each, channel, node));
                      }
                    }
                    return error_response(404, "there is no channel '" + name + "'");
                  });
}

// Adds those who consume from the queue, whoever they are: the user may see the queue.
void add_consumers(const call& asked, json::object to, const responder& answer) {
  const auto tell = [answer, query = asked.request.query](const json::object& shown) {
    const auto wanted = listing::of(query);
    answer(wanted ? response{200, "application/json", wanted->text_of(shown), {}}
                  : error_response(wanted.error()));
  };
  // Autoscalers ask for idle queues all day, and no connection needs to hear of that.
  to["consumer_details"] = json::array{};
  if (asked.node.clients == nullptr || to.at("consumers") == 0) return tell(to);
  asked.node.clients->list_clients([tell, to = std::move(to), vhost = asked["vhost"], queue = asked["queue"],
                                    node = asked.node.broker.node_name()](const clients& all) mutable {
    json::array found;
    for (const auto& each : all) {
      if (each.vhost != vhost) continue;
      for (const auto& channel : each.channels) {
        for (const auto& consumer : channel.consumers) {
          if (consumer.queue == queue) found.push_back(consumer_as_json(each, channel, consumer, node));
        }
      }
    }
    to["consumer_details"] = std::move(found);
    tell(to);
  });
}

void list_queues_of_user(const call& asked, const responder& answer) {
  if (asked.node.clients == nullptr) return answer(json_response(json::array{}));
  std::vector<std::shared_ptr<const topology>> where;
  for (const auto& entry : asked.access->vhosts()) {
    if (auto found = find_topology(asked, entry->what.name)) where.push_back(std::move(found));
  }
  asked.node.clients->list_clients(
      [answer, where = std::move(where), user = asked["user"]](const clients& all) {
        std::set<std::uint64_t> own;
        for (const auto& each : all) {
          if (account_of(each) == user) own.insert(each.id);
        }
        json::array out;
        for (const auto& vhost : where) {
          vhost->for_each_queue([&](const queue_ptr& queue) {
            if (queue->owner && own.contains(queue->owner->value))
              out.push_back(
                  {{"name", text_of(queue->name)}, {"vhost", text_of(vhost->vhost())}, {"exclusive", true}});
          });
        }
        answer(json_response(out));
      });
}

void list_consumers(const call& asked, const responder& answer) {
  look_at_clients(
      asked, answer, [query = asked.request.query, node = asked.node.broker.node_name()](const clients& all) {
        std::vector<std::tuple<const client_report*, const channel_report*, const consumer_report*>> found;
        for (const auto& each : all) {
          for (const auto& channel : each.channels) {
            for (const auto& consumer : channel.consumers) found.emplace_back(&each, &channel, &consumer);
          }
        }
        const auto entry = [&](std::size_t i) {
          const auto [client, channel, consumer] = found[i];
          return consumer_as_json(*client, *channel, *consumer, node);
        };
        return object_list(query, list_source{found.size(), entry});
      });
}

}  // namespace posthorn::http
