// Permissions of users in virtual hosts, and for topics there, as in RabbitMQ.
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

json::object shown(const vhost_permissions& p) {
  const auto& given = *p.resources();
  return {{"user", text_of(p.user())},
          {"vhost", text_of(p.vhost())},
          {"configure", text_of(given.configure)},
          {"write", text_of(given.write)},
          {"read", text_of(given.read)}};
}

template <class Chosen>
response list(const call& asked, Chosen chosen) {
  json::array out;
  asked.access->users().for_each_permissions([&](const vhost_permissions& p) {
    if (p.may_open() && chosen(p)) out.push_back(shown(p));
  });
  const auto name_in = [](const json::value& of) {
    return std::pair{std::string_view{of.at("vhost").get_string()},
                     std::string_view{of.at("user").get_string()}};
  };
  std::sort(out.begin(), out.end(), [&](const auto& a, const auto& b) { return name_in(a) < name_in(b); });
  return json_response(out);
}

json::object verdict_on(const vhost_permissions& of, permission which, const std::string& name,
                        const std::optional<std::string>& key) {
  if (!of.may_open()) {
    return {{"allowed", false},
            {"pattern", nullptr},
            {"reason", text_of("user " + in_quotes(of.user()) + " has no permissions in virtual host " +
                               in_quotes(of.vhost()))}};
  }
  const auto& given = *of.resources();
  auto deciding = which == permission::configure ? given.configure
                  : which == permission::write   ? given.write
                                                 : given.read;
  bool is_allowed = of.allows(which, name);
  const bool is_by_key = is_allowed && key && which != permission::configure && of.has_topics(name);
  if (is_by_key) {
    is_allowed = of.allows_topic(which, name, *key);
    of.for_each_topic([&](const std::string& exchange, const topic_permissions& topic) {
      if (exchange == name) deciding = which == permission::write ? topic.write : topic.read;
    });
  }
  const auto reason = std::string{is_by_key ? "the topic pattern for " : "the pattern for "} +
                      std::string{posthorn::to_string(which)} + ", " + in_quotes(deciding) +
                      (is_allowed ? ", matches " : ", does not match ") + in_quotes(is_by_key ? *key : name);
  return {{"allowed", is_allowed}, {"pattern", text_of(deciding)}, {"reason", text_of(reason)}};
}

// Answers ?plan&permission=write&name=orders, and &routing_key=… for a topic exchange.
response planned_permission(const call& asked) {
  const auto &user = asked["user"], &vhost = asked["vhost"];
  const auto& query = asked.request.query;
  if (!asked.access->users().find(user)) return error_response(404, "there is no user " + in_quotes(user));
  if (!asked.access->find_vhost(vhost))
    return error_response(404, "there is no virtual host " + in_quotes(vhost));
  const auto name = parameter_in(query, "name");
  if (!name)
    return error_response(
        400, "the parameter 'name' is missing: give a queue or exchange, for example name=orders");
  for (const auto which : {permission::configure, permission::write, permission::read}) {
    if (parameter_in(query, "permission") != posthorn::to_string(which)) continue;
    return json_response(verdict_on(*asked.access->users().permissions(user, vhost), which,
                                    name->empty() ? "amq.default" : *name,
                                    parameter_in(query, "routing_key")));
  }
  return error_response(400, "the permission must be configure, write or read");
}

response no_plan_of_change() {
  return error_response(400, "nothing was changed: use GET to preview permissions");
}

}  // namespace

response list_permissions(const call& asked) {
  return list(asked, [](const vhost_permissions&) { return true; });
}

response list_permissions_of_user(const call& asked) {
  const auto& name = asked["user"];
  if (!asked.access->users().find(name)) return error_response(404, "there is no user '" + name + "'");
  return list(asked, [&](const vhost_permissions& p) { return p.user() == name; });
}

response list_permissions_in_vhost(const call& asked) {
  const auto& name = asked["vhost"];
  if (!asked.access->find_vhost(name)) {
    return error_response(404, "there is no virtual host '" + name + "'");
  }
  return list(asked, [&](const vhost_permissions& p) { return p.vhost() == name; });
}

response show_permissions(const call& asked) {
  if (parameter_in(asked.request.query, "plan")) return planned_permission(asked);
  const auto& name = asked["user"];
  const auto found = asked.access->users().permissions(name, asked["vhost"]);
  if (!found->may_open())
    return error_response(404, "the user '" + name + "' has no permissions in this virtual host");
  return json_response(shown(*found));
}

namespace {

// The path itself is there: what it names is wrong, as RabbitMQ sees it.
responder as_bad_request(const responder& answer) {
  return [answer](response told) {
    if (told.status == 404) {
      const auto why = json_value(told.body);
      told = error_response(400, why ? text_in(why->get_object(), "reason").value_or("") : "");
    }
    answer(std::move(told));
  };
}

}  // namespace

void set_permissions(const call& asked, const responder& answer) {
  if (parameter_in(asked.request.query, "plan")) return answer(no_plan_of_change());
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto given = texts_in(*fields, {"configure", "write", "read"});
  if (!given) return answer(error_response(given.error()));
  const auto& patterns = *given;
  change(asked, put_permissions{asked["user"], asked["vhost"], {patterns[0], patterns[1], patterns[2]}},
         as_bad_request(answer));
}

void delete_permissions(const call& asked, const responder& answer) {
  if (parameter_in(asked.request.query, "plan")) return answer(no_plan_of_change());
  change(asked, remove_permissions{asked["user"], asked["vhost"]}, answer);
}

response list_topic_permissions(const call& asked) {
  const auto *const vhost = asked.find("vhost"), *const user = asked.find("user");
  json::array out;
  asked.access->users().for_each_permissions([&](const vhost_permissions& p) {
    if ((vhost != nullptr && p.vhost() != *vhost) || (user != nullptr && p.user() != *user)) return;
    p.for_each_topic([&](const std::string& exchange, const topic_permissions& given) {
      out.push_back(json::object{{"user", text_of(p.user())},
                                 {"vhost", text_of(p.vhost())},
                                 {"exchange", text_of(exchange)},
                                 {"write", text_of(given.write)},
                                 {"read", text_of(given.read)}});
    });
  });
  if (out.empty() && vhost != nullptr && user != nullptr)
    return error_response(404, "the user '" + *user + "' has no topic permissions in this virtual host");
  return json_response(out);
}

void set_topic_permissions(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto given = texts_in(*fields, {"exchange", "write", "read"});
  if (!given) return answer(error_response(given.error()));
  const auto& texts = *given;
  change(asked, put_topic_permissions{asked["user"], asked["vhost"], texts[0], {texts[1], texts[2]}},
         as_bad_request(answer));
}

void delete_topic_permissions(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto* const in_path = asked.find("exchange");
  change(
      asked,
      remove_topic_permissions{asked["user"], asked["vhost"],
                               in_path != nullptr ? std::optional{*in_path} : text_in(*fields, "exchange")},
      answer);
}

response refuse_topic_permissions(const call& asked) {
  constexpr std::string_view allowed = "GET, HEAD, PUT, DELETE";
  const auto fields = json_body(asked.request);
  return fields ? wrong_method(allowed, allowed) : error_response(fields.error());
}

}  // namespace posthorn::http
