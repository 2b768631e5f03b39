#include "cli/cluster/recovery_note.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"

#include <boost/json/serialize.hpp>

namespace posthorn {
namespace {

std::string path_of_note(const std::string& cluster) {
  return "/api/global-parameters/posthorn-recovered-" + cluster;
}

boost::json::object object_or_empty(const boost::json::value& value) {
  return value.is_object() ? value.get_object() : boost::json::object{};
}

}  // namespace

recovery_note::recovery_note(std::string cluster, const boost::json::value& content)
    : cluster_{std::move(cluster)},
      groups_(object_or_empty(part(content, "groups"))),
      queues_(object_or_empty(part(content, "queues"))) {}

result<recovery_note> recovery_note::fetch(const node_access& from, const std::string& cluster) {
  const auto answer =
      http_order_ok(from, {.method = "GET", .path = path_of_note(cluster), .is_fine_without = true});
  if (!answer) return answer.error();
  return recovery_note{cluster, part(parse_json(answer->body).value, "value")};
}

result<void> recovery_note::put(const node_access& to) const {
  boost::json::object body;
  body["value"] = boost::json::object{{"groups", groups_}, {"queues", queues_}};
  const auto done = http_order_ok(to, {"PUT", path_of_note(cluster_), boost::json::serialize(body)});
  return done ? result<void>{} : done.error();
}

std::uint64_t recovery_note::index_of(group_id group) const {
  const auto* const found = groups_.if_contains(std::to_string(group.value));
  return found != nullptr && found->is_int64() && found->get_int64() > 0 ? found->to_number<std::uint64_t>()
                                                                         : 0;
}

sequence_set recovery_note::taken_of(const std::string& mailbox) const {
  sequence_set out;
  const auto* const found = queues_.if_contains(mailbox);
  if (found == nullptr || !found->is_array()) return out;
  for (const auto& one : found->get_array()) {
    const auto* const ends = one.if_array();
    if (ends == nullptr || ends->size() != 2 || !ends->front().is_int64() || !ends->back().is_int64())
      continue;
    const auto first = ends->front().get_int64(), last = ends->back().get_int64();
    if (0 < first && first <= last)
      out.add({{static_cast<std::uint64_t>(first)}, {static_cast<std::uint64_t>(last)}});
  }
  return out;
}

void recovery_note::add(const std::string& mailbox, const sequence_set& taken) {
  constexpr std::size_t ranges_max = 256;
  auto all = taken_of(mailbox);
  all.add(taken);
  auto& ranges = queues_[mailbox].emplace_array();
  for (const auto& range : all.take_ranges(ranges_max).ranges())
    ranges.emplace_back(boost::json::array{range.first.value, range.last.value});
}

}  // namespace posthorn
