#include "access/service_rights.hpp"

#include "base/readable_text.hpp"
#include "mailbox/routing/id_pattern.hpp"

namespace posthorn {
namespace {

refusal missing_right(const vhost_permissions& given, permission which, const std::string& what) {
  return {refusal::kind::access_refused, std::string{to_string(which)} + " access to " + what + " in vhost " +
                                             in_quotes(given.vhost()) + " refused for user " +
                                             in_quotes(given.user())};
}

vhost_access::answer check_kind_right(const vhost_access& may, permission which, const std::string& kind) {
  const auto& given = may.permissions();
  if (given.allows(which, kind + '/')) return std::nullopt;
  return missing_right(given, which, "kind " + in_quotes(kind + '/'));
}

vhost_access::answer check_right_to_serve(const vhost_access& may, const service_manifest& release) {
  for (const auto& kind : release.kinds) {
    for (const auto which : {permission::configure, permission::read}) {
      if (auto no = check_kind_right(may, which, kind.name)) return no;
    }
  }
  return std::nullopt;
}

// A missing exchange may be declared later.
bool may_be_topic_exchange(const topology& where, std::string_view name) {
  const auto* const exchange = where.find_exchange(name);
  return exchange == nullptr || exchange->definition.type == exchange_type::topic;
}

vhost_access::answer check_right_to_subscribe(const vhost_access& may, const std::string& kind,
                                              const subscription_manifest& wanted, const topology& where) {
  if (auto no = check_kind_right(may, permission::write, kind)) return no;
  if (!wanted.topic.empty()) return may.bind_source(wanted.topic);
  if (auto no = may.bind_source(wanted.exchange)) return no;
  if (!may_be_topic_exchange(where, wanted.exchange)) return std::nullopt;
  return may.bind_topic(wanted.exchange, id_pattern{wanted.pattern}.binding_key());
}

// The routing keys of these messages are the names of the kind's actors.
vhost_access::answer check_right_to_publish(const vhost_access& may, const std::string& kind,
                                            const std::string& exchange, const topology& where) {
  if (auto no = may.publish(exchange)) return no;
  return may_be_topic_exchange(where, exchange) ? may.publish_topic(exchange, kind + '/') : std::nullopt;
}

// A queue needs write on its name too, because an exchange of that name would take its place.
vhost_access::answer check_right_to_feed(const vhost_access& may, const kind_manifest& kind,
                                         const topology& where) {
  if (auto no = check_right_to_publish(may, kind.name, kind.changes, where)) return no;
  const auto* const exchange = where.find_exchange(kind.changes);
  if (exchange == nullptr) return where.find_queue(kind.changes) != nullptr ? may.publish("") : std::nullopt;
  if (!exchange->definition.internal) return std::nullopt;
  return refusal{refusal::kind::access_refused, "the kind " + in_quotes(kind.name) +
                                                    " cannot publish its changes to the internal exchange " +
                                                    in_quotes(kind.changes)};
}

vhost_access::answer check_right_to_dead_letter(const vhost_access& may, const kind_manifest& kind,
                                                const topology& where) {
  if (!kind.dead_letter_exchange) return std::nullopt;
  const auto& exchange = *kind.dead_letter_exchange;
  if (!kind.dead_letter_key) return check_right_to_publish(may, kind.name, exchange, where);
  const auto& key = *kind.dead_letter_key;
  if (auto no = may.publish(exchange)) return no;
  if (!exchange.empty())
    return may_be_topic_exchange(where, exchange) ? may.publish_topic(exchange, key) : std::nullopt;
  if (may_write_actor(may.permissions(), key)) return std::nullopt;
  return missing_right(may.permissions(), permission::write, in_quotes(key));
}

// The node declares this queue, and sends the activity's calls to it.
vhost_access::answer check_right_to_worker_queue(const vhost_access& may, const kind_manifest& kind) {
  for (const auto which : {permission::configure, permission::write}) {
    if (kind.has_worker_queue && !may.permissions().allows(which, kind.name))
      return missing_right(may.permissions(), which, "queue " + in_quotes(kind.name));
  }
  return std::nullopt;
}

}  // namespace

std::optional<refusal> check_manifest_rights(const vhost_access& may, const service_manifest& manifest,
                                             const stored_service* stored, const topology& where) {
  if (auto no = check_right_to_serve(may, manifest)) return no;
  if (stored != nullptr) {
    for (const auto& release : stored->releases) {
      if (auto no = check_right_to_serve(may, *release.manifest)) return no;
    }
  }
  for (const auto& kind : manifest.kinds) {
    for (const auto& wanted : kind.subscriptions) {
      if (auto no = check_right_to_subscribe(may, kind.name, wanted, where)) return no;
    }
    if (!kind.changes.empty()) {
      if (auto no = check_right_to_feed(may, kind, where)) return no;
    }
    if (auto no = check_right_to_dead_letter(may, kind, where)) return no;
    if (auto no = check_right_to_worker_queue(may, kind)) return no;
  }
  return std::nullopt;
}

bool may_issue_tokens(const vhost_permissions& issuer, std::string_view kind,
                      const token_issuer_list& listed) {
  if (listed) return listed->contains(issuer.user());
  // A user who can replace the handlers gains nothing by claiming a subject.
  const auto name = std::string{kind} + '/';
  return issuer.allows(permission::configure, name) && issuer.allows(permission::read, name);
}

bool may_cancel_run(const vhost_permissions& permissions, std::string_view name) {
  return permissions.allows(permission::configure, name) && permissions.allows(permission::write, name);
}

bool may_write_actor(const vhost_permissions& permissions, std::string_view name) {
  if (permissions.allows(permission::write, name)) return true;
  const auto slash = name.find('/');
  return slash != std::string_view::npos && permissions.allows(permission::write, name.substr(0, slash + 1));
}

}  // namespace posthorn
