#include "management/api/topics/transactions.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/topics/topic_job.hpp"
#include "management/views/transaction_view.hpp"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object transaction_as_json(const transaction_summary& from) {
  json::object out;
  out["vhost"] = text_of(from.vhost);
  out["name"] = text_of(from.name);
  out["protocol"] = from.producer ? "kafka" : "queues";
  out["state"] = text_of(from.state);
  out["age_ms"] = std::max<std::int64_t>(0, from.age);
  out["participants"] = list_of(from.participants);
  out["coordinator"] =
      from.coordinator.empty() ? json::value(nullptr) : json::value(text_of(from.coordinator));
  if (!from.producer) return out;
  out["producer_id"] = std::to_string(from.producer->id);  // JavaScript would round the number.
  out["producer_epoch"] = from.producer->epoch;
  out["timeout_ms"] = from.producer->timeout;
  return out;
}

bool has_transaction_right(const call& asked, permission right, const std::string& vhost,
                           const std::string& name) {
  return asked.permissions(vhost)->allows(right, "transaction:" + name);
}

// Collects the transactions that the request addresses, and that its user may see.
class transaction_search {
public:
  struct match {
    json::object fields;
    std::optional<node_number> node;  // This node reported it first. nullopt is the local one.
  };

  explicit transaction_search(topic_job& job)
      : job_{job}, asked_{job.asked}, view_{asked_.node.topology->transactions()} {
    if (view_ == nullptr || !view_->is_enabled()) return;
    add_all(view_->list_over_queues());
    if (is_for_one_part(asked_.request)) return;
    ask_coordinators();
    if (asked_.who->may_monitor()) ask_other_nodes();
  }

  // The keys are the virtual host, the name and the protocol.
  std::map<std::tuple<std::string, std::string, std::string>, match> matches;

private:
  [[nodiscard]] bool is_addressed(std::string_view key, const std::string& value) const {
    const auto* const wanted = asked_.find(key);
    return wanted == nullptr || *wanted == value;
  }

  void add_all(const transaction_view::summaries& all) {
    for (const auto& one : all) {
      if (!is_addressed("vhost", one.vhost) || !is_addressed("transaction", one.name)) continue;
      const auto may = [&](permission right) {
        return one.producer && has_transaction_right(asked_, right, one.vhost, one.name);
      };
      if (asked_.who->may_monitor() || may(permission::read) || may(permission::write) ||
          may(permission::configure))
        add(transaction_as_json(one), std::nullopt);
    }
  }

  // Each journal of a transaction over queues reports its own part.
  void add(const json::value& row, std::optional<node_number> node) {
    if (!part(row, "participants").is_array()) return;
    const auto [at, is_new] =
        matches.try_emplace({text_at(row, "vhost"), text_at(row, "name"), text_at(row, "protocol")},
                            match{row.get_object(), node});
    if (is_new) return;
    auto& known = at->second.fields;
    if (text_at(row, "state") == "committing") known["state"] = "committing";
    if (known["coordinator"].is_null()) known["coordinator"] = part(row, "coordinator");
    for (const auto& one : items_at(row, "participants")) known["participants"].get_array().push_back(one);
  }

  void ask_coordinators() {
    const auto* const name = asked_.find("transaction");
    std::vector<awaited<std::optional<transaction_view::summaries>>> open;
    for (const auto& where : topologies_of(asked_)) {
      const auto only = name == nullptr ? nullptr : topics_of(asked_)->coordinator_of(*where, *name);
      for (std::int32_t i = 0; i < kafka::coordinator_count; ++i) {
        const auto coordinator = kafka::find_coordinator(*where, i);
        if (!coordinator || (only && only->id != coordinator->id)) continue;
        view_->list_in_kafka(where->vhost(), *coordinator,
                             open.emplace_back(topic_job::read_time).callback());
      }
    }
    for (auto& one : open) {
      if (const auto listed = one.take(); listed && *listed) {
        add_all(**listed);
      } else {
        job_.warnings.insert("transactions may be missing, because a coordinator is unavailable");
      }
    }
  }

  void ask_other_nodes() {
    auto whole = asked_.request;
    whole.method = "GET";
    std::vector<std::pair<member_summary, awaited<result<response>>>> open;
    for (const auto& member : other_members(asked_)) {
      if (member.is_running) open.emplace_back(member, job_.pass(member.number, whole, topic_job::read_time));
    }
    for (auto& [member, reply] : open) {
      if (const auto got = reply.take(); got && *got && (*got)->status < 500) {
        add_reply(**got, member.number);
      } else {
        job_.warnings.insert("transactions may be missing, because the node " + in_quotes(member.name) +
                             " does not answer");
      }
    }
  }

  void add_reply(const response& reply, node_number from) {
    const auto body = json_value(reply.body);
    if (!body) return;
    if (!body->is_array()) return add(*body, from);
    for (const auto& row : body->get_array()) add(row, from);
  }

  topic_job& job_;
  const call& asked_;
  const transaction_view* const view_;
};

response missing_transaction(const topic_job& job) {
  if (!job.warnings.empty()) return error_response(503, *job.warnings.begin() + ": try again");
  return error_response(404, "there is no unfinished transaction " + in_quotes(job.asked["transaction"]));
}

response abort_response(const call& asked, std::optional<abort_outcome> outcome) {
  if (outcome == abort_outcome::aborted) return done();
  const auto which = "the transaction " + in_quotes(asked["transaction"]);
  if (outcome == abort_outcome::too_late)
    return error_response(409, which + " cannot be aborted: it is committed, or has just ended");
  return error_response(
      503, "the coordinator or a participant of " + which +
               " is unavailable, and the abort may still take effect: see `posthorn cluster status`");
}

response abort_kafka_transaction(const call& asked) {
  const auto& name = asked["transaction"];
  if (!has_transaction_right(asked, permission::configure, asked["vhost"], name))
    return error_response(
        401, "not allowed: the user lacks the configure permission on " + in_quotes("transaction:" + name));
  const auto where = find_topology(asked, asked["vhost"]);
  const auto coordinator = where ? topics_of(asked)->coordinator_of(*where, name) : nullptr;
  if (!coordinator) return abort_response(asked, abort_outcome::too_late);
  awaited<abort_outcome> outcome{topic_job::write_time};
  asked.node.topology->transactions()->abort_in_kafka(*coordinator, name, outcome.callback());
  return abort_response(asked, outcome.take());
}

response abort_queue_transaction(const topic_job& job, std::optional<node_number> node) {
  const auto& asked = job.asked;
  if (!asked.who->may_administer())
    return error_response(401, "not allowed: only an administrator may abort a transaction over queues");
  if (node) {
    const auto reply = job.pass(*node, asked.request, topic_job::write_time).take();
    return reply && *reply ? **reply : abort_response(asked, abort_outcome::unavailable);
  }
  awaited<abort_outcome> outcome{topic_job::write_time};
  asked.node.topology->transactions()->abort_over_queues(asked["transaction"], outcome.callback());
  return abort_response(asked, outcome.take());
}

}  // namespace

void list_transactions(const call& asked, const responder& answer) {
  topic_job::start(asked, answer, [](topic_job& job) {
    transaction_search search{job};
    std::vector<json::object> rows;
    rows.reserve(search.matches.size());
    for (auto& [key, one] : search.matches) rows.push_back(std::move(one.fields));
    return object_list(job.asked.request.query, rows);
  });
}

void show_transaction(const call& asked, const responder& answer) {
  topic_job::start(asked, answer, [](topic_job& job) {
    const transaction_search search{job};
    return search.matches.empty() ? missing_transaction(job)
                                  : json_response(search.matches.begin()->second.fields);
  });
}

void abort_transaction(const call& asked, const responder& answer) {
  topic_job::start(asked, answer, [](topic_job& job) {
    const transaction_search search{job};
    if (search.matches.empty()) return missing_transaction(job);
    const auto& found = search.matches.begin()->second;
    return found.fields.contains("producer_id") ? abort_kafka_transaction(job.asked)
                                                : abort_queue_transaction(job, found.node);
  });
}

}  // namespace posthorn::http
