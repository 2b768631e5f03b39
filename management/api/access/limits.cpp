// Limits of virtual hosts and users, as in RabbitMQ; quotas are among the former.
#include "access/quota.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/json_body.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <cstdint>
#include <string>

namespace posthorn::http {

namespace json = boost::json;

namespace {

// Adds one who has limits, if it is the one that the path names, or the path names none.
template <class Limits>
void add(json::array& out, const call& asked, const char* kind, const std::string& name,
         const Limits& limits) {
  const auto* const wanted = asked.find(kind);
  if (limits == Limits{} || (wanted != nullptr && name != *wanted)) return;
  json::object row{{kind, text_of(name)}, {"value", to_json(limits)}};
  if constexpr (requires { limits.size_quota; }) {
    if (quota_of(limits).size) row["used_bytes"] = asked.node.administration.used_quota(name);
  }
  out.push_back(std::move(row));
}

result<std::int64_t> limit_in(const request& asked) {
  const auto fields = json_body(asked);
  if (!fields) return fields.error();
  const auto* const value = fields->if_contains("value");
  if (value == nullptr || !value->is_int64())
    return refused("the field 'value' is missing or not an integer");
  return value->get_int64();
}

}  // namespace

response list_vhost_limits(const call& asked) {
  json::array out;
  for (const auto& entry : asked.access->vhosts()) {
    if (asked.may_see(entry->what.name)) add(out, asked, "vhost", entry->what.name, entry->what.limits);
  }
  return json_response(out);
}

response list_user_limits(const call& asked) {
  const auto* const wanted = asked.find("user");
  if (wanted != nullptr && !asked.access->users().find(*wanted))
    return error_response(404, "there is no user '" + *wanted + "'");
  json::array out;
  asked.access->users().for_each_user([&](const user& u) { add(out, asked, "user", u.name, u.limits); });
  return json_response(out);
}

void set_vhost_limit(const call& asked, const responder& answer) {
  const auto value = limit_in(asked.request);
  if (!value) return answer(error_response(value.error()));
  change(asked, put_vhost_limit{asked["vhost"], asked["limit"], *value}, answer);
}

void set_user_limit(const call& asked, const responder& answer) {
  const auto value = limit_in(asked.request);
  if (!value) return answer(error_response(value.error()));
  change(asked, put_user_limit{asked["user"], asked["limit"], *value}, answer);
}

void delete_vhost_limit(const call& asked, const responder& answer) {
  change(asked, put_vhost_limit{asked["vhost"], asked["limit"], {}}, answer);
}

void delete_user_limit(const call& asked, const responder& answer) {
  change(asked, put_user_limit{asked["user"], asked["limit"], {}}, answer);
}

}  // namespace posthorn::http
