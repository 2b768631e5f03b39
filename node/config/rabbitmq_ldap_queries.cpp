#include "node/config/rabbitmq_ldap_queries.hpp"

#include "access/pattern.hpp"
#include "base/letter_case.hpp"

#include <algorithm>

namespace posthorn {
namespace {

// All parts must hold.
struct query_clause {
  std::set<std::string> groups{};
  std::string vhost = "*";
  std::string name = ".*";

  friend bool operator==(const query_clause&, const query_clause&) = default;
};
// One clause must hold.
using query_clauses = std::vector<query_clause>;

class ldap_query_importer {
public:
  explicit ldap_query_importer(const ldap_queries& queries) : queries_{queries} {}

  imported_ldap_queries run() && {
    add_tags();
    if (clauses_named("topic_access") != always()) {
      routing_key_.clear();
      lose("topic exchanges allow no routing key: set routing_key in auth.ldap.grant");
    }
    const auto opens = clauses_named("vhost_access");
    add_permission(opens, "configure", &ldap_grant::configure);
    add_permission(opens, "write", &ldap_grant::write);
    add_permission(opens, "read", &ldap_grant::read);
    for (const auto& one : opens) grant_for(one, nullptr);
    out_.is_nested = !nested_in_.empty() && !has_direct_group_;
    if (!nested_in_.empty() && has_direct_group_)
      out_.losses.emplace(
          nested_in_,
          "only direct members count, because other queries use in_group: see auth.ldap.nested_group_base");
    return std::move(out_);
  }

private:
  using shape = config_term::shape;
  static constexpr std::size_t clauses_max = 200, pairs_max = 20'000;

  static query_clauses always() { return {query_clause{}}; }

  query_clauses lose(std::string what) {
    if (queries_.contains(query_)) out_.losses.emplace(query_, std::move(what));
    return {};
  }

  query_clauses unsupported(const config_term& term) {
    return lose("{" + std::string{term.tag(term.items.size())} +
                ", ...} cannot be converted, and allows nothing: see docs/operating/ldap.md");
  }

  void add_tags() {
    query_ = "tags";
    const auto found = queries_.find(query_);
    if (found == queries_.end()) return;
    for (const auto& one : found->second.items) {
      const bool is_valid =
          found->second.kind == shape::list && !one.tag(2).empty() && out_.grants.size() < clauses_max;
      for (const auto& clause : is_valid ? clauses_of(one.items[1]) : unsupported(one))
        out_.grants.push_back({{clause.groups.begin(), clause.groups.end()}, {one.items[0].text}});
    }
  }

  void add_permission(const query_clauses& opens, const std::string& which, std::string ldap_grant::*member) {
    facts_ = {{"permission", which}, {"resource", "queue"}};
    auto allowed = clauses_named("resource_access");
    facts_["resource"] = "exchange";
    if (const auto of_exchanges = clauses_named("resource_access"); of_exchanges != allowed) {
      lose("queues and exchanges share their patterns, so only what the query allows for both is granted");
      allowed = conjunction(allowed, of_exchanges);
    }
    for (const auto& one : conjunction(opens, allowed)) grant_for(one, member).*member = one.name;
  }

  // Finds or adds a grant for the clause's users and virtual host, in which `member` is still empty.
  ldap_grant& grant_for(const query_clause& clause, std::string ldap_grant::*member) {
    const std::vector<std::string> groups{clause.groups.begin(), clause.groups.end()};
    for (auto& one : out_.grants) {
      if (one.groups == groups && one.vhost == clause.vhost && (member == nullptr || (one.*member).empty()))
        return one;
    }
    return out_.grants.emplace_back(
        ldap_grant{.groups = groups, .vhost = clause.vhost, .routing_key = routing_key_});
  }

  query_clauses clauses_named(std::string name) {
    query_ = std::move(name);
    const auto found = queries_.find(query_);
    return found == queries_.end() ? query_clauses{} : clauses_of(found->second);
  }

  // The parser has limited the depth.
  query_clauses clauses_of(const config_term& term) {
    const auto& items = term.items;
    const auto tag = term.tag(items.size());
    if (term.tag(2) == "constant") return items[1].is_atom("true") ? always() : query_clauses{};
    if (items.size() >= 2 && (tag == "in_group" || tag == "in_group_nested")) return of_group(term);
    if (term.tag(3) == "match" || term.tag(3) == "equals") return of_comparison(term);
    if (items.size() != 2 || items[1].kind != shape::list) return unsupported(term);
    if (tag == "for") return of_cases(term);
    if (tag != "and" && tag != "or") return unsupported(term);
    auto out = tag == "and" ? always() : query_clauses{};
    for (const auto& part : items[1].items) {
      if (tag == "and")
        out = conjunction(out, clauses_of(part));
      else
        add_alternatives(out, clauses_of(part));
    }
    return out;
  }

  query_clauses of_group(const config_term& term) {
    const auto& items = term.items;
    const auto dn = import_variables(
        items[1].text, query_ == "tags" ? std::set<std::string>{} : std::set<std::string>{"vhost"});
    if (!dn || items[1].kind != shape::string || (items.size() > 3 && !items[3].is_atom("subtree")))
      return unsupported(term);
    if (const auto at = dn->rfind("{vhost}"); at != std::string::npos && at > dn->find(','))
      return unsupported(term);
    const auto attribute = items.size() > 2 ? items[2].text : "member";
    // RabbitMQ looks for the user's DN in memberUid too, where the node would look for its name.
    if (attribute.empty() || http::is_same(attribute, "memberUid")) return unsupported(term);
    if (out_.member_attribute.empty()) out_.member_attribute = attribute;
    if (!http::is_same(attribute, out_.member_attribute))
      return lose("the group " + *dn + " allows nothing, because all groups must have one member attribute");
    if (items[0].is_atom("in_group"))
      has_direct_group_ = true;
    else
      nested_in_ = query_;
    return {query_clause{.groups = {*dn}}};
  }

  static const std::string* string_in(const config_term& term) {
    const auto& inner = term.tag(2) == "string" ? term.items[1] : term;
    return inner.kind == shape::string ? &inner.text : nullptr;
  }

  query_clauses of_comparison(const config_term& term) {
    const auto* const left = string_in(term.items[1]);
    const auto* const right = string_in(term.items[2]);
    if (left == nullptr || right == nullptr || (*left != "${name}" && *left != "${vhost}"))
      return unsupported(term);
    if (term.items[0].is_atom("equals")) {
      if (right->find("${") != std::string::npos) return unsupported(term);
      return of_value(*left == "${name}" ? "name" : "vhost", *right, term);
    }
    const auto text = import_variables(*right, {"username", "vhost"});
    if (*left != "${name}" || query_ != "resource_access" || !text || !pattern::compile(*text))
      return unsupported(term);
    return {query_clause{.name = text->empty() ? ".*" : *text}};
  }

  query_clauses of_value(std::string_view variable, const std::string& value, const config_term& whole) {
    if (variable == "vhost" && query_ != "tags" && value != "*" && !value.empty())
      return {query_clause{.vhost = value}};
    if (variable == "name" && query_ == "resource_access")
      return {query_clause{.name = '^' + pattern::quote(value) + '$'}};
    return unsupported(whole);
  }

  // The first matching case decides. Cases of one variable exclude each other, so those can become alternatives.
  query_clauses of_cases(const config_term& term) {
    query_clauses out;
    std::set<std::string> seen;
    const auto& cases = term.items[1].items;
    for (const auto& one : cases) {
      const std::string variable{one.tag(3)};
      if (variable.empty()) return unsupported(term);
      const auto& value = one.items[1];
      if (const auto fact = facts_.find(variable); fact != facts_.end() && seen.empty()) {
        if (value.is_atom(fact->second)) return clauses_of(one.items[2]);
      } else if (variable != cases.front().tag(3) || value.kind != shape::binary) {
        return unsupported(term);
      } else if (seen.insert(value.text).second) {
        add_alternatives(out, conjunction(of_value(variable, value.text, term), clauses_of(one.items[2])));
      }
    }
    return out;
  }

  void add_alternatives(query_clauses& all, const query_clauses& more) {
    for (const auto& one : more) {
      if (all.size() == clauses_max)
        lose("only its first 200 alternatives are converted");
      else if (std::find(all.begin(), all.end(), one) == all.end())
        all.push_back(one);
    }
  }

  query_clauses conjunction(const query_clause& a, query_clause b) {
    if (b.vhost == "*") b.vhost = a.vhost;
    if (b.name == ".*") b.name = a.name;
    if (a.vhost != "*" && a.vhost != b.vhost) return {};
    if (a.name != ".*" && a.name != b.name)
      return lose("two patterns for one name cannot be combined, and allow nothing");
    b.groups.insert(a.groups.begin(), a.groups.end());
    return {std::move(b)};
  }

  query_clauses conjunction(const query_clauses& left, const query_clauses& right) {
    pair_count_ += left.size() * right.size();
    if (pair_count_ > pairs_max)
      return lose("it has too many combinations: write the remaining grants by hand");
    query_clauses out;
    for (const auto& a : left) {
      for (const auto& b : right) add_alternatives(out, conjunction(a, b));
    }
    return out;
  }

  const ldap_queries& queries_;
  imported_ldap_queries out_;
  std::string query_;                         // the name of the one that is being converted
  std::map<std::string, std::string> facts_;  // the variables whose values are fixed meanwhile
  std::string routing_key_ = ".*";
  std::string nested_in_;  // a query that has in_group_nested
  std::size_t pair_count_ = 0;
  bool has_direct_group_ = false;
};

}  // namespace

imported_ldap_queries import_ldap_queries(const ldap_queries& queries) {
  return ldap_query_importer{queries}.run();
}

std::optional<std::string> import_variables(std::string text, const std::set<std::string>& known) {
  for (const std::string name : {"username", "vhost"}) {
    const auto ours = '{' + name + '}';
    for (auto at = text.find(ours); at != std::string::npos; at = text.find(ours, at)) {
      if (at == 0 || text[at - 1] != '$' || !known.contains(name)) return std::nullopt;
      text.erase(at - 1, 1);
    }
  }
  if (text.find("${") != std::string::npos) return std::nullopt;
  return text;
}

}  // namespace posthorn
