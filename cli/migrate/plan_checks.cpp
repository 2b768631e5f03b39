#include "cli/migrate/plan_checks.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/answer_field.hpp"
#include "cli/migrate/link_setup.hpp"

#include <algorithm>

namespace posthorn::migration {
namespace {

// A pattern that only RabbitMQ can match passes. The link reports it if access is denied.
bool allows_all(const json::value& permissions, const char* which, const std::vector<std::string>& names) {
  const auto text = text_at(permissions, which);
  const auto compiled = pattern::compile(text.empty() ? "^$" : text);
  return !compiled || std::ranges::all_of(names, [&](const auto& name) { return compiled->matches(name); });
}

std::string shell_word(const std::string& text) {
  std::string out{'\''};
  for (const char each : text) out += each == '\'' ? std::string{"'\\''"} : std::string{each};
  return out + '\'';
}

void check_upstream_patterns(const vhost_names& vhosts, const json::array& policies, plan& out) {
  for (const auto& each : policies) {
    const auto* const text = part(part(each, "definition"), "federation-upstream-pattern").if_string();
    if (text == nullptr || !vhosts.contains(text_at(each, "vhost"))) continue;
    if (const auto names = pattern::compile(std::string{*text}); names && names->matches(own_name)) {
      out.obstacles.push_back("the federation-upstream-pattern of the policy " + name_of(each).shown() +
                              " also matches '" + own_name + "', which would duplicate messages: narrow it");
    }
  }
}

void note_queues(const vhost_names& vhosts, const snapshot& source, plan& out) {
  auto policies = user_policies_of(source);
  for (const auto& queue : source.queues) {
    const auto name = name_of(queue);
    if (!vhosts.contains(name.vhost)) continue;
    const auto note_if = [&](bool applies, const char* text) {
      if (applies) out.notes[text].push_back(name);
    };
    note_if(class_of(queue) == queue_class::stream,
            "Streams start empty here; their messages and offsets stay on the source");
    if (class_of(queue) != queue_class::movable) continue;
    const auto rules = rules_for(queue, policies[name.vhost]);
    note_if(part(queue, "durable") == false, "Transient queues are moved, but do not survive a restart");
    note_if(rules.expires.has_value(),
            "These queues expire here while they are unused; the next run declares them again");
    note_if(rules.message_ttl.has_value(), "The TTL of a message starts again when it arrives here");
    note_if(rules.length_max || rules.size_max,
            "These queues have a length limit; `finish` moves a backlog only if it fits");
  }
}

void note_clients(const vhost_names& vhosts, const snapshot& source, plan& out) {
  const auto users = by_name(source.section("users"));
  std::set<object_name> external;
  for (const auto& each : source.connections) {
    if (!vhosts.contains(text_at(each, "vhost"))) continue;
    const auto protocol = text_at(each, "protocol");
    if (protocol.starts_with("Direct")) continue;
    if (protocol.find("AMQP 1") != std::string::npos || protocol == "stream")
      out.notes["These connections use the protocol " + protocol + ", which Posthorn does not support"]
          .push_back(name_of(each));
    if (const object_name user{"", text_at(each, "user")}; !users.contains(user)) external.insert(user);
  }
  for (const auto& user : external)
    out.notes["These users log in through a plugin such as LDAP or OAuth 2; see docs/operating/logins.md"]
        .push_back(user);
}

void note_affected_queues(const snapshot& source, const snapshot& target, plan& out) {
  const snapshot imported{.definitions = out.to_import};
  auto policies = user_policies_of(
      {.policies = imported.section("policies"), .parameters = imported.section("parameters")});
  const auto there = by_name(source.queues);
  for (const auto& [name, queue] : by_name(target.queues)) {
    const auto type = text_at(*queue, "type");
    const auto subject = type == "stream"   ? policy_subject::stream
                         : type == "quorum" ? policy_subject::quorum_queue
                                            : policy_subject::classic_queue;
    if (!there.contains(name) &&
        !posthorn::apply(policies[name.vhost], subject, name.name).definition.empty())
      out.notes["The copied policies also match these queues, which exist only here"].push_back(name);
  }
}

}  // namespace

const json::value* permissions_in(const snapshot& broker, const std::string& vhost) {
  for (const auto& each : broker.section("permissions")) {
    if (text_at(each, "user") == broker.user && text_at(each, "vhost") == vhost) return &each;
  }
  return nullptr;
}

mailbox_rules rules_for(const json::value& queue, const vhost_policies& policies) {
  const auto* const given = part(queue, "arguments").if_object();
  auto arguments = given == nullptr ? field_table{} : table_of(*given).value_or(field_table{});
  if (const auto type = text_at(queue, "type"); !type.empty())
    arguments.set("x-queue-type", field_value::of_string(type));
  return effective_rules(
      arguments, posthorn::apply(policies, policy_subject_of(arguments), text_at(queue, "name")).definition);
}

void add_obstacles(const vhost_names& vhosts, const snapshot& source, const snapshot& target, plan& out) {
  check_upstream_patterns(vhosts, target.policies, out);
  if (const auto* const copied = out.to_import.if_contains("policies"))
    check_upstream_patterns(vhosts, copied->as_array(), out);
  std::map<std::string, std::vector<std::string>> queues;
  for (const auto& [name, queue] : by_name(source.queues)) {
    if (class_of(*queue) == queue_class::movable) queues[name.vhost].push_back(name.name);
  }
  const auto known = by_name(source.section("vhosts"));
  // The definitions do not have the permissions of a user who logs in through a plugin.
  const bool is_internal = by_name(source.section("users")).contains({"", source.user});
  for (const auto& vhost : vhosts) {
    const auto grant = [&](const std::string& user) {
      return " set_permissions -p " + shell_word(vhost) + ' ' + shell_word(user) + " '.*' '.*' '.*'`";
    };
    const auto* const there = permissions_in(source, vhost);
    if (!known.contains({"", vhost})) {
      out.obstacles.push_back("the source has no virtual host '" + vhost + '\'');
    } else if (is_internal && (there == nullptr || !allows_all(*there, "read", queues[vhost]))) {
      out.obstacles.push_back(
          "the source's user '" + source.user + "' cannot read all queues of the virtual host '" + vhost +
          "': run `rabbitmqctl" + grant(source.user) + " there, or choose others with --vhost");
    }
    const auto* const here = permissions_in(target, vhost);
    if (here != nullptr &&
        !(allows_all(*here, "write", {"amq.default"}) && allows_all(*here, "read", queues[vhost]))) {
      out.obstacles.push_back("the links run as your user '" + target.user +
                              "', who lacks permissions in the virtual host '" + vhost + "': run `posthorn" +
                              grant(target.user));
    }
  }
}

void add_notes(const vhost_names& vhosts, const snapshot& source, const snapshot& target, plan& out) {
  note_queues(vhosts, source, out);
  note_clients(vhosts, source, out);
  note_affected_queues(source, target, out);
  for (const auto& [name, exchange] : by_name(source.section("exchanges"))) {
    if (vhosts.contains(name.vhost) && text_at(*exchange, "type") == "x-delayed-message")
      out.notes["Delayed messages stay on the source until they are due"].push_back(name);
  }
  for (const auto& each : source.parameters) {
    if (vhosts.contains(text_at(each, "vhost")) && number_at(part(each, "value"), "max-connections") != 0)
      out.notes["These virtual hosts limit connections, and each linked queue needs up to two"].push_back(
          {"", text_at(each, "vhost")});
  }
}

}  // namespace posthorn::migration
