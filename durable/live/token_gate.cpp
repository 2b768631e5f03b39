#include "durable/live/token_gate.hpp"

#include "access/service_rights.hpp"
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/key_ring.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/workflows/run_turn.hpp"

#include <algorithm>

namespace posthorn::live {

namespace {

// A rule may name a struct of Cap'n Proto by its name or by its id, and so may a message.
bool allows_type(const call_token& token, const actor_kind& kind, std::string_view actor,
                 std::string_view type) {
  if (token.allows_message(actor, type)) return true;
  const auto name = kind.type_names.find(type);
  if (name == kind.type_names.end()) return false;
  // Only a struct that shares its name has a form under its id.
  if (name->second != type) return !kind.forms.contains(type) && token.allows_message(actor, name->second);
  if (kind.reads_only_json()) return false;
  if (kind.workflow && type == kind.workflow_input)
    return token.allows_message(actor, type_text(kind.workflow->input_type));
  const auto form = kind.forms.find(type);
  return form != kind.forms.end() && form->second.schema &&
         token.allows_message(actor, type_text(form->second.schema->getProto().getId()));
}

// A start may bring a signal or an update. The node reads the same members, so no second one can hide another type.
bool allows_start(const call_token& token, const actor_kind& kind, std::string_view actor,
                  std::string_view body) {
  constexpr std::size_t depth_max = 100;
  const auto is_allowed_type = [&](const json_member& field) {
    if (field.name == "body") return true;
    const auto type = parse_json(field.text).value;
    return field.name == "type" && type.is_string() && !type.get_string().starts_with("posthorn.") &&
           allows_type(token, kind, actor, type.get_string());
  };
  const auto is_allowed_field = [&](const json_member& field) {
    const auto signal = field.name == "signal" ? json_members(field.text, depth_max) : std::nullopt;
    return field.name == "input" || (signal && std::ranges::all_of(*signal, is_allowed_type));
  };
  const auto fields = json_members(body.empty() ? "{}" : body, depth_max);
  return kind.is_workflow && allows_type(token, kind, actor, kind.workflow_input) && fields &&
         std::ranges::all_of(*fields, is_allowed_field);
}

}  // namespace

std::string error_for_holder(std::string_view body) {
  const auto text = body.ends_with(requests::rejection_mark) ? parse_json(body).value : nullptr;
  return json_text(boost::json::value(
      json_of_text(text.is_string() ? without_stack(text.get_string()) : std::string{hidden_failure})));
}

// A session token cannot pass for a call token, nor the reverse. A promotion or a restore of a cluster ends all tokens.
std::string token_gate::key() const {
  const auto access = node_.access->snapshot();
  auto secret = access->passes().key();
  if (secret.empty()) return secret;
  // With encryption, the store alone is not enough to make tokens.
  if (const auto of_store = node_.store.keys().for_lookups(default_key_vhost)) {
    const auto bytes = of_store->hash(content_kind::wrapped_key, "call token key " + secret);
    secret.append(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  }
  return requests::scoped_digest("call tokens " + std::to_string(access->losses().count), secret);
}

result<std::string> token_gate::issue(call_token& wanted) {
  const auto with = key();
  if (with.empty()) return overloaded("the cluster has no key for tokens yet: try again");
  wanted.expires_at = node_.clock.date() + wanted.lifetime;
  wanted.epoch = node_.access->snapshot()->passes().epoch();
  auto out = seal_call_token(wanted, with);
  if (out) ++issued_count_;
  return out;
}

holder_ptr token_gate::check(std::string_view text, bool is_from_loopback) {
  if (auto token = open_call_token(text, key()); token && (is_from_loopback || token->issuer != "guest")) {
    auto out = std::make_shared<token_holder>(token_holder{std::string{text}, std::move(*token), {}, {}});
    out->account = out->token.account();
    out->user_text = out->token.user().text();
    if (is_valid(*out)) return out;
  }
  ++invalid_count_;
  return nullptr;
}

bool token_gate::is_valid(const token_holder& holder) const {
  const auto access = node_.access->snapshot();
  const auto& token = holder.token;
  // A test node has no users.
  return node_.clock.date() < token.expires_at && !token.is_revoked(access->passes()) &&
         (node_.simulated != nullptr || access->users().find(token.issuer));
}

bool token_gate::accepts_issuer(std::string_view kind, std::string_view issuer) const {
  // A test node has no users.
  if (node_.simulated != nullptr) return true;
  static const token_issuer_list none;
  const auto known = kinds_of(node_).find_kind(kind);
  return may_issue_tokens(*node_.access->snapshot()->users().permissions(issuer, "/"), kind,
                          known ? known->token_issuers : none);
}

bool token_gate::allows(const token_holder& holder, std::string_view actor, std::string_view type,
                        std::string_view body, std::string_view type_id) const {
  if (is_internal_actor(actor) || is_name_of_client(actor) || is_name_of_router(actor)) return false;
  if (!accepts_issuer(kind_in_name(actor), holder.token.issuer)) return false;
  const auto kind = kinds_of(node_).find_kind(kind_in_name(actor));
  if (type == requests::start_type) return kind && allows_start(holder.token, *kind, actor, body);
  if (!kind) return holder.token.allows_message(actor, type);
  return allows_type(holder.token, *kind, actor, is_routed_by_id(*kind, type, type_id) ? type_id : type);
}

token_holder::slot token_gate::admit(const token_holder& holder, token_holder::use what, bool is_continued) {
  constexpr std::array limits{holder_limits::connections_max, holder_limits::calls_max,
                              holder_limits::polls_max};
  constexpr std::int64_t call_time = 1000 / holder_limits::calls_per_second;
  const auto index = static_cast<std::size_t>(what);
  const auto now = node_.now();
  const std::lock_guard guard{mutex_};
  if (quotas_.size() >= sweep_at_size_) {
    std::erase_if(quotas_, [now](const auto& one) {
      return one.second.use_count() == 1 && one.second->free_at <= now;
    });
    sweep_at_size_ = 2 * quotas_.size() + 1000;
  }
  auto& own = quotas_[holder.account];
  if (!own) own = std::make_shared<quota>();
  const auto free_at = std::max(own->free_at, now) + (is_continued ? call_time / 10 : call_time);
  if (own->open.at(index) >= limits.at(index) || free_at > now + holder_limits::burst * call_time) {
    ++limited_count_;
    return nullptr;
  }
  own->free_at = free_at;
  ++own->open.at(index);
  return {own.get(), [of = own, index](const void*) { --of->open.at(index); }};
}

void token_gate::add_metrics(metrics_text& out) const {
  out.begin("posthorn_call_tokens_issued_total", "counter", "Call tokens that this node has issued.");
  out.add(issued_count_);
  out.begin("posthorn_call_token_refusals_total", "counter",
            "Logins and calls with a call token that were refused.");
  out.add(invalid_count_, {{"reason", "invalid"}});
  out.add(forbidden_count_, {{"reason", "forbidden"}});
  out.add(limited_count_, {{"reason", "limit"}});
}

}  // namespace posthorn::live
