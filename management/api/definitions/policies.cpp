// Policies and operator policies, as in RabbitMQ. With `?plan`, a PUT or DELETE only says what it would change; with `?matches`,
// a list says to how many queues and exchanges each policy applies.
#include "access/policy.hpp"
#include "access/replica_count.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/definitions/policy_losses.hpp"
#include "management/api/definitions/policy_plan.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

json::object shown(std::string_view vhost, const policy& p) {
  auto out = to_json(p);
  out["vhost"] = text_of(vhost);
  out["name"] = text_of(p.name);
  return out;
}

const policy_set& set_of(const vhost_entry& entry, policy_kind kind) {
  return kind == policy_kind::ordinary ? entry.policies.ordinary : entry.policies.of_operator;
}

response list(const call& asked, policy_kind kind) {
  const auto* const vhost = asked.find("vhost");
  json::array out;
  for (const auto& entry : asked.access->vhosts()) {
    const auto& name = entry->what.name;
    if ((vhost != nullptr && name != *vhost) || !asked.may_see(name)) continue;
    const auto first = out.size();
    set_of(*entry, kind).for_each([&](const policy& p) { out.push_back(shown(name, p)); });
    if (const auto within =
            parameter_in(asked.request.query, "matches") ? find_topology(asked, name) : nullptr) {
      auto matches = matches_of_policies(*within, set_of(*entry, kind));
      auto index = first;
      set_of(*entry, kind).for_each([&](const policy& p) {
        out[index++].get_object()["matches"] = matches[p.name];
      });
    }
    // The lowest priority comes first, as in RabbitMQ.
    std::stable_sort(out.begin() + static_cast<std::ptrdiff_t>(first), out.end(),
                     [](const auto& a, const auto& b) {
                       return a.at("priority").as_int64() < b.at("priority").as_int64();
                     });
  }
  return json_response(out);
}

response show(const call& asked, policy_kind kind) {
  const auto &vhost = asked["vhost"], &name = asked["policy"];
  const auto entry = asked.access->find_vhost(vhost);
  const auto* const found = entry && asked.may_see(vhost) ? set_of(*entry, kind).find(name) : nullptr;
  if (found == nullptr) return error_response(404, "there is no policy '" + name + "' in this virtual host");
  return json_response(shown(vhost, *found));
}

// Without a policy, the plan is that of deleting the one that the path names.
response planned_policy(const call& asked, policy_kind kind, const checked_policy* next) {
  const auto entry = asked.access->find_vhost(asked["vhost"]);
  const auto within = find_topology(asked, asked["vhost"]);
  if (!entry || !within) return error_response(404, "there is no virtual host '" + asked["vhost"] + "'");
  auto after = entry->policies;
  if (next != nullptr) {
    after.of(kind).set(next->value);
  } else if (!after.of(kind).erase(asked["policy"])) {
    return error_response(404, "there is no policy '" + asked["policy"] + "' in this virtual host");
  }
  auto out = plan_of_policies(*within, entry->policies, after);
  policy_losses losses;
  losses.add(asked, asked["vhost"], after);
  out["erases"] = losses.to_json();
  out["warnings"] = next == nullptr ? json::array{} : list_of(next->warnings);
  return json_response(out);
}

void set(const call& asked, policy_kind kind, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  auto checked = policy_of(kind, asked["policy"], *fields);
  if (checked && if_member(asked.node.cluster) != nullptr) checked = checked_for_cluster(std::move(*checked));
  if (!checked) return answer(error_response(checked.error()));
  if (parameter_in(asked.request.query, "plan")) {
    return answer_with_counts(asked, answer, [kind, next = std::move(*checked)](const call& again) {
      return planned_policy(again, kind, &next);
    });
  }
  asked.node.administration.change(
      put_policy{kind, asked["vhost"], std::move(checked->value)},
      [answer, warnings = std::move(checked->warnings)](const result<access_answer>& done) {
        auto out = response_to(done);
        add_warnings(out, warnings);
        answer(std::move(out));
      });
}

void remove(const call& asked, policy_kind kind, const responder& answer) {
  if (parameter_in(asked.request.query, "plan")) {
    return answer_with_counts(asked, answer,
                              [kind](const call& again) { return planned_policy(again, kind, nullptr); });
  }
  change(asked, remove_policy{kind, asked["vhost"], asked["policy"]}, answer);
}

constexpr auto ordinary = policy_kind::ordinary, of_operator = policy_kind::of_operator;

}  // namespace

response list_policies(const call& asked) { return list(asked, ordinary); }
response list_operator_policies(const call& asked) { return list(asked, of_operator); }
response show_policy(const call& asked) { return show(asked, ordinary); }
response show_operator_policy(const call& asked) { return show(asked, of_operator); }
void set_policy(const call& asked, const responder& answer) { set(asked, ordinary, answer); }
void set_operator_policy(const call& asked, const responder& answer) { set(asked, of_operator, answer); }
void delete_policy(const call& asked, const responder& answer) { remove(asked, ordinary, answer); }
void delete_operator_policy(const call& asked, const responder& answer) {
  remove(asked, of_operator, answer);
}

}  // namespace posthorn::http
