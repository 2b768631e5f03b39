#include "management/api/core/call.hpp"

#include "base/result.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/core/json_answer.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

response not_allowed(std::string_view needed) {
  return error_response(401, "not allowed: the user has not been given " + std::string{needed});
}

}  // namespace

const std::string* call::find(std::string_view name) const {
  const auto found =
      std::find_if(values.begin(), values.end(), [&](const auto& each) { return each.first == name; });
  return found == values.end() ? nullptr : &found->second;
}

const std::string& call::operator[](std::string_view name) const {
  const auto* const found = find(name);
  expects(found != nullptr, "the pattern has this name");
  return *found;
}

bool call::may_see(std::string_view vhost) const {
  return who->may_monitor() || permissions(vhost)->may_open();
}

vhost_permissions_ptr call::permissions(std::string_view vhost) const {
  return permissions_of(access->users(), who->name, external.get(), vhost);
}

std::string account_of(const client_report& client) {
  return client.uses_registry ? client.user : external_account(client.user, client.auth_backend);
}

std::optional<response> refusal_of(who_may who, const call& asked) {
  const auto& user = *asked.who;
  const bool is_read = asked.request.is_read();
  const auto only = [](bool may, std::string_view needed) -> std::optional<response> {
    if (may) return std::nullopt;
    return not_allowed(needed);
  };
  const auto only_administrators = [&] { return only(user.may_administer(), "the tag administrator"); };
  if (who == who_may::anybody || who == who_may::applications) return std::nullopt;
  if (who == who_may::operators || who == who_may::known_operators || who == who_may::scrapers) {
    return is_read ? only(user.may_monitor(), "the tag monitoring") : only_administrators();
  }
  if (!user.may_manage()) return not_allowed("a management tag");
  switch (who) {
    case who_may::any_tag:
    case who_may::any_tag_openly: return std::nullopt;
    case who_may::in_vhost: {
      const auto& vhost = asked["vhost"];
      if (asked.access->find_vhost(vhost) && asked.may_see(vhost)) return std::nullopt;
      return error_response(404, "no virtual host " + vhost);
    }
    case who_may::any_tag_reads: return is_read ? std::nullopt : only_administrators();
    case who_may::policymakers: {
      const bool may = is_read || user.may_administer() ||
                       (user.may_make_policies() && asked.permissions(asked["vhost"])->may_open());
      return only(may, "the tag policymaker and permissions there");
    }
    case who_may::policymakers_alone: return only(user.may_make_policies(), "the tag policymaker");
    case who_may::oneself:
      return uses_registry(asked.external.get()) && asked["user"] == user.name ? std::nullopt
                                                                               : only_administrators();
    case who_may::vhost_administrators: {
      if (auto refused = only_administrators()) return refused;
      if (asked.access->find_vhost(asked["vhost"])) return std::nullopt;
      return error_response(404, "there is no virtual host '" + asked["vhost"] + "'");
    }
    default: return only_administrators();
  }
}

std::optional<response> refusal_to_see(const call& asked, const std::string& vhost, const std::string& name) {
  if (asked.who->may_administer()) return std::nullopt;
  if (auto refused = refusal_of_internal(asked, name)) return refused;
  const auto no = vhost_access{asked.permissions(vhost)}.read_queue(name);
  return no ? std::optional{error_response(401, no->text)} : std::nullopt;
}

responder audited(administration& to, std::string_view user, const request& asked, responder answer) {
  if (asked.is_read() || asked.method == "OPTIONS") return answer;
  return [&to, answer = std::move(answer), entry = audit_entry_of(user, asked)](response told) mutable {
    entry.status = told.status;
    to.record(entry);
    answer(std::move(told));
  };
}

void change(const call& asked, access_command command, const responder& answer) {
  asked.node.administration.change(
      std::move(command), [answer](const result<access_answer>& done) { answer(response_to(done)); });
}

}  // namespace posthorn::http
