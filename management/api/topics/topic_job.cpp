#include "management/api/topics/topic_job.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// A job has up to this number of probes open at a time.
constexpr std::size_t probes_max = 500;

std::int64_t probe_field(const json::value& from, std::string_view key) {
  const auto* const number = part(from, key).if_int64();
  return number == nullptr ? -1 : *number;
}

request probe_request(const std::string& vhost, const std::vector<partition_probe>& probes) {
  json::array list;
  for (const auto& one : probes) {
    list.push_back(json::object{{"topic", text_of(one.topic)},
                                {"partition", one.partition},
                                {"kind", static_cast<int>(one.kind)},
                                {"value", one.value},
                                {"committed_at", one.committed_at}});
  }
  request out;
  out.method = "POST";
  out.path = "/api/topic-probes/" + percent_encoded(vhost);
  out.body = json_text(json::object{{"probes", std::move(list)}});
  return out;
}

result<std::vector<partition_probe>> probes_in(const request& asked) {
  auto fields = json_body(asked);
  if (!fields) return fields.error();
  const json::value body(std::move(*fields));
  std::vector<partition_probe> out;
  for (const auto& one : items_at(body, "probes")) {
    const auto index = probe_field(one, "partition"), kind = probe_field(one, "kind"),
               value = probe_field(one, "value");
    if (out.size() == probes_max)
      return refused("a request may have at most " + std::to_string(probes_max) + " probes");
    if (std::min({index, kind, value}) < 0 || index > INT32_MAX ||
        kind > static_cast<int>(probe_kind::offset_at_time))
      return refused("a probe has an invalid partition, kind or value");
    out.push_back({text_at(one, "topic"), static_cast<std::int32_t>(index), static_cast<probe_kind>(kind),
                   value, std::max<std::int64_t>(probe_field(one, "committed_at"), 0)});
  }
  return out;
}

response probe_response(const std::vector<probe_result>& results) {
  json::array list;
  for (const auto& one : results) {
    json::object lags;
    for (const auto& [reader, lag] : one.reader_lags) lags[reader] = lag;
    list.push_back(json::object{{"start", one.start},
                                {"end", one.end},
                                {"stable", one.stable},
                                {"offset", one.offset},
                                {"value", one.value},
                                {"problem", text_of(one.problem)},
                                {"reader_lags", std::move(lags)}});
  }
  return json_response(json::object{{"results", std::move(list)}});
}

std::vector<probe_result> probe_results_in(const response& told) {
  std::vector<probe_result> out;
  const auto body = json_value(told.body);
  if (!body) return out;
  for (const auto& one : items_at(*body, "results")) {
    out.push_back({probe_field(one, "start"), probe_field(one, "end"), probe_field(one, "value"),
                   text_at(one, "problem")});
    out.back().offset = probe_field(one, "offset");
    out.back().stable = probe_field(one, "stable");
    const auto& lags = part(one, "reader_lags");
    if (!lags.is_object()) continue;
    for (const auto& lag : lags.get_object())
      out.back().reader_lags[std::string{lag.key()}] = number_at(lags, lag.key());
  }
  return out;
}

// Returns nullopt for each partition that did not answer in time.
std::vector<std::optional<probe_result>> probe_here(const topic_view& topics, const topology& where,
                                                    const std::vector<partition_probe>& probes) {
  std::vector<awaited<probe_result>> open;
  for (const auto& one : probes) {
    auto then = open.emplace_back(topic_job::read_time).callback();
    if (const auto partition = kafka::find_partition(where, one.topic, one.partition)) {
      topics.probe(where.vhost(), *partition, one, std::move(then));
    } else {
      then({});
    }
  }
  std::vector<std::optional<probe_result>> out;
  out.reserve(open.size());
  for (auto& one : open) out.push_back(one.take());
  return out;
}

}  // namespace

void topic_job::start(const call& original, const responder& answer,
                      std::function<response(topic_job&)> work) {
  if (topics_of(original) == nullptr) return answer(nothing_here(original));
  const auto copy = std::make_shared<const request>(original.request);
  const call kept{original.node, *copy, original.values, original.who, original.access, original.later};
  answer_by_errand(original, answer, [copy, kept, work = std::move(work)](repair_view&) {
    topic_job job{kept};
    auto out = work(job);
    add_warnings(out, std::vector<std::string>(job.warnings.begin(), job.warnings.end()));
    return out;
  });
}

awaited<kafka::group_answer> topic_job::ask(const queue_definition& coordinator, std::string group,
                                            kafka::group_request what,
                                            std::chrono::milliseconds within) const {
  awaited<kafka::group_answer> out{within};
  topics_of(asked)->ask_coordinator(coordinator, std::move(group), std::move(what), out.callback());
  return out;
}

awaited<result<response>> topic_job::pass(node_number to, request what,
                                          std::chrono::milliseconds within) const {
  what.query = "local=1";
  awaited<result<response>> out{within};
  pass_call(asked, to, what, within, out.callback());
  return out;
}

std::vector<probe_result> topic_job::probe_at(std::optional<node_number> leader, const topology& where,
                                              const std::vector<partition_probe>& probes) {
  std::vector<probe_result> out;
  if (silent_.contains(leader)) return out;
  if (leader) {
    const auto told = pass(*leader, probe_request(where.vhost(), probes), read_time + read_time / 2).take();
    if (told && *told) return probe_results_in(**told);
    silent_.insert(leader);
    return out;
  }
  for (const auto& one : probe_here(*topics_of(asked), where, probes)) {
    if (!one) silent_.insert(leader);
    out.push_back(one.value_or(probe_result{}));
  }
  return out;
}

std::vector<probe_result> topic_job::probe(const topology& where,
                                           const std::vector<partition_probe>& probes) {
  const auto* const cluster = if_member(asked.node.cluster);
  const auto now = cluster == nullptr || probes.empty() ? cluster_summary{} : cluster->summary();
  std::map<std::optional<node_number>, std::vector<std::size_t>> by_leader;
  for (std::size_t i = 0; i < probes.size(); ++i) {
    const auto partition = kafka::find_partition(where, probes[i].topic, probes[i].partition);
    if (!partition) continue;
    const auto* const group = now.find(partition->group);
    const auto* const leader =
        now.find(group != nullptr ? group->leader : std::optional{home_of(partition->id)});
    by_leader[leader == nullptr || leader->is_self ? std::nullopt : std::optional{leader->number}].push_back(
        i);
  }
  std::vector<probe_result> out(probes.size());
  for (const auto& [leader, indexes] : by_leader) {
    for (std::size_t first = 0; first < indexes.size(); first += probes_max) {
      std::vector<partition_probe> some;
      for (auto i = first; i < std::min(indexes.size(), first + probes_max); ++i)
        some.push_back(probes[indexes[i]]);
      auto results = probe_at(leader, where, some);
      results.resize(some.size());
      for (std::size_t i = 0; i < results.size(); ++i) out[indexes[first + i]] = std::move(results[i]);
    }
  }
  for (std::size_t i = 0; i < probes.size(); ++i) {
    if (!out[i].is_known())
      warnings.insert("a partition of the topic " + in_quotes(probes[i].topic) + " is unavailable");
  }
  return out;
}

void answer_probes(const call& asked, const responder& answer) {
  const auto where = find_topology(asked, asked["vhost"]);
  if (!where) return answer(nothing_here(asked));
  auto read = probes_in(asked.request);
  if (!read) return answer(error_response(read.error()));
  topic_job::start(asked, answer, [where, probes = std::move(*read)](topic_job& job) {
    std::vector<probe_result> results;
    for (const auto& one : probe_here(*topics_of(job.asked), *where, probes))
      results.push_back(one.value_or(probe_result{}));
    return probe_response(results);
  });
}

}  // namespace posthorn::http
