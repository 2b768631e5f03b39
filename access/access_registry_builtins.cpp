// The part of the access registry that stores the definitions of schedules and call limits.
#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/definitions/definitions_entry.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {
namespace {

result<void> check_definition_limits(std::string_view name, const boost::json::object& value,
                                     std::size_t others) {
  constexpr std::size_t depth_max = 32;
  const auto is_forbidden = [](unsigned char c) { return c <= ' ' || c == '/' || c == '%' || c >= 0x7f; };
  if (name.empty() || name.size() > builtin_definition::name_size_max || name == "." || name == ".." ||
      std::ranges::any_of(name, is_forbidden)) {
    return refused(in_quotes(shortened(name)) + " cannot be a name: use 1 to " +
                   std::to_string(builtin_definition::name_size_max) +
                   " ASCII characters without '/', '%' or spaces");
  }
  if (const auto text = json_text(value);
      text.size() > builtin_definition::size_max || !is_valid_json(text, depth_max)) {
    return refused("a definition may have " + std::to_string(builtin_definition::size_max) + " bytes and " +
                   std::to_string(depth_max) + " levels of JSON");
  }
  if (others < builtin_definition::count_max) return {};
  return refused("there are " + std::to_string(others) +
                 " definitions of this type already: delete one first");
}

}  // namespace

builtin_definition_ptr access_registry::find_definition(std::string_view kind, std::string_view name) const {
  const auto all = builtins_.find(kind);
  const auto* const found = all == builtins_.end() ? nullptr : all->second.by_name.find(name);
  return found == nullptr ? nullptr : *found;
}

std::int64_t access_registry::revision_of(std::string_view kind) const {
  const auto all = builtins_.find(kind);
  return all == builtins_.end() ? 0 : all->second.revision;
}

result<access_answer> access_registry::apply(const use_builtin& c, touched& out) {
  if (c.host.home ? !home_of_kind(c.kind) : !shard_rule_of(c.kind).is_sharded()) {
    if (auto claimed = claim({{{c.kind, shard_rule{c.kind}}}, c.host.home}, out); !claimed) return claimed;
  }
  if (revision_of(c.kind) < c.revision_min) {
    builtins_[c.kind].revision = c.revision_min;
    out.insert(record_name(record_kind::builtin, c.kind));
  }
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const edit_definition& c, touched& out) {
  const auto present = find_definition(c.kind, c.name);
  auto edited = c.edit(present ? &present->value : nullptr);
  if (!edited) return edited.error();
  auto& next = *edited;
  if (next ? present && present->value == *next : !present) return access_answer::changed;
  if (next) {
    const auto others = present || !builtins_.contains(c.kind) ? 0 : builtins_.at(c.kind).by_name.size();
    if (auto checked = check_definition_limits(c.name, *next, others); !checked) return checked.error();
  }
  const auto revision = std::max(revision_of(c.kind) + 1, c.host.date);
  if (auto used = apply(use_builtin{c.kind, revision, c.host}, out); !used) return used;
  out.insert(record_name(record_kind::builtin, c.kind + '/' + c.name));
  auto& all = builtins_.at(c.kind).by_name;
  if (!next) {
    all.erase(c.name);
    return access_answer::removed;
  }
  all.set(c.name, std::make_shared<const builtin_definition>(
                      builtin_definition{std::move(*next), present ? present->created : revision, revision}));
  return present ? access_answer::changed : access_answer::created;
}

std::size_t access_registry::import_builtins(const import_definitions& c, import_report& report,
                                             touched& out) {
  std::size_t taken = 0;
  for (const auto& entry : c.what->builtins) {
    const auto check = [&](const boost::json::object* present) -> edit_definition::outcome {
      if (!c.host.check_definition) return refused("only a node can import it");
      auto checked = c.host.check_definition(entry.section.kind, entry.name, entry.value, present);
      if (!checked) return checked.error();
      return std::optional{std::move(*checked)};
    };
    if (const auto put =
            apply(edit_definition{std::string{entry.section.kind}, entry.name, check, c.host}, out)) {
      ++taken;
    } else {
      report.left_out.push_back(std::string{entry.section.noun} + ' ' + in_quotes(shortened(entry.name)) +
                                ": " + put.error().text);
    }
  }
  return taken;
}

std::vector<std::string> access_registry::definition_names(std::string_view kind) const {
  std::vector<std::string> out;
  if (const auto all = builtins_.find(kind); all != builtins_.end())
    all->second.by_name.for_each([&out](const std::string& name, const auto&) { out.push_back(name); });
  std::sort(out.begin(), out.end());
  return out;
}

std::optional<std::string> access_registry::builtin_record(std::string_view record) const {
  const auto [kind, name] = builtin_named_in(record);
  if (name.empty() && revision_of(kind) != 0)
    return json_text(boost::json::object{{"revision", revision_of(kind)}});
  const auto found = find_definition(kind, name);
  if (!found) return std::nullopt;
  boost::json::object out{{"revision", found->revision}, {"created", found->created}};
  out["value"] = found->encrypted.empty() ? found->value : boost::json::object{};
  if (!found->encrypted.empty()) out["encrypted"] = json_of_text(found->encrypted);
  return json_text(out);
}

// The records of one change arrive in any order.
result<void> access_registry::replace_builtin_record(std::string_view record,
                                                     std::optional<std::string_view> text) {
  const auto [kind, name] = builtin_named_in(record);
  if (!text) {
    if (name.empty()) builtins_.erase(kind);
    if (const auto all = builtins_.find(kind); all != builtins_.end()) all->second.by_name.erase(name);
    return {};
  }
  auto parsed = parse_json(*text).value;
  auto& fields = parsed.is_object() ? parsed.get_object() : parsed.emplace_object();
  if (!fields["revision"].is_int64() ||
      (!name.empty() && !(fields["created"].is_int64() && fields["value"].is_object())))
    return corrupted("the record " + in_quotes(record) + " of the access registry lacks a field");
  if (name.empty()) {
    builtins_[kind].revision = fields["revision"].get_int64();
  } else {
    builtins_[kind].by_name.set(
        name, std::make_shared<const builtin_definition>(
                  builtin_definition{std::move(fields["value"].get_object()), fields["created"].get_int64(),
                                     fields["revision"].get_int64(), string_field(fields, "encrypted")}));
  }
  return {};
}

}  // namespace posthorn
