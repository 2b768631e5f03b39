#include "management/views/audit.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/object.hpp>

#include <algorithm>
#include <cstddef>

namespace posthorn::http {
namespace {

constexpr std::size_t audited_text_max = 1000, audited_body_max = 64U << 10U;

std::string audited_text(std::string_view text) { return one_line(text.substr(0, audited_text_max)); }

// The path of hash_password contains a password, however it is encoded and whatever follows it.
std::string audited_target(const request& asked) {
  constexpr std::string_view hashing = "/api/auth/hash_password";
  auto path = percent_decoded(asked.path).value_or(std::string{asked.path});
  path.erase(std::unique(path.begin(), path.end(), [](char a, char b) { return a == '/' && b == '/'; }),
             path.end());
  if (path.starts_with(hashing)) return std::string{hashing} + "/(not shown)";
  return asked.path + (asked.query.empty() ? "" : '?' + asked.query);
}

// Only fields that are known to hold no secret come into the log.
std::string audited_fields(const request& asked) {
  if (asked.body.size() > audited_body_max) return {};
  const auto given = json_body(asked);
  if (!given) return {};
  boost::json::object out;
  for (const auto* name : {"password", "password_hash"}) {
    if (given->contains(name)) out[name] = "(not shown)";
  }
  for (const auto* name :
       {"name",    "tags",     "users",    "configure",  "write",   "read",    "exchange",
        "pattern", "apply-to", "priority", "definition", "type",    "durable", "routing_key",
        "ackmode", "count",    "tracing",  "node",       "release", "step",    "confirm",
        "reuse",   "prefix",   "replace",  "dryRun",     "reason"}) {
    const auto* const value = given->if_contains(name);
    if (value == nullptr) continue;
    // A list of objects, as the users in a file of definitions, may hold passwords.
    const auto* const list = value->if_array();
    if (list == nullptr ||
        std::all_of(list->begin(), list->end(), [](const auto& each) { return each.is_string(); }))
      out[name] = *value;
  }
  if (const auto* const limit = given->if_contains("value"); limit != nullptr && limit->is_number())
    out["value"] = *limit;
  return out.empty() ? std::string{} : audited_text(json_text(out));
}

}  // namespace

std::string audit_entry::sentence() const {
  return "order of user '" + user + "' from " + from + ": " + order + ": " + std::to_string(status) +
         (details.empty() ? "" : ' ' + details);
}

audit_entry audit_entry_of(std::string_view user, const request& asked) {
  return {.user = audited_text(user),
          .from = asked.remote.to_string(),
          .order = audited_text(asked.method + ' ' + audited_target(asked)),
          .details = audited_fields(asked)};
}

}  // namespace posthorn::http
