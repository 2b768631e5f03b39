#include "durable/controls/states/state_feature.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "actors/supervisor.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/search/run_query.hpp"
#include "durable/controls/states/erasure_job.hpp"
#include "durable/controls/states/led_changes.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/worker_versions.hpp"
#include "durable/state/actor_line.hpp"

#include <algorithm>
#include <mutex>

namespace posthorn::states {

namespace {

namespace json = boost::json;
using control::argument_reader, control::call_failure, control::caller, control::completion,
    control::control_call, control::failure_kind, control::throw_invalid;

constexpr std::int64_t states_at_once_max = 1000;

// --- checks ---

bool may_do_everything(const caller& by) { return !by.permissions || (by.who && by.who->may_administer()); }

void require_management(const caller& by, const std::string& what) {
  if (by.permissions && !(by.who && by.who->may_manage()))
    throw call_failure{failure_kind::forbidden, what + " needs a user with the tag management"};
}

void require_change(const caller& by, std::string_view name) {
  if (may_do_everything(by)) return;
  by.require(permission::read, name);
  by.require(permission::configure, name);
}

void require_kind(const node_context& node, const std::string& kind) {
  if (!is_path_part(kind) || is_internal_actor(kind) || !node.durable->knows(kind + "/0"))
    throw call_failure{failure_kind::not_found, "there is no kind " + in_quotes(shortened(kind))};
}

// Returns the kind and the rest.
std::pair<std::string, std::string> split_name(const std::string& name, bool is_prefix) {
  const auto slash = name.find('/');
  const auto id = slash == std::string::npos ? "" : name.substr(slash + 1);
  if (slash == std::string::npos || name.size() > envelope::name_size_max ||
      !(is_path_part(id) || (is_prefix && id.empty()))) {
    throw_invalid(
        in_quotes(shortened(name)) +
        (is_prefix ? R"( is not a prefix such as "order/")" : R"( is not a name such as "order/7")") +
        ": an id has no spaces, '/' or '%', and a name at most 255 bytes");
  }
  return {name.substr(0, slash), id};
}

// --- scans ---

json::object new_scan(const node_context& node, const caller& by, const char* purpose,
                      const std::string& kind, std::int64_t count) {
  const auto readable = may_do_everything(by) ? search::permitted_names{}
                                              : search::permitted_names{*by.permissions, permission::read};
  if (readable.is_nothing()) by.require(permission::read, kind + '/');
  require_kind(node, kind);
  const bool reads_all = by.may(permission::read, kind + '/');
  return {{"states", "scan"},
          {"for", purpose},
          {"kind", kind},
          {"count", count},
          {"readable", (reads_all ? search::permitted_names{} : readable).json()}};
}

json::object scan_of_list(const node_context& node, const argument_reader& given, const caller& by,
                          const char* purpose) {
  auto out = new_scan(node, by, purpose, given.text("kind"),
                      given.number("count", 1, states_at_once_max).value_or(100));
  if (given.find("list") != nullptr) out["list"] = given.text("list");
  if (given.find("value") != nullptr) out["value"] = given.text_or("value");
  // A URL has only strings.
  if (const auto* const order = given.find("descending");
      order != nullptr && *order != "false" && (*order == "true" || *given.flag("descending")))
    out["descending"] = true;
  for (const char* const bound : {"from", "before"}) {
    const auto* const found = given.find(bound);
    if (found == nullptr) continue;
    out[bound] = found->is_string() ? parse_json(found->get_string()).value : *found;
    if (!out[bound].is_number()) throw_invalid(in_quotes(bound) + " must be a number");
  }
  for (const char* const field : {"value", "descending", "from", "before"}) {
    if (out.contains(field) && !out.contains("list")) throw_invalid(in_quotes(field) + " needs a 'list'");
  }
  return out;
}

void set_position_of_name(json::object& scan, const argument_reader& given) {
  if (given.find("after") == nullptr) return;
  const auto [kind, id] = split_name(name_from_json(given.text("after")), /*is_prefix=*/false);
  if (scan.at("kind") != json_of_text(kind)) throw_invalid("'after' must be the 'next' of the previous page");
  scan["after"] = position_text(id);
}

json::object scan_of_prefix(const node_context& node, const argument_reader& given, const caller& by,
                            const char* purpose, std::int64_t usual_count) {
  const auto [kind, start] = split_name(given.text("prefix"), /*is_prefix=*/true);
  auto out =
      new_scan(node, by, purpose, kind, given.number("count", 1, states_at_once_max).value_or(usual_count));
  out["prefix"] = start;
  set_position_of_name(out, given);
  return out;
}

std::vector<std::string> texts_in(const argument_reader& given, const char* field) {
  const auto* const all = given.find(field);
  if (all == nullptr || !all->is_array() || all->get_array().empty() ||
      std::ssize(all->get_array()) > states_at_once_max ||
      !std::ranges::all_of(all->get_array(), &json::value::is_string))
    throw_invalid(in_quotes(field) + " must be an array of 1 to 1000 strings");
  std::vector<std::string> out;
  for (const auto& one : all->get_array()) out.emplace_back(one.get_string());
  return out;
}

json::object scan_of_names(const node_context& node, const argument_reader& given, const caller& by) {
  std::set<std::string> kinds, ids;
  for (const auto& one : texts_in(given, "names")) {
    const auto name = name_from_json(one);
    auto [kind, id] = split_name(name, /*is_prefix=*/false);
    if (!may_do_everything(by)) by.require(permission::read, name);
    kinds.insert(std::move(kind));
    ids.insert(std::move(id));
  }
  if (kinds.size() != 1) throw_invalid("all 'names' must be of one kind");
  auto out = new_scan(node, by, "export", *kinds.begin(),
                      given.number("count", 1, states_at_once_max).value_or(states_at_once_max));
  auto& positions = out["ids"].emplace_array();
  for (const auto& id : ids) positions.emplace_back(position_text(id));
  set_position_of_name(out, given);
  return out;
}

json::value next_name(const std::string& kind, const scanned_page& page) {
  if (!page.has_more || page.rows.empty()) return nullptr;
  return json_of_text(name_for_json(kind + '/' + page.rows.back().position));
}

void answer_scan(node_context& node, const json::object& scan, const completion& done,
                 std::function<json::object(scanned_page&)> show) {
  scan_at_leaders(node, scan, [done, shown = std::move(show)](result<scanned_page> page) {
    page ? done({shown(*page)}) : done({.failure = call_failure{page.error()}});
  });
}

void call_list(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments,
                              {"kind", "list", "value", "from", "before", "descending", "count", "after"}};
  auto scan = scan_of_list(node, given, call.by, "list");
  scan["after"] = position_text(position_in_text(given.text_or("after")));
  answer_scan(node, scan, done, [](scanned_page& page) {
    json::object out{{"rows", json::array{}},
                     {"next", nullptr},
                     {"is_rebuilding", page.is_rebuilding},
                     {"omitted", page.omitted_count}};
    for (auto& one : page.rows) out["rows"].get_array().push_back(std::move(one.value));
    if (page.has_more && !page.rows.empty()) out["next"] = position_text(page.rows.back().position);
    return out;
  });
}

void call_count_states(node_context& node, const control_call& call, const completion& done) {
  const auto scan =
      scan_of_list(node, {call.arguments, {"kind", "list", "value", "from", "before"}}, call.by, "count");
  answer_scan(node, scan, done, [is_of_kind = !scan.contains("list")](const scanned_page& page) {
    json::object out{
        {"count", page.count}, {"is_rebuilding", page.is_rebuilding}, {"omitted", page.omitted_count}};
    if (!is_of_kind) return out;
    auto& versions = out["versions"].emplace_object();
    for (const auto& [version, count] : page.versions) versions[std::to_string(version)] = count;
    return out;
  });
}

void call_export(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"prefix", "names", "after", "count", "stateOnly", "key"}};
  require_management(call.by, "an export");
  if ((given.find("prefix") == nullptr) == (given.find("names") == nullptr))
    throw_invalid("give either 'prefix' or 'names'");
  auto scan = given.find("names") != nullptr ? scan_of_names(node, given, call.by)
                                             : scan_of_prefix(node, given, call.by, "export", 100);
  scan["stateOnly"] = given.flag("stateOnly").value_or(false);
  answer_scan(node, scan, done, [kind = text_at(scan, "kind")](scanned_page& page) {
    // The pages of several leaders together must fit into a frame, too.
    std::size_t size = 0, count = 0;
    json::array lines, failed;
    for (; count < page.rows.size(); ++count) {
      auto& value = page.rows[count].value;
      if (value.is_string() && (size += value.get_string().size()) > actor_line::size_max && count != 0)
        break;
      (value.is_string() ? lines : failed).push_back(std::move(value));
    }
    page.has_more = page.has_more || count < page.rows.size();
    page.rows.resize(count);
    return json::object{
        {"lines", std::move(lines)}, {"failed", std::move(failed)}, {"next", next_name(kind, page)}};
  });
}

// --- changes ---

// Sends each item to the leader of its actor, and puts the results in order.
class routed_changes : public std::enable_shared_from_this<routed_changes> {
public:
  routed_changes(node_context& node, std::function<void(json::array)> done)
      : node_{node}, done_{std::move(done)} {}

  void add_failed(const std::string& actor, json::object outcome) {
    if (!actor.empty()) outcome["actor"] = name_for_json(actor);
    results_.emplace_back(std::move(outcome));
  }
  void add(const std::string& actor, std::string_view item) {
    const auto leader = node_.others == nullptr
                            ? node_.number
                            : node_.groups->leader_of(node_.access->snapshot()->group_of_actor(actor));
    if (!leader)
      return add_failed(actor, failed_item({errc::unreachable, "its shard has no leader: try again"}));
    auto& part = parts_[*leader];
    part.positions.push_back(results_.size());
    part.items.emplace_back(item);
    results_.emplace_back(json::object{{"actor", name_for_json(actor)}});
  }

  void send(const json::object& request) {
    missing_count_ = parts_.size();
    if (parts_.empty()) return done_(std::move(results_));
    for (auto& [leader, part] : parts_) {
      auto own = request;
      own["items"] = std::move(part.items);
      ask_leader(node_, leader, std::move(own),
                 [self = shared_from_this(), positions = part.positions](const result<json::object>& answer) {
                   self->take(positions, answer);
                 });
    }
  }

private:
  struct leader_part {
    std::vector<std::size_t> positions;
    json::array items;
  };

  void take(const std::vector<std::size_t>& positions, const result<json::object>& answer) {
    const auto* const given = answer ? part(*answer, "results").if_array() : nullptr;
    const bool is_valid = given != nullptr && given->size() == positions.size() &&
                          std::ranges::all_of(*given, &json::value::is_object);
    const auto otherwise =
        failed_item(answer ? overloaded("the answer of another node is invalid") : answer.error());
    {
      const std::lock_guard guard{mutex_};
      for (std::size_t at = 0; at < positions.size(); ++at) {
        const auto& fields = is_valid ? (*given)[at].get_object() : otherwise;
        results_[positions[at]].get_object().insert(fields.begin(), fields.end());
      }
      if (--missing_count_ != 0) return;
    }
    done_(std::move(results_));
  }

  node_context& node_;
  std::map<node_number, leader_part> parts_;
  std::mutex mutex_;  // guards what follows, while parts are missing
  json::array results_;
  std::size_t missing_count_ = 0;
  const std::function<void(json::array)> done_;
};

void add_line(node_context& node, const caller& by, const std::string& text, routed_changes& to) {
  const auto line = actor_line::read(text);
  if (!line) return to.add_failed("", failed_item(line.error()));
  try {
    const auto kind = split_name(line->actor, /*is_prefix=*/false).first;
    require_change(by, line->actor);
    // Reminders are messages, too.
    const bool sends = !line->messages.empty() || (line->reminders && !line->reminders->empty());
    if (sends && !may_do_everything(by)) by.require(permission::write, line->actor);
    require_kind(node, kind);
  } catch (const call_failure& why) {
    return to.add_failed(
        shortened(line->actor),
        {{"outcome", why.kind == failure_kind::forbidden ? "forbidden" : "invalid"}, {"reason", why.what()}});
  }
  to.add(line->actor, text);
}

void call_import(node_context& node, const control_call& call, const completion& done) {
  constexpr std::size_t reason_size_max = 1000;
  const argument_reader given{
      call.arguments,
      {"lines", "replace", "dryRun", "allowUnknownFields", "withMessages", "overdue", "reason", "key"}};
  require_management(call.by, "an import");
  json::object request{{"states", "change"},
                       {"for", "import"},
                       {"user", call.by.account},
                       {"overdue", given.text_or("overdue")},
                       {"reason", given.text_or("reason")}};
  for (const char* const flag : {"replace", "dryRun", "allowUnknownFields", "withMessages"})
    request[flag] = given.flag(flag).value_or(false);
  if (const auto overdue = given.text_or("overdue");
      !overdue.empty() && overdue != "fire" && overdue != "drop")
    throw_invalid("'overdue' must be fire or drop");
  if (given.text_or("reason").size() > reason_size_max) throw_invalid("a reason may have 1000 bytes");
  auto lines = texts_in(given, "lines");
  std::size_t size = 0;
  for (const auto& one : lines) size += one.size();
  if (size > actor_line::size_max && lines.size() > 1)
    throw_invalid("the lines of one call may have 3 MiB together");
  auto work = [&node, by = call.by, request, all = std::move(lines), done] {
    const auto changes = std::make_shared<routed_changes>(node, [done](json::array results) {
      done({json::object{{"results", std::move(results)}}});
    });
    for (const auto& one : all) add_line(node, by, one, *changes);
    changes->send(request);
  };
  on_reader(node, std::move(work),
            [done](const result<json::object>& how) { done({.failure = call_failure{how.error()}}); });
}

// A page is repeated if one of its actors was unavailable.
control::call_outcome outcome_of_page(const json::array& results, const json::value& next) {
  json::array failed;
  for (const auto& one : results) {
    if (part(one, "outcome") == "unavailable")
      return {.failure = call_failure{failure_kind::unavailable, text_at(one, "reason")}};
    if (part(one, "outcome") != "done")
      failed.push_back(json::object{{"actor", part(one, "actor")}, {"reason", part(one, "reason")}});
  }
  return {json::object{{"done", results.size() - failed.size()}, {"failed", failed}, {"next", next}}};
}

void change_page(const char* purpose, node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"prefix", "after", "count", "key"}};
  require_management(call.by, std::string{"the operation "} + purpose);
  require_change(call.by, given.text("prefix"));
  const auto scan = scan_of_prefix(node, given, call.by, purpose, 256);
  const auto kind = text_at(scan, "kind");
  if (const auto checked = scan.at("for") == "migrate" ? check_worker_versions(node, kind) : result<void>{};
      !checked)
    throw call_failure{checked.error()};
  scan_at_leaders(node, scan, [&node, purpose, kind, by = call.by, done](const result<scanned_page>& page) {
    if (!page) return done({.failure = call_failure{page.error()}});
    const auto changes = std::make_shared<routed_changes>(
        node, [done, next = next_name(kind, *page)](const json::array& results) {
          done(outcome_of_page(results, next));
        });
    for (const auto& one : page->rows) {
      const auto name = kind + '/' + one.position;
      may_do_everything(by) || by.may(permission::configure, name)
          ? changes->add(name, name_for_json(name))
          : changes->add_failed(name,
                                {{"outcome", "forbidden"}, {"reason", "the user may not configure it"}});
    }
    changes->send({{"states", "change"}, {"for", purpose}});
  });
}

void call_migrate(node_context& node, const control_call& call, const completion& done) {
  change_page("migrate", node, call, done);
}
void call_republish(node_context& node, const control_call& call, const completion& done) {
  change_page("republish", node, call, done);
}

void call_forget(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"name", "prefix", "after", "allTraces", "key"}};
  require_management(call.by, "forgetting an actor");
  const bool is_prefix = given.find("prefix") != nullptr;
  if (is_prefix == (given.find("name") != nullptr)) throw_invalid("give either 'name' or 'prefix'");
  const auto name = name_from_json(given.text(is_prefix ? "prefix" : "name"));
  const auto kind = split_name(name, is_prefix).first;
  require_change(call.by, name);
  require_kind(node, kind);
  const auto after = name_from_json(given.text_or("after"));
  if (!after.empty() && !(is_prefix && after.starts_with(name)))
    throw_invalid("'after' must be the 'next' of the previous page");
  const auto check = [by = call.by](std::string_view actor) {
    // The error must not name an actor that the user may not read.
    if (!may_do_everything(by) && !by.may(permission::read, actor))
      throw call_failure{failure_kind::forbidden, "the user may not read all actors that this would forget"};
    require_change(by, actor);
  };
  start_erasure(
      node, {name, is_prefix, given.flag("allTraces").value_or(false), after, call.by.account, check}, done);
}

}  // namespace

control::builtin_feature state_feature() {
  return {.operations = {{"actors.list", call_list},
                         {"actors.count", call_count_states},
                         {"actors.export", call_export},
                         {"actors.forget", call_forget},
                         {"actors.import", call_import},
                         {"actors.migrate", call_migrate},
                         {"actors.republish", call_republish}}};
}

}  // namespace posthorn::states
