#include "access/definitions/definitions.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/definitions/unread_definitions.hpp"
#include "access/service_json.hpp"
#include "base/closest_word.hpp"
#include "base/json_text.hpp"
#include "base/saved_text.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <unordered_map>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

const std::vector<std::string> sections = {
    "users",          "vhosts",     "permissions",       "topic_permissions",
    "policies",       "parameters", "global_parameters", "queues",
    "exchanges",      "bindings",   "posthorn_services", "posthorn_schedules",
    "posthorn_limits"};

// A file says these things of itself, and of the virtual host that it came from.
constexpr std::array remarks = {"rabbit_version",
                                "rabbitmq_version",
                                "product_name",
                                "product_version",
                                "rabbitmq_definition_format",
                                "original_cluster_name",
                                "original_vhost_name",
                                "explanation",
                                "description",
                                "metadata",
                                "tags",
                                "default_queue_type",
                                "limits"};

bool is_permission_section(std::string_view name) {
  return name == "permissions" || name == "topic_permissions";
}

// The users have their limits.
bool has_restrictions(std::string_view section) {
  return section == "users" || is_permission_section(section);
}

bool has_entry_for_user(const json::value& section) {
  const auto names_user = [](const json::value& entry) {
    return entry.is_object() && entry.get_object().contains("user");
  };
  return section.is_array() ? std::ranges::any_of(section.get_array(), names_user) : names_user(section);
}

class definitions_reader {
public:
  definitions_reader(const json::object& from, std::optional<std::string_view> vhost)
      : from_(from), vhost_(vhost) {}

  definitions run() {
    look_for_other_sections();
    for (const auto* field : {"rabbit_version", "rabbitmq_version"}) {
      if (const auto* version = from_.if_contains(field); version != nullptr && version->is_string())
        out_.is_from_rabbitmq_3 = version->get_string().starts_with("3.");
    }
    using step = result<void> (definitions_reader::*)(const definitions_entry&);
    struct list {
      std::string_view name;
      step read;
      std::vector<std::string> fields;
    };
    for (const auto& [name, read, fields] : std::initializer_list<list>{
             {"users",
              &definitions_reader::on_user,
              {"name", "password_hash", "hashing_algorithm", "password", "tags", "limits", "posthorn_scram"}},
             {"vhosts",
              &definitions_reader::on_vhost,
              {"name", "description", "tags", "default_queue_type", "metadata", "limits"}},
             {"permissions",
              &definitions_reader::on_permissions,
              {"user", "vhost", "configure", "write", "read"}},
             {"topic_permissions",
              &definitions_reader::on_topic_permissions,
              {"user", "vhost", "exchange", "write", "read"}},
             {"policies",
              &definitions_reader::on_policy,
              {"vhost", "name", "pattern", "apply-to", "definition", "priority"}},
             {"parameters", &definitions_reader::on_parameter, {"vhost", "component", "name", "value"}},
             {"posthorn_services",
              &definitions_reader::on_service,
              {"name", "current", "fell_back_from", "releases"}},
         }) {
      for_each(name, read, fields);
    }
    for (const auto& section : builtin_sections) read_builtins(section);
    struct kept {
      std::string_view name;
      json::array& to;
    };
    for (const auto& [name, to] :
         {kept{"global_parameters", out_.global_parameters}, kept{"queues", out_.queues},
          kept{"exchanges", out_.exchanges}, kept{"bindings", out_.bindings}}) {
      if (const auto* list = list_of_section(name)) to = *list;
    }
    return std::move(out_);
  }

private:
  // A section that nobody knows may be a misspelled one, or one of a plugin.
  void look_for_other_sections() {
    if (!vhost_ && from_.if_contains("original_vhost_name") != nullptr) {
      out_.report.left_out.emplace_back(
          "the file is for a single virtual host but does not name it: specify the virtual host with "
          "`--vhost NAME` or at /api/definitions/NAME");
    }
    for (const auto& [key, value] : from_) {
      const std::string_view name{key.data(), key.size()};
      const auto is_it = [&](std::string_view known) { return known == name; };
      if (std::any_of(sections.begin(), sections.end(), is_it) ||
          std::any_of(remarks.begin(), remarks.end(), is_it)) {
        continue;
      }
      const auto meant = closest_word(name, sections);
      const auto start = "the section '" + shortened(name) + "' is not known";
      const auto hint = meant.empty() ? "" : ": did you mean '" + std::string{meant} + "'?";
      if (!is_none(&value) && (has_restrictions(meant) || has_entry_for_user(value))) {
        out_.invalid_restrictions.push_back(start + (meant.empty() ? ", and names a user" : hint));
      } else if (!meant.empty()) {
        leave_out(start + " and was left out" + hint);
      } else if (!is_none(&value)) {
        out_.report.left_out.push_back(start + ": it does nothing, and is kept for an export");
        out_.unread[key] = value;
      }
    }
  }

  // Null when there is nothing in it.
  const json::array* list_of_section(std::string_view name) {
    const auto* value = from_.if_contains(json::string_view{name.data(), name.size()});
    if (is_none(value)) return nullptr;
    if (!value->is_array()) leave_out(std::string{name} + " is not a list", has_restrictions(name));
    return value->if_array();
  }

  void for_each(std::string_view name, result<void> (definitions_reader::*read)(const definitions_entry&),
                const std::vector<std::string>& fields_known) {
    const auto* list = list_of_section(name);
    if (list == nullptr) return;
    for (std::size_t i = 0; i < list->size(); ++i) {
      const auto* fields = (*list)[i].if_object();
      if (fields == nullptr) {
        leave_out(std::string{name} + "[" + std::to_string(i) + "] is not an object",
                  is_permission_section(name));
        continue;
      }
      const definitions_entry e{name, i, *fields};
      if (const auto slip = e.misspelled(fields_known)) warn(e, *slip);
      if (const auto done = (this->*read)(e); !done)
        leave_out(e.named(done.error().text), is_permission_section(name));
    }
  }

  void leave_out(std::string why, bool is_restriction = false) {
    (is_restriction ? out_.invalid_restrictions : out_.report.left_out).push_back(std::move(why));
  }

  void warn(const definitions_entry& e, std::string_view what) {
    out_.report.warnings.push_back(e.named(what));
  }

  // Nothing is wrong with the entry, but it cannot be used here.
  error set_aside(const definitions_entry& e, std::string_view section, std::string_view why) {
    auto fields = e.fields();
    if (vhost_ && e.find("vhost") == nullptr)
      fields["vhost"] = json::string_view{vhost_->data(), vhost_->size()};
    add_unread(out_.unread, section, std::move(fields));
    return refused(std::string{why} + "; it is kept for an export");
  }

  [[nodiscard]] result<std::string> vhost_of(const definitions_entry& e) const {
    if (vhost_ && e.find("vhost") == nullptr) return std::string{*vhost_};
    return e.text("vhost");
  }

  // --- users ---

  result<void> on_user(const definitions_entry& e) {
    definitions::user_entry out;
    auto name = e.text("name");
    if (!name) return name.error();
    if (name->empty()) return refused("a user must have a name");
    out.value.name = std::move(*name);
    out.value.tags = tags_of(e);
    read_password(e, out);
    if (const auto slip = e.misspelled({"limits"})) leave_out(e.named(*slip), /*is_restriction=*/true);
    if (const auto* value = e.find("limits"); !is_none(value)) {
      const auto limits = user_limits_of(known_limits(e, *value, {"max-connections", "max-channels"}));
      if (limits) out.value.limits = *limits;
    }
    out_.users.push_back(std::move(out));
    return {};
  }

  void read_password(const definitions_entry& e, definitions::user_entry& out) {
    if (const auto* given = e.find("password")) {
      if (!given->is_string()) {
        return give_no_password(e, out, "the password is not a string");
      }
      if (e.find("password_hash") != nullptr)
        warn(e, "both a password and a password hash are given: the password is used");
      secret password{std::string{std::string_view{given->get_string()}}};
      if (!password.empty()) out.password = std::move(password);
      return;
    }
    const auto algorithm = e.text_if_any("hashing_algorithm"), text = e.text_if_any("password_hash");
    if (!algorithm || !text) {
      return give_no_password(e, out, "the password hash is not a string");
    }
    // Before RabbitMQ 3.6 there was MD5 alone, and no name for it: 20 octets, in base64.
    const bool is_old = algorithm->empty() && text->size() == 28;
    const auto by = is_old ? std::string{"rabbit_password_hashing_md5"} : *algorithm;
    auto hash = password_hash::imported(by, *text);
    if (hash) {
      out.value.password = std::move(*hash);
      const auto scram = e.text_if_any("posthorn_scram");
      if (!scram || (!scram->empty() && !out.value.password.set_scram(*scram)))
        warn(e, "the SCRAM verifiers are invalid: set the password again to use SCRAM");
      return;
    }
    out.value.password = password_hash::unread(by, *text);
    give_no_password(e, out, hash.error().text);
  }

  void give_no_password(const definitions_entry& e, definitions::user_entry& out, const std::string& why) {
    out.keeps_password = true;
    warn(e, why + ". A new user cannot log in with a password before `posthorn users password` has set one");
  }

  std::vector<std::string> tags_of(const definitions_entry& e) {
    const auto* value = e.find("tags");
    if (is_none(value)) return {};
    result<std::vector<std::string>> out;
    if (const auto* text = value->if_string()) {
      out = user_tags_of(std::string_view{*text});
    } else if (auto list = texts_of("tags", *value)) {
      out = user_tags_of(*list);
    } else {
      out = list.error();
    }
    if (out) return std::move(*out);
    warn(e, out.error().text + ": it has no tags now");
    return {};
  }

  static result<std::vector<std::string>> texts_of(std::string_view name, const json::value& value) {
    const auto* list = value.if_array();
    std::vector<std::string> out;
    if (list != nullptr) {
      for (const auto& element : *list) {
        if (!element.is_string()) break;
        out.emplace_back(std::string_view{element.get_string()});
      }
    }
    if (list == nullptr || out.size() != list->size()) {
      return refused("the field '" + std::string{name} + "' is not a list of strings");
    }
    return out;
  }

  // Those that there are, as numbers.
  json::object known_limits(const definitions_entry& e, const json::value& value,
                            std::initializer_list<std::string_view> known) {
    json::object out;
    if (!value.is_object()) {
      leave_out(e.named("the limits are not an object"), /*is_restriction=*/true);
      return out;
    }
    for (const auto& [key, limit] : value.get_object()) {
      const std::string_view name{key.data(), key.size()};
      if (limit.is_null()) continue;
      const auto number = whole_number(limit);
      const bool is_known = std::find(known.begin(), known.end(), name) != known.end();
      if (is_known && number) {
        out[key] = *number;
      } else {
        leave_out(
            e.named("the limit '" + shortened(name) + (is_known ? "' is not an integer" : "' is not known")),
            /*is_restriction=*/true);
      }
    }
    return out;
  }

  // --- virtual hosts ---

  result<void> on_vhost(const definitions_entry& e) {
    auto name = e.text("name");
    if (!name) return name.error();
    auto& out = vhost_named(std::move(*name));
    const auto* metadata = e.find("metadata");
    if (!is_none(metadata) && !metadata->is_object())
      warn(e, "the field 'metadata' is not an object, and was left out");
    // A field outside the metadata counts more than one inside, as in RabbitMQ.
    for (const auto* fields : {metadata == nullptr ? nullptr : metadata->if_object(), &e.fields()}) {
      if (fields != nullptr) read_metadata(e, *fields, out);
    }
    if (const auto* value = e.find("limits"); !is_none(value)) read_limits(e, *value, out);
    return {};
  }

  void read_limits(const definitions_entry& e, const json::value& value, virtual_host& out) {
    const auto limits = vhost_limits_of(
        known_limits(e, value, {"max-connections", "max-queues", "quota-bytes", "quota-rate"}));
    if (limits) out.limits = *limits;
  }

  void read_metadata(const definitions_entry& e, const json::object& fields, virtual_host& out) {
    const auto text_in = [&](std::string_view name) -> std::optional<std::string> {
      const auto* value = fields.if_contains(json::string_view{name.data(), name.size()});
      if (is_none(value)) return std::nullopt;
      if (value->is_string()) return std::string{std::string_view{value->get_string()}};
      warn(e, "the field '" + std::string{name} + "' is not a string, and was left out");
      return std::nullopt;
    };
    if (auto text = text_in("description")) out.description = std::move(*text);
    if (const auto* flag = fields.if_contains("protected_from_deletion"); flag != nullptr && flag->is_bool())
      out.is_protected = flag->get_bool();
    // RabbitMQ 3.x wrote "undefined" when there was none.
    if (auto text = text_in("default_queue_type"); text && *text != "undefined")
      out.default_queue_type = std::move(*text);
    if (const auto* list = fields.if_contains("tags"); !is_none(list)) {
      if (auto tags = texts_of("tags", *list)) {
        out.tags = std::move(*tags);
      } else {
        warn(e, tags.error().text + ", and was left out");
      }
    }
  }

  virtual_host& vhost_named(std::string name) {
    const auto [at, is_new] = vhost_places_.emplace(name, out_.vhosts.size());
    if (!is_new) return out_.vhosts[at->second];
    virtual_host added;
    added.name = std::move(name);
    return out_.vhosts.emplace_back(std::move(added));
  }

  // --- permissions ---

  result<void> on_permissions(const definitions_entry& e) {
    auto user = e.text("user"), vhost = vhost_of(e), configure = e.text("configure"), write = e.text("write"),
         read = e.text("read");
    for (const auto* field : {&user, &vhost, &configure, &write, &read}) {
      if (!*field) return field->error();
    }
    definitions::permissions_entry out{
        std::move(*user), std::move(*vhost), {std::move(*configure), std::move(*write), std::move(*read)}};
    if (const auto checked = vhost_permissions{out.user, out.vhost}.set(out.given); !checked)
      return checked.error();
    out_.permissions.push_back(std::move(out));
    return {};
  }

  result<void> on_topic_permissions(const definitions_entry& e) {
    auto user = e.text("user"), vhost = vhost_of(e), exchange = e.text("exchange"), write = e.text("write"),
         read = e.text("read");
    for (const auto* field : {&user, &vhost, &exchange, &write, &read}) {
      if (!*field) return field->error();
    }
    definitions::topic_permissions_entry out{
        std::move(*user), std::move(*vhost), std::move(*exchange), {std::move(*write), std::move(*read)}};
    if (const auto checked = vhost_permissions{out.user, out.vhost}.set(out.exchange, out.given); !checked)
      return checked.error();
    out_.topic_permissions.push_back(std::move(out));
    return {};
  }

  // --- policies and parameters ---

  result<void> on_policy(const definitions_entry& e) {
    return add_policy(e, "policies", policy_kind::ordinary, e.fields());
  }

  result<void> add_policy(const definitions_entry& e, std::string_view section, policy_kind kind,
                          const json::object& fields) {
    auto vhost = vhost_of(e), name = e.text("name");
    if (!vhost) return vhost.error();
    if (!name) return name.error();
    auto checked = imported_policy_of(kind, *name, fields);
    if (!checked) return set_aside(e, section, checked.error().text);
    for (const auto& warning : checked->warnings) {
      out_.report.warnings.push_back("policy '" + shortened(*name) + "' in vhost '" + shortened(*vhost) +
                                     "': " + warning);
    }
    out_.policies.push_back({kind, std::move(*vhost), std::move(checked->value)});
    return {};
  }

  result<void> on_parameter(const definitions_entry& e) {
    const auto component = e.text("component");
    if (!component) return component.error();
    auto vhost = vhost_of(e);
    if (!vhost) return vhost.error();
    const auto* value = e.find("value");
    if (*component == "operator_policy") {
      if (value == nullptr || !value->is_object()) return refused("the field 'value' is not an object");
      return add_policy(e, "parameters", policy_kind::of_operator, value->get_object());
    }
    if (*component == "vhost-limits") {
      auto& out = vhost_named(std::move(*vhost));
      if (!is_none(value)) read_limits(e, *value, out);
      return {};
    }
    auto fields = e.fields();
    fields["vhost"] = json::string_view{vhost->data(), vhost->size()};
    out_.parameters.push_back(std::move(fields));
    return {};
  }

  void read_builtins(const builtin_section& section) {
    const auto first = out_.builtins.size();
    for_each(section.name, &definitions_reader::on_builtin, {});
    for (auto index = first; index < out_.builtins.size(); ++index) out_.builtins[index].section = section;
  }

  result<void> on_builtin(const definitions_entry& e) {
    auto name = e.text("name");
    if (!name) return name.error();
    out_.builtins.push_back({{}, std::move(*name), e.fields()});
    out_.builtins.back().value.erase("name");
    return {};
  }

  result<void> on_service(const definitions_entry& e) {
    auto service = read_service(e.fields());
    if (!service) return service.error();
    out_.services.push_back(std::move(*service));
    return {};
  }

  const json::object& from_;
  std::optional<std::string_view> vhost_;
  definitions out_;
  std::unordered_map<std::string, std::size_t> vhost_places_;  // in out_.vhosts, by name
};

// The names of an object of valid JSON that stand in it more than once: the parser keeps the last.
std::set<std::string_view> repeated_names(std::string_view text) {
  std::set<std::string_view> seen, out;
  int depth = 0;
  bool is_name = false;  // the next text is one
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '{' || c == '[') is_name = ++depth == 1;
    if (c == '}' || c == ']') --depth;
    if (c == ',' && depth == 1) is_name = true;
    if (c != '"') continue;
    const auto begin = at + 1;
    for (++at; text[at] != '"'; ++at) {
      if (text[at] == '\\') ++at;
    }
    if (depth == 1 && is_name && !seen.insert(text.substr(begin, at - begin)).second) {
      out.insert(text.substr(begin, at - begin));
    }
    is_name = false;
  }
  return out;
}

json::array list_of(const std::vector<std::string>& texts) {
  json::array out;
  for (const auto& text : texts) out.push_back(json_of_text(text));
  return out;
}

json::array json_of_users(const definitions& all) {
  json::array out;
  for (const auto& [value, password, keeps_password] : all.users) {
    out.push_back(json::object{{"name", json_of_text(value.name)},
                               {"password_hash", json_of_text(value.password.text())},
                               {"hashing_algorithm", json_of_text(value.password.algorithm())},
                               {"tags", list_of(value.tags)},
                               {"limits", to_json(value.limits)}});
    if (const auto& scram = value.password.scram(); !scram.empty())
      out.back().as_object()["posthorn_scram"] = json_of_text(scram);
  }
  return out;
}

json::array json_of_vhosts(const definitions& all) {
  json::array out;
  for (const auto& vhost : all.vhosts) {
    json::object metadata{{"description", json_of_text(vhost.description)}, {"tags", list_of(vhost.tags)}};
    if (vhost.default_queue_type)
      metadata.emplace("default_queue_type", json_of_text(*vhost.default_queue_type));
    if (vhost.is_protected) metadata.emplace("protected_from_deletion", true);
    out.push_back(json::object{{"name", json_of_text(vhost.name)},
                               {"limits", to_json(vhost.limits)},
                               {"metadata", std::move(metadata)}});
  }
  return out;
}

}  // namespace

json::array parameters_of(const definitions& all) {
  json::array out;
  for (const auto& vhost : all.vhosts) {
    if (vhost.limits == vhost_limits{}) continue;
    out.push_back(json::object{{"component", "vhost-limits"},
                               {"name", "limits"},
                               {"vhost", json_of_text(vhost.name)},
                               {"value", to_json(vhost.limits)}});
  }
  for (const auto& [kind, vhost, value] : all.policies) {
    if (kind != policy_kind::of_operator) continue;
    out.push_back(json::object{{"component", "operator_policy"},
                               {"name", json_of_text(value.name)},
                               {"vhost", json_of_text(vhost)},
                               {"value", to_json(value)}});
  }
  for (const auto& other : all.parameters) out.push_back(other);
  return out;
}

error restriction_error(const std::vector<std::string>& reasons) {
  constexpr std::size_t shown_max = 10;
  std::string text =
      "nothing was imported, because skipping a permission or a limit could leave a user with too many "
      "rights. Correct or remove these entries: ";
  for (std::size_t i = 0; i < std::min(shown_max, reasons.size()); ++i)
    text.append(i == 0 ? "" : "; ").append(reasons[i]);
  if (reasons.size() > shown_max) text += "; and " + std::to_string(reasons.size() - shown_max) + " more";
  return refused(std::move(text));
}

definitions definitions_in(const json::object& file, std::optional<std::string_view> vhost) {
  return definitions_reader{file, vhost}.run();
}

result<definitions> definitions_of(std::string_view octets, std::optional<std::string_view> vhost) {
  const auto text = saved_text(octets);
  if (!text) return refused("the definitions cannot be read: " + text.error().text);
  const auto parsed = json_value(*text);
  if (!parsed) return refused("the definitions are not JSON: " + parsed.error().text);
  const auto* fields = parsed->if_object();
  if (fields == nullptr) return refused("the definitions are not a JSON object");
  auto out = definitions_in(*fields, vhost);
  for (const auto name : repeated_names(*text)) {
    const auto why = "the section '" + shortened(name) + "' appears more than once";
    if (has_restrictions(name)) {
      out.invalid_restrictions.push_back(why);
    } else {
      out.report.left_out.push_back(why + ": only the last was used");
    }
  }
  if (!out.invalid_restrictions.empty()) return restriction_error(out.invalid_restrictions);
  return out;
}

json::object to_json(const definitions& all, std::string_view version) {
  json::object out;
  out.emplace("rabbit_version", json_of_text(version));
  out.emplace("rabbitmq_version", json_of_text(version));
  out.emplace("users", json_of_users(all));
  out.emplace("vhosts", json_of_vhosts(all));
  json::array permissions, topic_permissions, policies;
  for (const auto& [user, vhost, given] : all.permissions) {
    permissions.push_back(json::object{{"user", json_of_text(user)},
                                       {"vhost", json_of_text(vhost)},
                                       {"configure", json_of_text(given.configure)},
                                       {"write", json_of_text(given.write)},
                                       {"read", json_of_text(given.read)}});
  }
  for (const auto& [user, vhost, exchange, given] : all.topic_permissions) {
    topic_permissions.push_back(json::object{{"user", json_of_text(user)},
                                             {"vhost", json_of_text(vhost)},
                                             {"exchange", json_of_text(exchange)},
                                             {"write", json_of_text(given.write)},
                                             {"read", json_of_text(given.read)}});
  }
  for (const auto& [kind, vhost, value] : all.policies) {
    if (kind != policy_kind::ordinary) continue;
    auto fields = to_json(value);
    fields.emplace("vhost", json_of_text(vhost));
    fields.emplace("name", json_of_text(value.name));
    policies.push_back(std::move(fields));
  }
  out.emplace("permissions", std::move(permissions));
  out.emplace("topic_permissions", std::move(topic_permissions));
  out.emplace("parameters", parameters_of(all));
  out.emplace("global_parameters", all.global_parameters);
  out.emplace("policies", std::move(policies));
  out.emplace("queues", all.queues);
  out.emplace("exchanges", all.exchanges);
  out.emplace("bindings", all.bindings);
  json::array services;
  for (const auto& service : all.services) services.emplace_back(service_as_json(service));
  if (!services.empty()) out.emplace("posthorn_services", std::move(services));
  for (const auto& [section, name, value] : all.builtins) {
    json::object entry{{"name", name}};
    for (const auto& field : value) entry.emplace(field.key(), field.value());
    out.emplace(section.name, json::array{}).first->value().get_array().push_back(std::move(entry));
  }
  export_unread(all.unread, out);
  return out;
}

}  // namespace posthorn
