// Streams, their readers, and their messages. Reading here moves no reader.
//
//   GET /api/streams, /api/streams/VHOST       a list as management/api/core/listing.hpp says, with the greatest lag of each
//   GET /api/streams/VHOST/NAME                with its readers
//   GET /api/streams/VHOST/NAME/messages?offset=N&count=50, or ?time=MILLISECONDS_SINCE_1970
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topic_definition.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/messaging/client_totals.hpp"
#include "management/views/stream_view.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object stream_as_json(const stream_report& stream, std::string_view vhost, std::string_view name) {
  const auto slowest = stream.readers.empty() ? stream_report::reader{} : stream.readers.front();
  json::object out;
  out["name"] = text_of(name);
  out["vhost"] = text_of(vhost);
  out["first_offset"] = stream.first_offset;
  out["next_offset"] = stream.next_offset;
  out["bytes"] = stream.size;
  out["segments"] = stream.segments;
  out["age_ms"] = stream.age;
  out["publish_rate"] = stream.publish_rate;
  out["reader_count"] = stream.reader_count;
  out["lag"] = slowest.lag;
  out["lag_ms"] = slowest.lag_time;
  if (stream.is_partition) {
    out["topic"] = text_of(kafka::topic_of_partition(name));
    for (const char* unknown : {"age_ms", "lag_ms"}) out[unknown] = nullptr;
  }
  return out;
}

// A reader inside of the node's own program has no connection.
json::array readers_as_json(const stream_report& stream, const std::vector<client_report>& connected) {
  json::array out;
  std::map<std::uint64_t, std::size_t> places;
  for (const auto& reader : stream.readers) {
    places[reader.consumer] = out.size();
    out.push_back(json::object{{"offset", reader.offset}, {"lag", reader.lag}, {"lag_ms", reader.lag_time}});
    if (stream.is_partition) out.back().get_object()["lag_ms"] = nullptr;
  }
  for (const auto& client : connected) {
    for (const auto& channel : client.channels) {
      for (const auto& consumer : channel.consumers) {
        const auto place = places.find(consumer.id);
        if (place == places.end()) continue;
        auto& reader = out[place->second].get_object();
        reader["consumer_tag"] = text_of(consumer.tag);
        reader["user"] = text_of(client.user);
        reader["connection"] = text_of(connection_name_of(client));
        if (const auto given = given_name_of(client); !given.empty())
          reader["user_provided_name"] = json_of_text(given);
      }
    }
  }
  return out;
}

json::object stream_entry_as_json(const stream_entry& entry) {
  constexpr std::size_t shown_max = 2048;
  const std::string_view whole{reinterpret_cast<const char*>(entry.message->body().data()),
                               entry.message->body().size()};
  auto shown = whole.substr(0, shown_max);
  // The cut may fall into a character.
  while (whole.size() > shown_max && shown.size() > shown_max - 3 && !is_utf8(shown)) shown.remove_suffix(1);
  const bool is_text = is_utf8(shown);
  json::object out;
  out["offset"] = entry.offset;
  out["at"] = entry.came_at;
  out["exchange"] = text_of(entry.message->exchange());
  out["routing_key"] = text_of(entry.message->routing_key());
  out["payload_bytes"] = whole.size();
  out["payload"] = text_of(is_text ? std::string{shown} : base64_of(shown));
  out["payload_encoding"] = is_text ? "string" : "base64";
  return out;
}

result<std::pair<queue_ptr, stream_report>> stream_in_path(const call& asked, std::size_t readers_max) {
  const auto where = asked.node.streams == nullptr ? nullptr : find_topology(asked, asked["vhost"]);
  const auto* const queue = where ? where->find_queue(asked["stream"]) : nullptr;
  auto report = queue == nullptr ? std::nullopt : asked.node.streams->describe(**queue, readers_max);
  if (const auto shown =
          report ? std::nullopt : asked.node.broker.show_queue(asked["vhost"], asked["stream"]);
      shown && shown->stream)
    return overloaded("the stream " + in_quotes(asked["stream"]) +
                      " currently has no leader: try again in a moment");
  if (!report) return error{errc::unreachable, "there is no stream " + in_quotes(asked["stream"])};
  return std::pair{*queue, std::move(*report)};
}

}  // namespace

response list_streams(const call& asked) {
  if (asked.node.streams == nullptr) return nothing_here(asked);
  std::vector<json::object> out;
  for (const auto& where : topologies_of(asked)) {
    where->for_each_queue([&](const queue_ptr& queue) {
      if (queue->role != stream_role::plain) return;
      if (const auto stream = asked.node.streams->describe(*queue, 1))
        out.push_back(stream_as_json(*stream, where->vhost(), queue->name));
    });
  }
  std::stable_sort(out.begin(), out.end(), [](const json::object& a, const json::object& b) {
    return a.at("name").get_string() < b.at("name").get_string();
  });
  return object_list(asked.request.query, out);
}

void show_stream(const call& asked, const responder& answer) {
  const auto found = stream_in_path(asked, SIZE_MAX);
  if (!found) return answer(error_response(found.error()));
  const auto tell = [answer, stream = found->second, vhost = asked["vhost"],
                     name = asked["stream"]](const std::vector<client_report>& connected) {
    auto out = stream_as_json(stream, vhost, name);
    out["readers"] = readers_as_json(stream, connected);
    answer(json_response(out));
  };
  if (asked.node.clients == nullptr || found->second.readers.empty()) return tell({});
  asked.node.clients->list_clients(tell);
}

void read_stream(const call& asked, const responder& answer) {
  if (auto no = refusal_to_see(asked, asked["vhost"], asked["stream"])) return answer(*no);
  auto given = given_values::in_query(asked.request);
  const auto offset = given.number("offset", 0, INT64_MAX), time = given.number("time", 0, INT64_MAX);
  const auto count = given.number("count", 1, 500).value_or(50);
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (offset && time) return answer(error_response(400, "give an offset or a time, not both"));
  const auto found = stream_in_path(asked, 0);
  if (!found) return answer(error_response(found.error()));
  const auto read = [streams = asked.node.streams, stream = found->first, offset, time, count] {
    const auto from = time ? streams->offset_at(*stream, static_cast<std::int64_t>(*time))
                           : result<std::uint64_t>{offset.value_or(0)};
    if (!from) return error_response(from.error());
    const auto entries = streams->read(*stream, *from, count);
    if (!entries) return error_response(entries.error());
    json::array out;
    for (const auto& entry : *entries) out.push_back(stream_entry_as_json(entry));
    return json_response(out);
  };
  if (!found->second.is_partition) return answer(read());
  answer_by_errand(asked, answer, [read](repair_view&) { return read(); });
}

}  // namespace posthorn::http
