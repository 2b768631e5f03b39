// The trace of messages. It shows keys and reasons of any virtual host, so it is for administrators.
//
//   POST   /api/trace   {"vhost": V, "exchange": X, "key": "order.*", "queue": Q, "header": "a=b", "count": N, "seconds": N}
//   GET    /api/trace?stations=all    the messages; `stations` is all, none, or the number of one message
//   DELETE /api/trace                 it stops, and can still be read
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/trace_view.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <array>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object watch_as_json(const trace_watch& watch) {
  json::object out{{"vhost", text_of(watch.vhost)}};
  if (watch.exchange) out["exchange"] = text_of(watch.exchange->empty() ? "amq.default" : *watch.exchange);
  if (watch.key) out["key"] = text_of(*watch.key);
  if (watch.queue) out["queue"] = text_of(*watch.queue);
  if (watch.header) out["header"] = text_of(*watch.header);
  out["count"] = watch.count;
  out["seconds"] = watch.duration.count();
  return out;
}

json::object station_as_json(const trace_station& station, const traced_message& message) {
  json::object out;
  out["station"] = text_of(to_string(station.kind));
  out["where"] = text_of(station.where.empty() ? "amq.default" : station.where);
  out["detail"] = text_of(station.detail);
  out["at_us"] = (station.at - message.began).count();
  if (station.sent != 0) out["message"] = station.sent;
  return out;
}

json::array traced_as_json(const trace_report& report, wanted_stations which) {
  std::vector<json::array> stations(report.messages.size());
  std::vector<std::optional<std::chrono::microseconds>> before(report.messages.size());
  for (const auto& station : report.stations) {
    const auto index = station.message - 1U;
    auto shown = station_as_json(station, report.messages[index]);
    shown["after_us"] = (station.at - std::exchange(before[index], station.at).value_or(station.at)).count();
    stations[index].push_back(std::move(shown));
  }
  json::array all;
  for (const auto& message : report.messages) {
    json::object out;
    out["number"] = message.number;
    if (message.cause != 0) out["cause"] = message.cause;
    out["at"] = report.started_at + message.began.count() / 1000;
    out["exchange"] = text_of(message.exchange);
    out["routing_key"] = text_of(message.routing_key);
    out["message_id"] = text_of(message.message_id);
    out["traceparent"] = text_of(message.traceparent);
    out["payload_bytes"] = message.body_size;
    out["last"] = station_as_json(message.last, message);
    if (which.of_all || which.of_one == message.number)
      out["stations"] = std::move(stations[message.number - 1U]);
    all.push_back(std::move(out));
  }
  return all;
}

json::object trace_as_json(const trace_view& view, wanted_stations which) {
  constexpr std::array<std::string_view, 4> phases{"none", "watching", "following", "ended"};
  const auto report = view.report(which);
  json::object out{{"state", text_of(phases[static_cast<std::size_t>(report.state)])}};
  if (report.state != trace_report::phase::none) {
    out["watch"] = watch_as_json(report.watch);
    out["started_at"] = report.started_at;
    out["ends_at"] = report.started_at + std::chrono::milliseconds{report.watch.duration}.count();
  }
  out["stations_lost"] = report.stations_lost;
  out["messages"] = traced_as_json(report, which);
  return out;
}

}  // namespace

response start_trace(const call& asked) {
  if (asked.node.trace == nullptr) return nothing_here(asked);
  auto given = given_values::in_body(asked.request);
  trace_watch watch;
  watch.vhost = given.text("vhost").value_or(watch.vhost);
  if (const auto exchange = given.text("exchange")) watch.exchange = exchange_in_path(*exchange);
  watch.key = given.text("key");
  watch.queue = given.text("queue");
  watch.header = given.text("header");
  watch.count = given.number("count", 1, trace_watch::messages_max).value_or(watch.count);
  if (const auto seconds = given.number("seconds", 1, std::size_t{trace_watch::duration_max.count()}))
    watch.duration = std::chrono::seconds{static_cast<std::int64_t>(*seconds)};
  if (const auto wrong = given.fault()) return error_response(*wrong);
  if (!asked.access->find_vhost(watch.vhost))
    return error_response(404, "there is no virtual host '" + watch.vhost + "'");
  if (const auto started = asked.node.trace->start(watch); !started)
    return error_response(started.error(), 409);
  return json_response(trace_as_json(*asked.node.trace, {}), 201);
}

response show_trace(const call& asked) {
  if (asked.node.trace == nullptr) return nothing_here(asked);
  auto given = given_values::in_query(asked.request);
  const auto wanted = given.text("stations").value_or("all");
  if (const auto wrong = given.fault()) return error_response(*wrong);
  wanted_stations which{.of_all = wanted == "all"};
  if (wanted != "all" && wanted != "none") {
    const auto number = whole_number("stations", wanted, 1, trace_watch::messages_max);
    if (!number) return error_response(400, "'stations' must be all, none, or the number of one message");
    which.of_one = static_cast<trace_number>(*number);
  }
  return json_response(trace_as_json(*asked.node.trace, which));
}

response stop_trace(const call& asked) {
  if (asked.node.trace == nullptr) return nothing_here(asked);
  asked.node.trace->stop();
  return done();
}

}  // namespace posthorn::http
