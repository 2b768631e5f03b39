#include "access/access_registry.hpp"

#include "access/access_record.hpp"
#include "access/account_name.hpp"
#include "access/definitions/definitions_entry.hpp"
#include "access/held_copy.hpp"
#include "access/links/federation_policy.hpp"
#include "access/links/vhost_links.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <boost/json/object.hpp>
#include <boost/json/string.hpp>

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

error no_user(std::string_view name) {
  return {errc::unreachable, "there is no user " + in_quotes(name) + ": check the name, or add it first",
          error_detail::not_found};
}
error no_vhost_named(std::string_view name) {
  return {errc::unreachable,
          "there is no virtual host " + in_quotes(name) + ": check the name, or add it first",
          error_detail::not_found};
}

// Records are JSON, and names are keys.
std::optional<error> fault_of(std::string_view what, std::string_view name) {
  const auto called = std::string{what};
  if (name.empty()) return refused("a " + called + " must have a name");
  if (name.size() > access_registry::name_size_max) {
    return refused("the name of a " + called + " has at most " +
                   std::to_string(access_registry::name_size_max) + " bytes, not " +
                   std::to_string(name.size()));
  }
  if (!is_utf8(name)) return refused("the name of a " + called + " must be valid UTF-8");
  if (std::any_of(name.begin(), name.end(), [](char c) { return static_cast<unsigned char>(c) < 0x20; })) {
    return refused("the name of a " + called + " must not contain control characters");
  }
  return std::nullopt;
}

error closing(std::string_view vhost) {
  return overloaded("the virtual host " + in_quotes(vhost) + " is being deleted: try again afterwards");
}

std::optional<std::int64_t>* limit_of(vhost_limits& limits, std::string_view name) {
  if (name == "max-connections") return &limits.connections_max;
  if (name == "max-queues") return &limits.queues_max;
  if (name == "quota-bytes") return &limits.size_quota;
  if (name == "quota-rate") return &limits.rate_quota;
  return nullptr;
}
std::optional<std::int64_t>* limit_of(user_limits& limits, std::string_view name) {
  if (name == "max-connections") return &limits.connections_max;
  if (name == "max-channels") return &limits.channels_max;
  return nullptr;
}

error no_limit(std::string_view what, std::string_view name, std::string_view known) {
  return refused("a " + std::string{what} + " has no limit " + in_quotes(name) + ": it has " +
                 std::string{known});
}

bool is_queue_type(std::string_view name) {
  return name == "classic" || name == "quorum" || name == "stream";
}

result<std::optional<std::string>> default_type_of(const std::optional<std::string>& given) {
  if (!given || given->empty() || *given == "undefined") return std::optional<std::string>{};
  // RabbitMQ takes the names of its modules, too.
  std::string name = *given;
  if (name.starts_with("rabbit_") && name.ends_with("_queue")) name = name.substr(7, name.size() - 13);
  if (!is_queue_type(name)) {
    return refused("the default queue type " + in_quotes(*given) +
                   " is not known: it must be classic, quorum or stream");
  }
  return std::optional{name};
}

// Activates an imported parameter if it belongs to a link. An invalid one is kept inactive, unless it would
// replace a link that runs.
result<void> import_link(vhost_entry& vhost, json::object& fields, const link_author& author,
                         const user_accounts& users, import_report& report) {
  put_parameter command{vhost.what.name, string_field(fields, "component"), string_field(fields, "name"),
                        json::value{}, author};
  if (!is_link_component(command.component)) return {};
  if (auto* value = fields.if_contains("value")) {
    if (auto unmasked = unmask_link(vhost, command.component, command.name, *value); !unmasked)
      return unmasked;
    command.value = *value;
  }
  auto failure = fault_of("parameter", command.name);
  if (!failure) {
    const auto active = activate_link(vhost, command, users);
    if (active) return {};
    failure = active.error();
  }
  if (find_active_link(vhost, command.component, command.name) != nullptr) return *failure;
  report.warnings.push_back(command.component + ' ' + in_quotes(shortened(command.name)) +
                            " in virtual host " + in_quotes(shortened(vhost.what.name)) +
                            " will not run: " + failure->text + "; it is kept for an export");
  return {};
}

}  // namespace

result<access_answer> access_registry::on(const access_command& command, touched& out) {
  auto before = *this;
  touched mine;
  auto done = std::visit([&](const auto& c) { return apply(c, mine); }, command);
  if (!done) {
    *this = std::move(before);
    return done;
  }
  out.merge(mine);
  return done;
}

vhost_entry_ptr access_registry::find_vhost(std::string_view name) const {
  const auto* found = vhosts_.find(name);
  return found == nullptr ? nullptr : *found;
}

std::vector<vhost_entry_ptr> access_registry::vhosts() const {
  std::vector<vhost_entry_ptr> out;
  vhosts_.for_each([&](const std::string&, const vhost_entry_ptr& entry) { out.push_back(entry); });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a->what.name < b->what.name; });
  return out;
}

result<vhost_entry_ptr> access_registry::open_vhost(std::string_view name) const {
  auto found = find_vhost(name);
  if (!found) return no_vhost_named(name);
  if (found->closing) return closing(name);
  return found;
}

template <class Edit>
result<void> access_registry::edit_vhost(std::string_view name, touched& out, Edit edit) {
  const auto present = open_vhost(name);
  if (!present) return present.error();
  auto copy = **present;
  if (!edit(copy)) return {};
  vhosts_.set(name, std::make_shared<const vhost_entry>(std::move(copy)));
  out.insert(record_name(record_kind::vhost, name));
  return {};
}

// --- users and permissions ---------------------------------------------------------------------------------

result<access_answer> access_registry::apply(const put_user& c, touched& out) {
  if (const auto fault = fault_of("user", c.name)) return *fault;
  const auto present = users_.find(c.name);
  if (present && c.condition == put_user::when::if_new) {
    return refused("there is a user " + in_quotes(c.name) + " already");
  }
  if (!present && c.condition == put_user::when::if_present) return no_user(c.name);
  auto next = present ? *present : user{};
  next.name = c.name;
  if (c.password && *c.password != next.password) {
    next.password = *c.password;
    end_passes_of(c.name, out);
  }
  if (c.tags) {
    auto tags = user_tags_of(*c.tags);
    if (!tags) return tags.error();
    next.tags = std::move(*tags);
  }
  if (auto set = users_.set(std::move(next)); !set) return set.error();
  out.insert(record_name(record_kind::user, c.name));
  return present ? access_answer::changed : access_answer::created;
}

result<access_answer> access_registry::apply(const remove_user& c, touched& out) {
  if (!users_.erase(c.name)) return no_user(c.name);
  end_passes_of(c.name, out);
  forget_kept([&](std::string_view, const json::object& entry) { return says(entry, "user", c.name); }, out);
  out.insert(record_name(record_kind::user, c.name));
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const put_permissions& c, touched& out) {
  if (const auto vhost = open_vhost(c.vhost); !vhost) return vhost.error();
  if (!users_.find(c.user)) return no_user(c.user);
  const bool had = users_.permissions(c.user, c.vhost)->may_open();
  if (auto set = users_.set_permissions(c.user, c.vhost, c.given); !set) return set.error();
  out.insert(record_name(record_kind::user, c.user));
  return had ? access_answer::changed : access_answer::created;
}

result<access_answer> access_registry::apply(const remove_permissions& c, touched& out) {
  if (const auto vhost = open_vhost(c.vhost); !vhost) return vhost.error();
  if (!users_.find(c.user)) return no_user(c.user);
  if (!users_.clear_permissions(c.user, c.vhost)) {
    return error{errc::unreachable, "the user " + in_quotes(c.user) + " has no permissions in virtual host " +
                                        in_quotes(c.vhost)};
  }
  out.insert(record_name(record_kind::user, c.user));
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const put_topic_permissions& c, touched& out) {
  if (const auto vhost = open_vhost(c.vhost); !vhost) return vhost.error();
  if (!users_.find(c.user)) return no_user(c.user);
  const bool had = users_.permissions(c.user, c.vhost)->has_topics(c.exchange);
  if (auto set = users_.set_topic_permissions(c.user, c.vhost, c.exchange, c.given); !set) return set.error();
  // It replaces one that 0.5.0 has skipped, which must not return when this one is cleared.
  forget_kept(
      [&](std::string_view section, const json::object& entry) {
        return section == "topic_permissions" && says(entry, "user", c.user) &&
               says(entry, "vhost", c.vhost) && says(entry, "exchange", c.exchange);
      },
      out);
  out.insert(record_name(record_kind::user, c.user));
  return had ? access_answer::changed : access_answer::created;
}

result<access_answer> access_registry::apply(const remove_topic_permissions& c, touched& out) {
  if (const auto vhost = open_vhost(c.vhost); !vhost) return vhost.error();
  if (!users_.find(c.user)) return no_user(c.user);
  const bool some = c.exchange ? users_.clear_topic_permissions(c.user, c.vhost, *c.exchange)
                               : users_.clear_topic_permissions(c.user, c.vhost);
  if (!some) {
    return error{errc::unreachable, "the user " + in_quotes(c.user) +
                                        " has no topic permissions in virtual host " + in_quotes(c.vhost)};
  }
  out.insert(record_name(record_kind::user, c.user));
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const forget_exchange& c, touched& out) {
  for (const auto& user : users_.with_topic_permissions(c.vhost, c.name)) {
    users_.clear_topic_permissions(user, c.vhost, c.name);
    out.insert(record_name(record_kind::user, user));
  }
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const put_user_limit& c, touched& out) {
  const auto present = users_.find(c.user);
  if (!present) return no_user(c.user);
  auto next = *present;
  auto* limit = limit_of(next.limits, c.name);
  if (limit == nullptr) return no_limit("user", c.name, "max-connections and max-channels");
  *limit = c.value;
  if (auto set = users_.set(std::move(next)); !set) return set.error();
  out.insert(record_name(record_kind::user, c.user));
  return access_answer::changed;
}

// --- virtual hosts -----------------------------------------------------------------------------------------

result<access_answer> access_registry::apply(const put_vhost& c, touched& out) {
  if (const auto fault = fault_of("virtual host", c.name)) return *fault;
  const auto present = find_vhost(c.name);
  if (present && present->closing) return closing(c.name);
  if (present && c.if_new) return refused("there is a virtual host " + in_quotes(c.name) + " already");
  auto type = default_type_of(c.default_queue_type);
  if (!type) return type.error();
  auto next = present ? *present : vhost_entry{};
  next.what.name = c.name;
  if (c.description) next.what.description = *c.description;
  if (c.tags) next.what.tags = *c.tags;
  if (c.default_queue_type) next.what.default_queue_type = std::move(*type);
  if (c.is_protected) next.what.is_protected = *c.is_protected;
  vhosts_.set(c.name, std::make_shared<const vhost_entry>(std::move(next)));
  out.insert(record_name(record_kind::vhost, c.name));
  return present ? access_answer::changed : access_answer::created;
}

void access_registry::identify_new_vhosts(const access_registry& before, std::int64_t date,
                                          touched& changed) {
  const auto last_before = last_vhost_identity_;
  for (const auto& record : changed) {
    if (!record.starts_with(record_kind::vhost)) continue;
    const auto name = record.substr(1);
    const auto entry = find_vhost(name), earlier = before.find_vhost(name);
    if (!entry || entry->identity != 0 || entry->closing || (earlier && !earlier->closing)) continue;
    auto next = *entry;
    next.identity = last_vhost_identity_ =
        std::max(last_vhost_identity_ + 1, static_cast<std::uint64_t>(date));
    vhosts_.set(name, std::make_shared<const vhost_entry>(std::move(next)));
  }
  if (last_vhost_identity_ != last_before) changed.insert(record_name(record_kind::node, ""));
}

result<access_answer> access_registry::apply(const close_vhost& c, touched& out) {
  const auto present = find_vhost(c.name);
  if (!present) return no_vhost_named(c.name);
  if (present->closing) return closing(c.name);
  if (present->what.is_protected)
    return refused("the virtual host " + in_quotes(c.name) + " is protected from being deleted");
  auto copy = *present;
  copy.closing = true;
  vhosts_.set(c.name, std::make_shared<const vhost_entry>(std::move(copy)));
  out.insert(record_name(record_kind::vhost, c.name));
  users_.for_each_permissions([&](const vhost_permissions& p) {
    if (p.vhost() == c.name) out.insert(record_name(record_kind::user, p.user()));
  });
  users_.erase_vhost(c.name);
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const forget_vhost& c, touched& out) {
  if (!vhosts_.erase(c.name)) return no_vhost_named(c.name);
  forget_kept([&](std::string_view, const json::object& entry) { return says(entry, "vhost", c.name); }, out);
  out.insert(record_name(record_kind::vhost, c.name));
  return access_answer::removed;
}

// A virtual host that is being deleted is included, because a restart still has to unwrap its key.
result<access_answer> access_registry::apply(const edit_keys& c, touched& out) {
  if (c.vhost && !find_vhost(*c.vhost)) return no_vhost_named(*c.vhost);
  for (const auto& present : c.vhost ? std::vector{find_vhost(*c.vhost)} : vhosts()) {
    auto key = c.edit(present->key ? &*present->key : nullptr);
    if (!key) return key.error();
    if (present->key == *key) continue;
    auto next = *present;
    next.key = std::move(*key);
    vhosts_.set(present->what.name, std::make_shared<const vhost_entry>(std::move(next)));
    out.insert(record_name(record_kind::vhost, present->what.name));
  }
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const rewrite_records& c, touched& out) {
  out.insert(c.names.begin(), c.names.end());
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const put_policy& c, touched& out) {
  if (const auto fault = fault_of("policy", c.value.name)) return *fault;
  bool had = false;
  const auto done = edit_vhost(c.vhost, out, [&](vhost_entry& entry) {
    auto& set = entry.policies.of(c.kind);
    had = set.find(c.value.name) != nullptr;
    set.set(c.value);
    return true;
  });
  if (!done) return done.error();
  return had ? access_answer::changed : access_answer::created;
}

result<access_answer> access_registry::apply(const remove_policy& c, touched& out) {
  bool had = false;
  const auto done = edit_vhost(c.vhost, out, [&](vhost_entry& entry) {
    had = entry.policies.of(c.kind).erase(c.name);
    return had;
  });
  if (!done) return done.error();
  const std::string_view section = c.kind == policy_kind::ordinary ? "policies" : "parameters";
  const bool had_unread = forget_kept(
      [&](std::string_view list, const json::object& entry) {
        return list == section && says(entry, "vhost", c.vhost) && says(entry, "name", c.name) &&
               (c.kind == policy_kind::ordinary || says(entry, "component", "operator_policy"));
      },
      out);
  if (!had && !had_unread) {
    return error{errc::unreachable, "there is no policy " + in_quotes(c.name) + " in virtual host " +
                                        in_quotes(c.vhost) + ": see `posthorn policies list`"};
  }
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const put_vhost_limit& c, touched& out) {
  bool known = false;
  const auto done = edit_vhost(c.vhost, out, [&](vhost_entry& entry) {
    auto* limit = limit_of(entry.what.limits, c.name);
    known = limit != nullptr;
    if (known) *limit = c.value;
    return known;
  });
  if (!done) return done.error();
  if (!known)
    return no_limit("virtual host", c.name, "max-connections, max-queues, quota-bytes and quota-rate");
  return access_answer::changed;
}

// --- definitions -------------------------------------------------------------------------------------------

result<access_answer> access_registry::apply(const import_definitions& c, touched& out) {
  const auto& all = *c.what;
  import_report report;
  // In this order: what comes later names what came before.
  auto taken = import_vhosts(all, report, out);
  taken += import_users(all, report, out);
  std::vector<std::string> unapplied;
  for (const auto& p : all.topic_permissions) {
    // The name of the user or the virtual host may be misspelled, and the intended user would be unrestricted.
    if (const auto put = apply(put_topic_permissions{p.user, p.vhost, p.exchange, p.given}, out); !put) {
      unapplied.push_back("topic permissions of user " + in_quotes(shortened(p.user)) + " in virtual host " +
                          in_quotes(shortened(p.vhost)) + ": " + put.error().text);
    }
  }
  if (!unapplied.empty()) return restriction_error(unapplied);
  taken += all.topic_permissions.size() + import_rules(c, report, out);
  taken += import_parameters(c, report, out);
  taken += import_services(c, report, out);
  taken += import_builtins(c, report, out);
  if (c.is_alone && taken == 0 && !report.left_out.empty()) return refused(report.left_out.front());
  if (!all.unread.empty()) {
    if (const auto kept = apply(keep_unread{all.unread}, out); !kept)
      report.warnings.push_back(kept.error().text);
  }
  report.taken = taken;
  if (c.report) *c.report = std::move(report);
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const keep_unread& c, touched& out) {
  auto next = *unread_;
  if (!merge_unread(next, c.what)) {
    return refused("the skipped entries are not kept for an export: the limit is " +
                   std::to_string(unread_size_max >> 10U) + " KiB of such entries");
  }
  unread_ = std::make_shared<const json::object>(std::move(next));
  out.insert(record_name(record_kind::node, ""));
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const begin_passes& c, touched& out) {
  if (passes_->key().empty() == c.replaces) return access_answer::changed;
  auto next = *passes_;
  next.begin(c.key);
  passes_ = std::make_shared<const session_token_registry>(std::move(next));
  out.insert(record_name(record_kind::node, ""));
  return access_answer::created;
}

result<access_answer> access_registry::apply(const end_passes& c, touched& out) {
  if (!is_external_account(c.user) && !users_.find(c.user)) return no_user(c.user);
  if (c.signed_in_at) {
    auto next = *passes_;
    next.end_one(c.user, *c.signed_in_at, c.now);
    passes_ = std::make_shared<const session_token_registry>(std::move(next));
    out.insert(record_name(record_kind::node, ""));
  } else {
    end_passes_of(c.user, out);
  }
  return access_answer::changed;
}

void access_registry::end_passes_of(const std::string& user, touched& out) {
  auto next = *passes_;
  if (!next.end_all_of(user)) return;
  passes_ = std::make_shared<const session_token_registry>(std::move(next));
  out.insert(record_name(record_kind::node, ""));
}

bool access_registry::forget_kept(const unread_choice& chosen, touched& out) {
  if (unread_->empty()) return false;
  auto next = *unread_;
  if (!forget_unread(next, chosen)) return false;
  unread_ = std::make_shared<const json::object>(std::move(next));
  out.insert(record_name(record_kind::node, ""));
  return true;
}

std::size_t access_registry::import_vhosts(const definitions& all, import_report& report, touched& out) {
  std::size_t taken = 0;
  for (const auto& vhost : all.vhosts) {
    const auto called = "virtual host " + in_quotes(shortened(vhost.name));
    // A file that says nothing of it, as one with limits alone, leaves it as it is.
    put_vhost command{vhost.name, std::nullopt, std::nullopt, vhost.default_queue_type, false};
    if (vhost.is_protected) command.is_protected = true;
    if (!vhost.description.empty()) command.description = vhost.description;
    if (!vhost.tags.empty()) command.tags = vhost.tags;
    if (const auto type = default_type_of(command.default_queue_type); !type) {
      report.warnings.push_back(called + ": " + type.error().text + "; it has none now");
      command.default_queue_type.reset();
    }
    if (const auto put = apply(command, out); !put) {
      report.left_out.push_back(called + ": " + put.error().text);
      continue;
    }
    ++taken;
    if (vhost.limits == vhost_limits{}) continue;
    (void)edit_vhost(vhost.name, out, [&](vhost_entry& entry) {
      entry.what.limits = vhost.limits;
      return true;
    });
  }
  return taken;
}

std::size_t access_registry::import_users(const definitions& all, import_report& report, touched& out) {
  std::size_t taken = 0;
  for (const auto& entry : all.users) {
    auto next = entry.value;
    const auto present = users_.find(next.name);
    if (entry.keeps_password && present) next.password = present->password;
    const bool has_new_password = present && next.password != present->password;
    if (const auto fault = fault_of("user", next.name)) {
      report.left_out.push_back("user " + in_quotes(shortened(next.name)) + ": " + fault->text);
    } else if (const auto set = users_.set(std::move(next)); !set) {
      report.left_out.push_back("user " + in_quotes(shortened(entry.value.name)) + ": " + set.error().text);
    } else {
      out.insert(record_name(record_kind::user, entry.value.name));
      if (has_new_password) end_passes_of(entry.value.name, out);
      ++taken;
    }
  }
  return taken;
}

std::size_t access_registry::import_rules(const import_definitions& c, import_report& report, touched& out) {
  const auto& all = *c.what;
  std::size_t taken = 0;
  const auto note = [&](const result<access_answer>& put, const auto& described) {
    if (put) {
      ++taken;
    } else {
      report.left_out.push_back(described() + ": " + put.error().text);
    }
  };
  const auto in = [](std::string_view vhost) { return " in virtual host " + in_quotes(shortened(vhost)); };
  for (const auto& p : all.permissions) {
    note(apply(put_permissions{p.user, p.vhost, p.given}, out),
         [&] { return "permissions of user " + in_quotes(shortened(p.user)) + in(p.vhost); });
  }
  for (const auto& p : all.policies) {
    note(apply(put_policy{p.kind, p.vhost, p.value}, out),
         [&] { return "policy " + in_quotes(shortened(p.value.name)) + in(p.vhost); });
  }
  return taken;
}

std::string access_registry::cluster_name() const {
  const auto text_at = [](const json::object& entry, std::string_view name) {
    const auto* const value = entry.if_contains(name);
    return value != nullptr && value->is_string() ? std::string{std::string_view{value->get_string()}}
                                                  : std::string{};
  };
  for (const auto& each : global_parameters_) {
    if (text_at(each.get_object(), "name") == cluster_name_parameter)
      return text_at(each.get_object(), "value");
  }
  return {};
}

result<access_answer> access_registry::apply(const put_parameter& given, touched& out) {
  auto c = given;
  if (const auto fault = fault_of("parameter", c.name)) return *fault;
  bool had = false;
  const auto put_into = [&](json::array& known) {
    const auto before = known.size();
    known.erase(std::remove_if(known.begin(), known.end(),
                               [&](const json::value& each) {
                                 const auto& entry = each.get_object();
                                 return says(entry, "name", c.name) &&
                                        (!c.vhost || says(entry, "component", c.component));
                               }),
                known.end());
    had = known.size() != before;
    if (!c.value) return had;
    json::object entry{{"name", json_of_text(c.name)}, {"value", *c.value}};
    if (c.vhost) {
      entry["vhost"] = json_of_text(*c.vhost);
      entry["component"] = json_of_text(c.component);
    }
    known.push_back(std::move(entry));
    return true;
  };
  if (c.vhost) {
    result<void> valid;
    const auto put = edit_vhost(*c.vhost, out, [&](vhost_entry& entry) {
      if (c.value && c.author && is_link_component(c.component)) {
        valid = unmask_link(entry, c.component, c.name, *c.value);
        if (valid) valid = activate_link(entry, c, users_);
      } else {
        deactivate_link(entry, c.component, c.name);
      }
      entry.encrypted_parameters.clear();
      return valid && put_into(entry.parameters);
    });
    if (!put) return put.error();
    if (!valid)
      return refused("Validation failed\n\n" + c.component + ' ' + in_quotes(c.name) + ": " +
                     valid.error().text);
  } else if (put_into(global_parameters_)) {
    out.insert(record_name(record_kind::node, ""));
  }
  if (c.value) return had ? access_answer::changed : access_answer::created;
  if (!had) return error{errc::unreachable, "there is no parameter " + in_quotes(c.name)};
  return access_answer::removed;
}

std::size_t access_registry::import_parameters(const import_definitions& c, import_report& report,
                                               touched& out) {
  const auto& all = *c.what;
  const auto is_same = [](const json::value& a, const json::value& b,
                          std::initializer_list<json::string_view> keys) {
    const auto *x = a.if_object(), *y = b.if_object();
    return x != nullptr && y != nullptr && std::all_of(keys.begin(), keys.end(), [&](json::string_view key) {
             const auto *left = x->if_contains(key), *right = y->if_contains(key);
             return left != nullptr && right != nullptr && *left == *right;
           });
  };
  const auto put_into = [&](json::array& known, const json::value& parameter,
                            std::initializer_list<json::string_view> keys) {
    known.erase(std::remove_if(known.begin(), known.end(),
                               [&](const json::value& each) { return is_same(each, parameter, keys); }),
                known.end());
    known.push_back(parameter);
  };
  std::size_t taken = 0;
  std::map<std::string, vhost_entry> edited;  // Each is copied once, however many parameters it gets.
  const auto import_one = [&](json::value parameter) -> result<void> {
    const auto present = open_vhost(string_field(parameter.get_object(), "vhost"));
    if (!present) return present.error();
    auto& entry = edited.try_emplace((*present)->what.name, **present).first->second;
    auto kept = import_link(entry, parameter.get_object(), c.author, users_, report);
    if (!kept) return kept;
    put_into(entry.parameters, parameter, {"name", "component"});
    entry.encrypted_parameters.clear();
    return {};
  };
  for (const auto& parameter : all.parameters) {
    if (const auto put = import_one(parameter)) {
      ++taken;
    } else {
      const auto name = string_field(parameter.get_object(), "name");
      report.left_out.push_back("parameter " + in_quotes(shortened(name)) + ": " + put.error().text);
    }
  }
  for (auto& [name, entry] : edited) {
    vhosts_.set(name, std::make_shared<const vhost_entry>(std::move(entry)));
    out.insert(record_name(record_kind::vhost, name));
  }
  for (const auto& parameter : all.global_parameters) {
    if (!is_mark_of_held_copy(parameter)) put_into(global_parameters_, parameter, {"name"});
    ++taken;
  }
  if (!all.global_parameters.empty()) out.insert(record_name(record_kind::node, ""));
  return taken;
}

access_registry first_registry(std::string name, password_hash password, access_registry::touched& out) {
  access_registry made;
  const access_command first[] = {
      put_vhost{"/", "Default virtual host", std::nullopt, std::nullopt, true},
      put_user{name, std::move(password), std::vector<std::string>{"administrator"}, put_user::when::if_new},
      put_permissions{name, "/", {".*", ".*", ".*"}}};
  for (const auto& command : first) {
    expects(made.on(command, out).has_value(), "a node can begin with its first user");
  }
  return made;
}

}  // namespace posthorn
