// Users, as in RabbitMQ. A PUT with the query `if-new`, which is Posthorn's own, is refused when there is one of that name, and
// one with `if-present` when there is none.
#include "management/api/access/login.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/views/json_body.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace json = boost::json;

namespace {

json::object shown(const user& who) {
  return {{"name", text_of(who.name)},
          {"password_hash", text_of(who.password.text())},
          {"hashing_algorithm", text_of(who.password.algorithm())},
          {"tags", list_of(who.tags)},
          {"limits", to_json(who.limits)}};
}

}  // namespace

response show_self(const call& asked) {
  return json_response(caller_as_json(*asked.who, asked.external.get()));
}

// A page asks which buttons to show, because a browser's regular expressions are not the node's.
response show_own_permissions(const call& asked) {
  const auto granted = asked.permissions(asked["vhost"]);
  json::object out;
  for (const auto which : {permission::configure, permission::write, permission::read})
    out[to_string(which)] = granted != nullptr && granted->allows(which, asked["name"]);
  return json_response(out);
}

response list_users(const call& asked) {
  std::vector<json::object> out;
  for (const auto& entry : asked.access->exported().users) out.push_back(shown(entry.value));
  return object_list(asked.request.query, out);
}

response list_users_without_permissions(const call& asked) {
  std::set<std::string, std::less<>> with;
  asked.access->users().for_each_permissions([&](const vhost_permissions& p) {
    if (p.may_open()) with.insert(p.user());
  });
  json::array out;
  asked.access->users().for_each_user([&](const user& each) {
    if (!with.contains(each.name)) out.push_back(shown(each));
  });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) {
    return a.at("name").get_string() < b.at("name").get_string();
  });
  return json_response(out);
}

// Those that are not there are passed over, as in RabbitMQ.
void delete_users(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto* const names = fields->if_contains("users");
  if (names == nullptr || !names->is_array() ||
      !std::all_of(names->get_array().begin(), names->get_array().end(),
                   [](const auto& each) { return each.is_string(); })) {
    return answer(error_response(400, "the field 'users' is missing or not a list of names"));
  }
  // The last who has this answers.
  const std::shared_ptr<void> when_all{nullptr, [answer](void*) { answer(done()); }};
  for (const auto& name : names->get_array())
    asked.node.administration.change(remove_user{std::string{std::string_view{name.get_string()}}},
                                     [when_all](const auto&) {});
}

response show_user(const call& asked) {
  const auto found = asked.access->users().find(asked["user"]);
  if (!found) return error_response(404, "there is no user '" + asked["user"] + "'");
  return json_response(shown(*found));
}

void delete_user(const call& asked, const responder& answer) {
  change(asked, remove_user{asked["user"]}, answer);
}

void set_user(const call& asked, const responder& answer) {
  const auto refuse = [&](std::string_view why) { answer(error_response(400, why)); };
  const auto fields = json_body(asked.request);
  if (!fields) return refuse(fields.error().text);
  put_user command;
  command.name = asked["user"];
  if (const auto sound = check_texts(*fields, {"password", "password_hash", "hashing_algorithm"}); !sound) {
    return refuse(sound.error().text);
  }
  auto tags = tags_in(*fields);
  if (!tags) return refuse(tags.error().text);
  command.tags = std::move(*tags);
  const bool is_known = asked.access->users().find(command.name) != nullptr;
  if (asked.request.query == "if-new") {
    command.condition = put_user::when::if_new;
    if (is_known) return refuse("there is a user '" + command.name + "' already");
  }
  if (asked.request.query == "if-present") command.condition = put_user::when::if_present;

  const auto password = text_in(*fields, "password"), hash = text_in(*fields, "password_hash");
  const auto algorithm = text_in(*fields, "hashing_algorithm").value_or("");
  if (password && hash) return refuse("give either a password or a password_hash, not both");
  if (hash) {
    auto imported = password_hash::imported(algorithm, *hash);
    if (!imported) return answer(error_response(imported.error()));
    command.password = std::move(*imported);
    return change(asked, std::move(command), answer);
  }
  if (!password) {
    if (!is_known && !command.tags) return refuse("a new user needs a password, or a password_hash");
    return change(asked, std::move(command), answer);
  }
  // A client may ask for a hash that RabbitMQ reads, too.
  asked.node.administration.hash(
      secret{*password}, password_hash::scheme_of(algorithm),
      [&node = asked.node.administration, answer,
       command = std::move(command)](result<password_hash> made) mutable {
        if (!made) return answer(error_response(made.error()));
        command.password = std::move(*made);
        node.change(std::move(command),
                    [answer](const result<access_answer>& done) { answer(response_to(done)); });
      });
}

}  // namespace posthorn::http
