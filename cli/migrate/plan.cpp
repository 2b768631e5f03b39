#include "cli/migrate/plan.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "access/definitions/unlimited_queues.hpp"
#include "base/answer_field.hpp"
#include "cli/migrate/link_setup.hpp"
#include "cli/migrate/plan_checks.hpp"
#include "cli/migrate/record.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace posthorn::migration {
namespace {

constexpr std::array rule_sections{"vhosts",   "users",      "permissions",      "topic_permissions",
                                   "policies", "parameters", "global_parameters"};
constexpr std::array topology_sections{"exchanges", "queues", "bindings"};

// It identifies an entry within its section, except for a binding.
object_name label_of(const json::value& entry) {
  object_name out{text_at(entry, "vhost"), {}};
  for (const auto* field :
       {"component", "name", "user", "exchange", "source", "destination", "routing_key"}) {
    if (const auto text = text_at(entry, field); !text.empty())
      out.name += (out.name.empty() ? "" : " ") + text;
  }
  return out;
}

// Writes the entries as Posthorn would export them, so that equal definitions are equal JSON.
json::object normalized(definitions read) {
  read.unread.clear();
  for (auto& vhost : read.vhosts) vhost.default_queue_type = vhost.default_queue_type.value_or("classic");
  auto out = to_json(read, "");
  for (auto& each : out.at("policies").as_array()) replace_upstream_set(each, "all", own_name);
  return out;
}

// Values are left out, because they may be secrets.
std::string differing_fields(const json::value& entry, const json::value& other) {
  std::string out;
  for (const auto& field : entry.as_object()) {
    if (field.value() != part(other, field.key())) out.append(out.empty() ? "" : ", ").append(field.key());
  }
  return out;
}

// Runs declarations against a model of the target, with the checks that the node applies.
class topology_model {
public:
  // Returns the outcome and its reason, or nullopt for a built-in exchange or binding.
  std::optional<std::pair<outcome, std::string>> declare(const char* section, const json::value& entry,
                                                         std::vector<std::string>& warnings) {
    json::object file;
    file[section].emplace_array().push_back(entry);
    auto read = topology_of(definitions_in(file));
    warnings.insert(warnings.end(), read.report.warnings.begin(), read.report.warnings.end());
    if (!read.report.left_out.empty()) return {{outcome::unsupported, read.report.left_out.front()}};
    if (read.commands.empty()) return std::nullopt;
    auto& [vhost, commands] = *read.commands.begin();
    auto& model = vhosts_.try_emplace(vhost, vhost).first->second;
    topology::changes changes;
    const auto run = [&](auto& command, bool exists) -> std::pair<outcome, std::string> {
      command.id.value = ++last_id_;
      if (const auto rejected = model.on(command, changes))
        return {exists ? outcome::differs : outcome::unsupported, rejected->text};
      return {changes.empty() ? outcome::same : outcome::copied, {}};
    };
    if (auto* queue = std::get_if<declare_queue>(&commands.front()))
      return run(*queue, model.find_queue(queue->name) != nullptr);
    if (auto* exchange = std::get_if<declare_exchange>(&commands.front()))
      return run(*exchange, model.find_exchange(exchange->name) != nullptr);
    return run(std::get<posthorn::bind>(commands.front()), false);
  }

private:
  std::map<std::string, topology> vhosts_;
  std::uint64_t last_id_ = 0;
};

class planner {
public:
  planner(const vhost_names& vhosts, const snapshot& source, const snapshot& target)
      : vhosts_{vhosts}, source_{source}, target_{target} {
    for (const auto* section : {"permissions", "topic_permissions"}) {
      for (const auto& each : source.section(section)) {
        if (is_in_scope(each)) users_.insert(text_at(each, "user"));
      }
    }
    for (const auto& each : target.queues) used_vhosts_.insert(text_at(each, "vhost"));
    for (const auto& each : records_in(target.parameters)) used_vhosts_.insert(each.first);
  }

  plan run() && {
    plan_rules();
    plan_links();
    load_target_topology();
    plan_exchanges();
    plan_queues();
    plan_delivery_limits();
    plan_bindings();
    return std::move(out_);
  }

private:
  [[nodiscard]] bool is_in_scope(const json::value& entry) const {
    return vhosts_.contains(text_at(entry, "vhost"));
  }

  [[nodiscard]] bool is_wanted(std::string_view section, const json::value& entry) const {
    const auto name = text_at(entry, "name");
    const bool is_whole = vhosts_.size() == source_.section("vhosts").size();
    if (section == "vhosts") return vhosts_.contains(name);
    if (section == "users") return is_whole || users_.contains(name);
    if (section != "global_parameters") return is_in_scope(entry) && !is_user_link(entry) && !is_own(entry);
    return is_whole && !name.empty() && name != "cluster_name" && name != "cluster_tags" &&
           name != "internal_cluster_id" && name != "imported_definition_hash_value";
  }

  void add(const char* section, const json::value& entry, outcome what, std::string reason = {}) {
    out_.objects.push_back({section, label_of(entry), what, std::move(reason)});
    if (what == outcome::copied) add_to_import(section, entry);
  }

  void add_to_import(const char* section, const json::value& entry) {
    out_.to_import.emplace(section, json::array{}).first->value().as_array().push_back(entry);
  }

  json::object wanted_rules() {
    json::object file;
    for (const auto* section : rule_sections) {
      auto& entries = file[section].emplace_array();
      for (const auto& each : source_.section(section)) {
        if (is_wanted(section, each)) entries.push_back(each);
      }
    }
    auto read = definitions_in(file);
    for (const auto& text : read.invalid_restrictions)
      out_.obstacles.push_back("a permission or a limit cannot be copied, so change it on the source: " +
                               text);
    for (auto& text : read.report.left_out)
      out_.warnings.push_back("not copied: " + text.substr(0, text.rfind("; it is kept for an export")));
    for (auto& text : read.report.warnings) {
      // The reader assumes a standalone node. The import repeats such a warning if it applies.
      if (text.find("on a standalone node") == std::string::npos) out_.warnings.push_back(std::move(text));
    }
    grant_operator(read);
    return normalized(std::move(read));
  }

  // The local end of a link has the permissions of the user who created it.
  void grant_operator(definitions& wanted) {
    if (!by_name(target_.section("users")).contains({"", target_.user})) return;
    std::erase_if(wanted.permissions, [&](const auto& each) { return each.user == target_.user; });
    for (const auto& vhost : vhosts_) {
      wanted.permissions.push_back({target_.user, vhost, {".*", ".*", ".*"}});
      if (permissions_in(target_, vhost) == nullptr)
        out_.notes["Your user '" + target_.user +
                   "' gets all permissions in these virtual hosts, because the links run as that user"]
            .push_back({"", vhost});
    }
  }

  void plan_rules() {
    const auto wanted = wanted_rules(), present = normalized(definitions_in(target_.definitions));
    for (const auto* section : rule_sections) {
      std::map<object_name, const json::value*> here;
      for (const auto& each : present.at(section).as_array()) here.emplace(label_of(each), &each);
      for (const auto& each : wanted.at(section).as_array()) {
        const auto found = here.find(label_of(each));
        // Every new node has the virtual host "/". It takes the source's settings as long as it is unused.
        const bool is_unused =
            section == std::string_view{"vhosts"} && !used_vhosts_.contains(text_at(each, "name"));
        if (found != here.end() && *found->second == each) {
          add(section, each, outcome::same);
        } else if (found == here.end() || is_unused) {
          add(section, each, outcome::copied);
        } else {
          add(section, each, outcome::differs, differing_fields(each, *found->second));
        }
      }
    }
  }

  void plan_links() {
    for (const auto& each : source_.parameters) {
      if (!is_in_scope(each) || !is_user_link(each)) continue;
      if (auto reason = why_not_deferred(each); !reason.empty()) {
        add("parameters", each, outcome::unsupported, std::move(reason));
      } else {
        add("parameters", each, outcome::skipped,
            "it would run twice; delete it on the source later, and the next run starts it here");
      }
    }
  }

  // The type is explicit, so that the default type of the virtual host does not replace it.
  static json::value queue_entry(const json::value& queue) {
    const auto* const given = part(queue, "arguments").if_object();
    auto arguments = given == nullptr ? json::object{} : *given;
    const auto type = text_at(queue, "type");
    arguments["x-queue-type"] = type.empty() ? "classic" : type;
    return json::object{{"vhost", text_at(queue, "vhost")},
                        {"name", text_at(queue, "name")},
                        {"durable", part(queue, "durable") != false},
                        {"auto_delete", part(queue, "auto_delete") == true},
                        {"arguments", arguments}};
  }

  // An export also has queues that an earlier import rejected, so only the listed ones count.
  void load_target_topology() {
    const auto listed = by_name(target_.queues);
    std::vector<std::string> ignored;
    for (const auto* section : topology_sections) {
      for (const auto& each : target_.section(section)) {
        if (is_in_scope(each) && (section != std::string_view{"queues"} || listed.contains(name_of(each))))
          model_.declare(section, each, ignored);
      }
    }
  }

  void declare(const char* section, const json::value& entry) {
    if (auto done = model_.declare(section, entry, out_.warnings))
      add(section, entry, done->first, std::move(done->second));
  }

  void plan_exchanges() {
    for (const auto& each : source_.section("exchanges")) {
      if (!is_in_scope(each)) continue;
      if (part(part(each, "arguments"), "x-internal-purpose").is_null()) {
        declare("exchanges", each);
      } else {
        skipped_exchanges_.insert(name_of(each));
        add("exchanges", each, outcome::skipped, "it belongs to another broker's federation link");
      }
    }
  }

  // The listing is used, because an export lacks exclusive queues.
  void plan_queues() {
    for (const auto& each : source_.queues) {
      if (!is_in_scope(each)) continue;
      const auto kind = class_of(each);
      if (kind == queue_class::movable || kind == queue_class::stream) {
        declare("queues", queue_entry(each));
        if (kind == queue_class::stream || out_.objects.back().what == outcome::unsupported) continue;
        ++out_.queue_count;
        out_.message_count += number_at(each, "messages");
        continue;
      }
      skipped_queues_.insert(name_of(each));
      add("queues", each, outcome::skipped,
          kind == queue_class::temporary
              ? "it is exclusive or auto-delete; move its consumer together with its publishers"
              : "it belongs to an MQTT session, a federation link or another plugin");
    }
  }

  // A queue that the target already has is imported again, which only adds the exemption.
  void plan_delivery_limits() {
    const auto* const version = source_.definitions.if_contains("rabbit_version");
    const bool is_from_rabbitmq_3 =
        version != nullptr && version->is_string() && version->get_string().starts_with("3.");
    const auto there = by_name(source_.section("queues")), here = by_name(target_.section("queues"));
    const auto listed = by_name(source_.queues);
    std::set<object_name> exempt;
    for (const auto& [section, name, what, reason] : out_.objects) {
      if (section != "queues" || (what != outcome::copied && what != outcome::same)) continue;
      if (!there.contains(name) || !is_unlimited_queue(*there.at(name), is_from_rabbitmq_3)) continue;
      if (here.contains(name) && is_unlimited_queue(*here.at(name), false)) continue;
      if (what == outcome::same) add_to_import("queues", queue_entry(*listed.at(name)));
      exempt.insert(name);
      out_.notes["As in RabbitMQ 3.x, these quorum queues have no delivery limit unless a policy sets one"]
          .push_back(name);
    }
    if (exempt.empty()) return;
    for (auto& each : out_.to_import.at("queues").as_array()) {
      if (exempt.contains(name_of(each))) each.as_object()[unlimited_queue_field] = true;
    }
  }

  void plan_bindings() {
    for (const auto& each : source_.section("bindings")) {
      const auto vhost = text_at(each, "vhost");
      const auto& skipped =
          text_at(each, "destination_type") == "queue" ? skipped_queues_ : skipped_exchanges_;
      if (is_in_scope(each) && !skipped.contains({vhost, text_at(each, "destination")}))
        declare("bindings", each);
    }
  }

  const vhost_names& vhosts_;
  const snapshot &source_, &target_;
  std::set<std::string> users_;  // with permissions in `vhosts_`
  vhost_names used_vhosts_;      // of the target
  std::set<object_name> skipped_queues_, skipped_exchanges_;
  topology_model model_;
  plan out_;
};

}  // namespace

plan plan_migration(const vhost_names& vhosts, const snapshot& source, const snapshot& target) {
  auto out = planner{vhosts, source, target}.run();
  add_obstacles(vhosts, source, target, out);
  add_notes(vhosts, source, target, out);
  return out;
}

}  // namespace posthorn::migration
