// Logins with a form, hashes of passwords, and how many logins were tried.
//
//   POST /api/login                    username=…&password=…: what to send as `Authorization: Basic …` from then on
//   GET  /api/auth/hash_password/P     the hash, for a file of definitions or PUT /api/users
//   GET  /api/auth/attempts/N, …/source   how many by each protocol since the start; DELETE counts anew
#include "access/password.hpp"
#include "base/base64.hpp"
#include "management/api/access/login.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/authorization.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

void log_in_by_form(const call& asked, const responder& answer) {
  const auto fields = parse_query(asked.request.body);
  if (!fields) return answer(error_response(fields.error()));
  const auto value_of = [&](std::string_view name) -> const std::string* {
    const auto found =
        std::find_if(fields->begin(), fields->end(), [&](const auto& field) { return field.first == name; });
    return found == fields->end() ? nullptr : &found->second;
  };
  const auto *const user = value_of("username"), *const password = value_of("password");
  if (user == nullptr || password == nullptr)
    return answer(error_response(400, "send a form: username=NAME&password=PASSWORD"));
  authenticate(
      asked.node.broker, {*user, *password}, asked.request,
      [answer, &administration = asked.node.administration, token = base64_of(*user + ':' + *password)](
          const caller& known, std::optional<response> refused) {
        if (refused) return answer(std::move(*refused));
        const auto access = administration.access();
        const auto who = access ? user_of(access->users(), known.name, known.external.get()) : nullptr;
        if (!who) return answer(error_response(401, "wrong user or password"));
        answer(
            json_response(json::object{{"token", json::object{{"type", "basic"}, {"value", text_of(token)}}},
                                       {"user", caller_as_json(*who, known.external.get())}}));
      });
}

// Nothing was kept for the client.
response log_out(const call&) { return done(); }

response hash_password(const call& asked) {
  const auto made = password_hash::of(secret{asked["password"]}, {}, password_hash::scheme::sha256);
  return made ? json_response(json::object{{"ok", text_of(made->text())}}) : error_response(made.error());
}

response list_login_attempts(const call& asked) {
  json::array out;
  for (const auto& each : asked.node.broker.login_attempts()) {
    out.push_back({{"protocol", text_of(each.protocol)},
                   {"auth_attempts", each.accepted + each.refused},
                   {"auth_attempts_succeeded", each.accepted},
                   {"auth_attempts_failed", each.refused}});
  }
  return json_response(out);
}

response forget_login_attempts(const call& asked) {
  asked.node.broker.forget_login_attempts();
  return done();
}

}  // namespace posthorn::http
