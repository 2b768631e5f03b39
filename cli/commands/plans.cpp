#include "cli/commands/plans.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/text_table.hpp"

#include <boost/json/serialize.hpp>

namespace posthorn {
namespace {

std::string applied_policy_text(const boost::json::value& applied) {
  auto names = text_at(applied, "policy");
  if (const auto other = text_at(applied, "operator_policy"); !other.empty())
    names += (names.empty() ? "" : " + ") + other;
  return names.empty() ? "-" : names + ' ' + cell_of(part(applied, "definition"));
}

}  // namespace

exit_code show_policy_plan(const command_context& context, const char* method, const std::string& path,
                           const std::string& body) {
  const auto answer = http_order_ok(context.access, {method, path + "?plan", body, ""});
  if (!answer) return context.fail(answer.error());
  const auto plan = parse_json(answer->body).value;
  const auto* const changes = part(plan, "changes").if_array();
  if (changes == nullptr)
    return context.fail(refused(
        "this node does not support --plan, and has applied the change: see `posthorn policies list`"));
  if (context.is_json) {
    context.out << answer->body << '\n';
    return exit_code::ok;
  }
  constexpr auto left = text_table::align::left;
  text_table table{
      {{"KIND", left}, {"NAME", left}, {"BEFORE", left}, {"AFTER", left}, {"KEEPS ITS OWN", left}}};
  for (const auto& one : *changes) {
    const auto kept = cell_of(part(one, "kept"));
    table.add_row({text_at(one, "kind"), text_at(one, "name"), applied_policy_text(part(one, "before")),
                   applied_policy_text(part(one, "after")), kept == "{}" ? "-" : kept});
  }
  if (!changes->empty()) context.out << table.to_string();
  if (const auto lost = loss_in_plan(plan); !lost.empty())
    context.out << "it would erase " << printable(lost) << '\n';
  context.out << "queues that would change: " << with_thousands(number_at(plan, "queues"))
              << ", exchanges: " << with_thousands(number_at(plan, "exchanges")) << "; nothing was changed\n";
  return exit_code::ok;
}

exit_code show_permission_plan(const command_context& context, const std::string& path_and_query) {
  const auto plan = http_get_json(context.access, path_and_query);
  if (!plan) return context.fail(plan.error());
  const auto* const allowed = part(*plan, "allowed").if_bool();
  if (allowed == nullptr)
    return context.fail(
        refused("this node does not support permission checks: see `posthorn permissions list`"));
  if (context.is_json) {
    context.out << boost::json::serialize(*plan) << '\n';
  } else if (!context.is_quiet) {
    context.out << (*allowed ? "yes: " : "no: ") << printable(text_at(*plan, "reason")) << '\n';
  }
  return *allowed ? exit_code::ok : exit_code::check_failed;
}

}  // namespace posthorn
