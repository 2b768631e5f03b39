#include "management/api/management.hpp"

#include "access/directory_admin.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/saved_text.hpp"
#include "management/api/access/login.hpp"
#include "management/api/access/sign_in.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/pages.hpp"
#include "management/api/core/running_imports.hpp"
#include "management/api/core/samples.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/durable/applications.hpp"
#include "management/api/durable/call_tokens.hpp"
#include "management/api/durable/run_request.hpp"
#include "management/api/placement.hpp"
#include "management/api/routes.hpp"
#include "management/views/json_body.hpp"
#include "net/http/authorization.hpp"
#include "net/http/compression.hpp"
#include "net/http/form.hpp"
#include "net/http/query.hpp"

#include <openssl/crypto.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace {

struct management {
  management(const node_parts& parts, run_later run, allowed_origins from)
      : node{parts}, later{std::move(run)}, origins{std::move(from)} {}

  node_parts node;
  run_later later;
  allowed_origins origins;
  mutable sample_book samples{};
  mutable running_imports imports{};

  // Runs `work` on a thread for this kind of request.
  void schedule(bool is_call, std::function<void()> work) const {
    if (is_call && node.calls != nullptr) return node.calls->threads->dispatch(std::move(work));
    later(std::move(work));
  }
  [[nodiscard]] bool is_refused(const request& asked) const {
    return !asked.is_read() && is_from_elsewhere(asked, origins);
  }
};

// Other paths that begin with /actors are pages of the dashboard.
bool is_for_applications(const request& asked) {
  constexpr std::ptrdiff_t segments_of_call = 4;
  return asked.path.starts_with("/actors/") &&
         (!asked.is_read() || asked.path == "/actors/openapi.json" ||
          std::count(asked.path.begin(), asked.path.end(), '/') >= segments_of_call);
}

// Searching all routes took 1.1 % of the CPU time of a call.
std::span<const route> routes_for(bool is_call) {
  const auto is_for_calls = [](const route& line) { return line.pattern.starts_with("/actors/{kind}/"); };
  const auto all = all_routes();
  static const auto first = std::find_if(all.begin(), all.end(), is_for_calls);
  static const std::span<const route> of_calls{first, std::find_if_not(first, all.end(), is_for_calls)};
  return is_call ? of_calls : all;
}

// Returns true if an earlier call on this connection has logged in with the same credentials, and no user has
// changed since. A login took 1.7 % of the CPU time of a call, and needs a copy of the request.
bool is_logged_in(const management& m, const request& asked) {
  const auto* const known = asked.login.get();
  if (known == nullptr || known->authorization.empty() || !asked.needs_tls_by.empty() ||
      known->is_from_this_machine != is_from_this_machine(asked) ||
      known->authorization.size() != asked.authorization.size())
    return false;
  // A proxy sends the requests of several users over one connection, so the comparison takes constant time.
  if (CRYPTO_memcmp(known->authorization.data(), asked.authorization.data(), asked.authorization.size()) != 0)
    return false;
  const auto catalog = known->catalog.lock();
  return catalog && catalog == m.node.administration.access() && !m.node.broker.unhealthy_reason() &&
         !m.is_refused(asked);
}

// Like `authenticate`, and lets the connection of a call remember a local user's login.
void authenticate_connection(const node_parts& node, const claim& who, const request& asked,
                             login_answer answer) {
  if (!asked.login) return authenticate(node.broker, who, asked, std::move(answer));
  asked.login->is_pending = true;
  asked.login->is_from_this_machine = is_from_this_machine(asked);
  const bool is_local = who.password && !node.broker.has_external_logins();
  authenticate(node.broker, who, asked,
               [kept = asked.login, header = is_local ? asked.authorization : "",
                catalog = node.administration.access(),
                answer = std::move(answer)](const caller& known, std::optional<response> refused) {
                 kept->authorization = refused ? "" : header;
                 kept->user = known.name;
                 kept->catalog = catalog;
                 kept->is_pending = false;
                 answer(known, std::move(refused));
               });
}

// Returns true for the routes that pass a message of the caller's choice to a durable actor.
bool sends_to_actor(const route& line) {
  const auto last = line.pattern.substr(line.pattern.rfind('/') + 1);
  return line.method == "POST" &&
         (line.pattern.starts_with("/actors/") || last == "send" || last == "ask" || last == "signal" ||
          (line.where == answered::actor_leader && (last == "start" || last == "update")));
}

// Also those without a login hear whether the path and the method are there.
bool tells_all(who_may who) noexcept {
  return who == who_may::operators || who == who_may::scrapers || who == who_may::any_tag_openly;
}

// The labels of metrics name virtual hosts, kinds and services.
bool needs_login(who_may who, const request& asked) {
  if (who == who_may::scrapers) return !asked.is_at_metrics_listener && !is_from_this_machine(asked);
  return who != who_may::anybody;
}

// Why nobody gets an answer to this request, if that is so: the path or the method is not there, or a body that no one reads is.
std::optional<response> refusal_of(const route_match& found, const request& asked) {
  if (found.line == nullptr) {
    if (found.allowed.empty()) return error_response(404, "nothing is here");
    const bool is_for_all = found.who == who_may::anybody || tells_all(found.who);
    const bool is_only_read = is_for_all && found.allowed == "GET, HEAD";
    return wrong_method(found.allowed, is_only_read ? "GET and HEAD" : found.allowed);
  }
  if (found.line->body == body_rule::none && !asked.body.empty()) {
    return error_response(400, "this request takes no body: put the path in the query");
  }
  return std::nullopt;
}

response refusal_without_login(const management& m, const route_match& found, const request& asked) {
  // A 401 would make the client send its password unencrypted.
  if (auto refused = refusal_without_tls(asked)) return std::move(*refused);
  constexpr std::string_view needed = "a user name and a password are required";
  if (!tells_all(found.who)) return unauthorized(needed);
  if (found.line != nullptr && m.is_refused(asked)) return refusal_from_elsewhere(asked);
  if (auto refused = refusal_of(found, asked)) return std::move(*refused);
  if (found.who == who_may::scrapers)
    return unauthorized(
        "on this port, metrics need a user with the tag monitoring (`posthorn users tags NAME monitoring`): "
        "log in, or scrape the port of http.metrics_listen, 15692 by default");
  if (asked.authorization.empty()) return unauthorized(needed);
  return unauthorized(m.node.broker.has_auth_backend("oauth2")
                          ? "the header Authorization must have valid Basic credentials or a Bearer token"
                          : "only Basic authentication is supported");
}

// Returns nullopt if the request has no credentials that this node can check.
std::optional<claim> claim_in(const broker_view& broker, const request& asked,
                              const std::optional<session_token>& session) {
  if (session) return claim_of_session(broker, *session);
  if (auto found = claim_of(asked)) return found;
  auto token = parse_bearer_authorization(asked.authorization);
  if (!token || !broker.has_auth_backend("oauth2")) return std::nullopt;
  return claim{.user = {}, .password = std::move(token), .is_bearer = true};
}

// Returns null if the node is starting, or the user was removed.
std::shared_ptr<const user> current_user(const access_registry* access, const caller& known) {
  if (access == nullptr) return nullptr;
  return uses_registry(known.external.get()) ? find_caller(access->users(), known.name)
                                             : known.external->as_user();
}

// Leaves nothing in the request but the file that a form brings, and does not copy it: it may be large.
result<void> take_file_of_form(request& asked) {
  const auto file = file_of_form(asked.content_type, asked.body);
  if (!file) return file.error();
  const auto begin = static_cast<std::size_t>(file->data() - asked.body.data());
  asked.body.resize(begin + file->size());
  asked.body.erase(0, begin);
  return {};
}

// An order with a broken body is not carried out, even if its handler needs nothing of the body.
std::optional<response> refusal_of_body(const route& line, const request& asked) {
  if (line.body != body_rule::any || (line.method != "PUT" && line.method != "POST")) return std::nullopt;
  // Building the value took 0.9 % of the CPU time of a call.
  constexpr std::size_t usual_depth_max = 16;
  if (asked.body.starts_with('{') && asked.body.size() <= json_values_max &&
      is_valid_json(asked.body, usual_depth_max))
    return std::nullopt;
  const auto fields = json_body(asked);
  return fields ? std::nullopt : std::optional{error_response(fields.error())};
}

// Plans change nothing, and the messages that programs send and fetch are traffic. Only the routes named here are believed
// to be plans, so that `?plan` hides no other order.
bool is_action(const route_match& found, const request& asked) {
  if (asked.is_read() || found.line == nullptr || is_for_applications(asked)) return false;
  const auto last = found.line->pattern.substr(found.line->pattern.rfind('/') + 1);
  const bool is_of_program = !asked.authorization.empty() || asked.origin.empty();
  if (is_of_program &&
      (last == "tokens" || last == "publish" || last == "get" || sends_to_actor(*found.line)))
    return false;
  const bool has_plan = last == "{policy}" || last == "publish" || last == "send-back" || last == "move" ||
                        last == "park" || last == "reset-offsets";
  return !(has_plan && parse_query(asked.query) && parameter_in(asked.query, "plan"));
}

// Each action is an event, with its user and address.
responder kept_as_event(const management& m, const std::string& name, const request& asked,
                        responder answer) {
  auto what = asked.method + ' ' + asked.path;
  if (const auto actor = parameter_in(asked.query, "path")) what += ' ' + *actor;
  return [&to = m.node.administration, answer = std::move(answer), what = std::move(what),
          source = asked.method + name,
          who = "user " + in_quotes(name) + " from " + asked.remote.to_string()](response told) {
    if (told.status < 400) {
      to.keep("action", what, who, source);
    } else {
      to.keep("action_refused", what, who + ": status " + std::to_string(told.status), source);
    }
    answer(std::move(told));
  };
}

// A fenced node still answers operators, but takes and hands out no messages.
std::optional<response> refusal_while_fenced(const management& m, const route& line) {
  const auto last = line.pattern.substr(line.pattern.rfind('/') + 1);
  const bool is_traffic =
      last == "publish" || last == "get" || sends_to_actor(line) || line.where == answered::actor_leader;
  if (!is_traffic || m.node.cluster == nullptr) return std::nullopt;
  const auto reason = m.node.cluster->fenced_because();
  return reason.empty() ? std::nullopt : std::optional{error_response(503, reason)};
}

enum class asked_at : std::uint8_t { this_node, another_node };

void check_and_run(const management& m, const route_match& found, const call& one, const responder& answer,
                   asked_at origin) {
  const auto& asked = one.request;
  if (auto refused = refusal_of(found.who, one)) return answer(std::move(*refused));
  if (auto refused = refusal_of(found, asked)) return answer(std::move(*refused));
  if (auto refused = is_actor_call(asked) ? std::nullopt : refusal_of_internal(one))
    return answer(std::move(*refused));
  if (auto refused = refusal_of_body(*found.line, asked)) return answer(std::move(*refused));
  if (auto refused = refusal_while_fenced(m, *found.line)) return answer(std::move(*refused));
  if (auto refused = sends_to_actor(*found.line) ? refusal_of_key(one) : std::nullopt)
    return answer(std::move(*refused));
  if (origin == asked_at::another_node) return found.line->run(one, answer);
  run_in_its_place(*found.line, one, answer);
}

// The node that was asked keeps the event, and chooses who answers.
void run(const management& m, const caller& known, route_match& found, request& asked, const responder& told,
         asked_at origin) {
  // `curl --data-binary @FILE` sends a body as an editor has saved it. Routes for files convert theirs later.
  if (found.line != nullptr && found.line->body != body_rule::file && needs_conversion(asked.body)) {
    if (auto text = saved_text(asked.body)) asked.body = std::move(*text);
  }
  const auto answer = origin == asked_at::this_node && is_action(found, asked)
                          ? kept_as_event(m, known.label(), asked, told)
                          : told;
  auto access = m.node.administration.access();
  auto who = current_user(access.get(), known);
  if (!who) return answer(unauthorized("wrong user or password"));
  const bool takes_file = found.line != nullptr && found.line->body == body_rule::file;
  if (takes_file && is_form(asked.content_type)) {
    if (const auto taken = take_file_of_form(asked); !taken) return answer(error_response(taken.error()));
  }
  const call one{m.node,     asked,      std::move(found.values), std::move(who), std::move(access), &m.later,
                 &m.samples, &m.imports, known.external,          known.holder};
  check_and_run(m, found, one, answer, origin);
}

// Runs a call for which `is_logged_in` holds.
void run_logged_in(const management& m, route_match& found, const request& asked, const responder& answer) {
  auto access = m.node.administration.access();
  auto who = current_user(access.get(), {asked.login->user});
  if (!who) return answer(unauthorized("wrong user or password"));
  const call one{m.node, asked, std::move(found.values), std::move(who), std::move(access), &m.later};
  check_and_run(m, found, one, answer, asked_at::this_node);
}

void run_passed(const management& m, passed_call& passed, const responder& answer) {
  const auto path = path_segments(passed.asked.path).value_or(std::vector<std::string>{});
  auto found = find_route(routes_for(is_actor_call(passed.asked)), passed.asked.method, path);
  if (found.line == nullptr || (found.line->where == answered::here && !is_for_one_part(passed.asked)))
    return answer(error_response(501, "the node that must handle this request runs a different version"));
  caller known{passed.user};
  if (is_call_token(passed.encoded_identity)) {
    // The node that was asked has checked the holder's address and limits.
    auto* const gate =
        m.node.durable != nullptr && is_actor_call(passed.asked) ? m.node.durable->tokens() : nullptr;
    known.holder =
        gate != nullptr ? gate->check(passed.encoded_identity, /*is_from_loopback=*/true) : nullptr;
    if (!known.holder) return answer(error_response(401, live::bad_token_reason, "not_authorized"));
    known.name = known.holder->token.issuer;
  } else if (!passed.encoded_identity.empty()) {
    const auto external = decode_identity(passed.encoded_identity);
    if (!external) return answer(error_response(external.error()));
    known = {(*external)->name(), *external};
  }
  run(m, known, found, passed.asked, answer, asked_at::another_node);
}

bool is_for_holder(const request& asked) { return asked.needs_call_token || !call_token_in(asked).empty(); }

// A token is no cookie, so a page of any site may use it.
void serve_holder(const std::shared_ptr<const management>& m, const request& asked, const responder& answer) {
  auto checked = holder_of(m->node, asked);
  if (auto* const refused = std::get_if<response>(&checked)) return answer(std::move(*refused));
  const auto& holder = std::get<live::holder_ptr>(checked);
  auto slot = m->node.durable->tokens()->admit(*holder, live::token_holder::use::call);
  if (!slot) return answer(holder_over_limit());
  const auto path = path_segments(asked.path);
  if (!path) return answer(error_response(400, "the path is not percent-encoded correctly"));
  auto found = find_route(routes_for(/*is_call=*/true), asked.method, *path);
  auto own = asked;
  run(
      *m, {holder->token.issuer, nullptr, holder}, found, own,
      [answer, open = std::make_shared<live::token_holder::slot>(std::move(slot))](response told) {
        open->reset();
        answer(response_for_holder(std::move(told)));
      },
      asked_at::this_node);
}

void serve(const std::shared_ptr<const management>& m, const request& asked, responder answer) {
  if (is_for_holder(asked)) [[unlikely]]
    return serve_holder(m, asked, answer);
  if (!is_for_applications(asked) && m->node.pages != nullptr && dashboard_pages::is_page(asked.path)) {
    return answer(m->node.pages->show(asked));
  }
  if (asked.is_from_page) answer = without_question(asked, std::move(answer));
  const auto path = path_segments(asked.path);
  if (!path) return answer(error_response(400, "the path is not percent-encoded correctly"));
  const bool is_call = is_actor_call(asked);
  auto found = find_route(routes_for(is_call), asked.method, *path);
  if (is_logged_in(*m, asked) && !needs_conversion(asked.body))
    return run_logged_in(*m, found, asked, answer);
  // A node that reads its store can check no cookie or token yet, and a 401 would sign the browser out.
  const bool is_open = !needs_login(found.who, asked);
  const bool needs_user = !is_open || asked.path == "/api/session";
  const bool has_token = !asked.cookie.empty() || parse_bearer_authorization(asked.authorization);
  if (needs_user && has_token && !m->node.administration.access())
    return answer(error_response(503, "the node is starting"));
  if (is_open) {
    if (auto refused = refusal_of(found, asked)) return answer(std::move(*refused));
    return found.line->run(call{m->node, asked, std::move(found.values), nullptr, nullptr, &m->later},
                           answer);
  }
  const auto access = m->node.administration.access();
  const auto pass =
      asked.authorization.empty() ? pass_of(access.get(), asked, &m->node.administration) : std::nullopt;
  const auto who = claim_in(m->node.broker, asked, pass);
  if (!who) return answer(refusal_without_login(*m, found, asked));
  auto cross_site = pass ? refusal_of_page(asked) : std::nullopt;
  if (!pass && m->is_refused(asked)) cross_site = refusal_from_elsewhere(asked);
  if (pass && !cross_site)
    answer = renewing(access.get(), *pass, asked, std::move(answer), &m->node.administration);
  auto on_login = [m, is_call, found = std::move(found), asked = asked, answer = std::move(answer)](
                      const caller& known, std::optional<response> refused) mutable {
    if (found.who != who_may::applications || asked.path.starts_with("/api/"))
      answer = audited(m->node.administration, known.label(), asked, std::move(answer));
    if (refused) return answer(std::move(*refused));
    m->schedule(is_call, [m, known, found = std::move(found), asked = std::move(asked),
                          answer = std::move(answer)]() mutable {
      run(*m, known, found, asked, answer, asked_at::this_node);
    });
  };
  if (cross_site) return on_login({who->user, who->external}, std::move(cross_site));
  authenticate_connection(m->node, *who, asked, std::move(on_login));
}

// A response still depends on these parts of a request when the handler is done with it.
struct asked_head {
  std::string method, path, query, origin, accept_encoding;
  bool is_of_application, is_call, is_of_holder;

  explicit asked_head(const request& asked)
      : method{asked.method},
        path{asked.path},
        query{asked.query},
        origin{asked.origin},
        accept_encoding{asked.accept_encoding},
        is_of_application{is_for_applications(asked) && asked.method != "OPTIONS"},
        is_call{is_actor_call(asked)},
        is_of_holder{!asked.origin.empty() && is_for_holder(asked)} {}

  [[nodiscard]] bool is_read() const { return method == "GET" || method == "HEAD"; }
};

// Adds the samples that the query asks for. What is no JSON stays as it is.
void add_samples(const management& m, const asked_head& asked, response& told) {
  if (!asked.is_read() || told.status != 200 || told.content_type != "application/json") return;
  const auto wanted = ranges_of(asked.query);
  if (!wanted) {
    told = error_response(wanted.error());
    return;
  }
  if (!*wanted) return;
  auto [shown, failed, end] = parse_json(told.body);
  if (failed) return;
  const auto segments = path_segments(asked.path);  // "api", "queues", …
  const auto now = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  m.samples.add_samples(shown, segments->size() > 1 ? (*segments)[1] : "", **wanted, now.count());
  told.body = json_text(shown);
}

// Programs in Go compare the whole reason of a 404 to tell a missing object from an error. So on RabbitMQ's paths
// the reason is "Not Found", and the field `detail` says what is missing.
void shorten_not_found(const asked_head& asked, response& told) {
  constexpr auto resources = std::to_array<std::string_view>(
      {"users", "vhosts", "queues", "exchanges", "bindings", "policies", "operator-policies", "permissions",
       "topic-permissions", "parameters", "global-parameters", "vhost-limits", "user-limits", "connections",
       "channels", "consumers", "nodes", "shovels", "federation-links"});
  if (told.status != 404 || (!asked.is_read() && asked.method != "DELETE")) return;
  const auto path = path_segments(asked.path).value_or(std::vector<std::string>{});
  if (path.size() < 2 || std::find(resources.begin(), resources.end(), path[1]) == resources.end()) return;
  if (path[1] == "queues" && path.size() == 5 && (path[4] == "messages" || path[4] == "reasons")) return;
  auto body = parse_json(told.body).value;
  auto* const fields = body.if_object();
  if (fields == nullptr || !fields->contains("reason")) return;
  auto detail = std::exchange(fields->at("reason"), "Not Found");
  (*fields)["detail"] = std::move(detail);
  told.body = json_text(body);
}

// RabbitMQ tells a thing that is not there from one that something new would need; and OPTIONS is answered everywhere.
void say_as_rabbitmq(const asked_head& asked, response& told) {
  constexpr std::string_view not_there = R"({"error":"Object Not Found")", needed = R"({"error":"not_found")";
  if (told.status == 404 && (asked.method == "PUT" || asked.method == "POST") &&
      told.body.starts_with(not_there))
    told.body.replace(0, not_there.size(), needed);
  if (told.status != 405 || !asked.path.starts_with("/api/")) return;
  for (auto& [name, value] : told.headers) {
    if (name == "Allow") value += ", OPTIONS";
  }
}

// The last steps of every answer.
void finish(const management& m, const asked_head& asked, response told, const responder& answer) {
  told.headers.reserve(told.headers.size() + 3);
  say_as_rabbitmq(asked, told);
  if (asked.is_of_application) {
    if (m.node.durable != nullptr) m.node.durable->count_response(told.status);
    if (told.status == 429 || told.status == 503) told.headers.emplace_back("Retry-After", "1");
  } else {
    shorten_not_found(asked, told);
    add_samples(m, asked, told);
  }
  if (!asked.origin.empty())
    add_cors_headers(told, {.method = asked.method, .origin = asked.origin},
                     asked.is_of_holder ? allowed_origins{{"*"}} : m.origins);
  told.headers.emplace_back("Vary", "accept, accept-encoding, origin");
  told.headers.emplace_back("Cache-Control", "no-cache");
  told.headers.emplace_back("X-Content-Type-Options", "nosniff");
  compress(told, asked.accept_encoding);
  answer(std::move(told));
}

// Much may have to be done for a long answer, and whoever gives it has other work.
responder finished(const std::shared_ptr<const management>& m, const request& asked, responder answer) {
  if (!asked.path.starts_with("/api/") && !asked.path.starts_with("/metrics") && !is_for_applications(asked))
    return answer;
  // Handlers copy their responder, and the copies share this.
  struct pending {
    std::shared_ptr<const management> m;
    asked_head head;
    responder answer;
  };
  return [own = std::make_shared<const pending>(pending{m, asked_head{asked}, std::move(answer)})](
             response told) {
    // The reply to a call may arrive on the committer, which must not compress it.
    const std::size_t little = own->head.is_call && !own->head.accept_encoding.empty() ? 1023 : 4096;
    if (told.body.size() <= little) return finish(*own->m, own->head, std::move(told), own->answer);
    own->m->schedule(own->head.is_call, [own, told = std::move(told)]() mutable {
      finish(*own->m, own->head, std::move(told), own->answer);
    });
  };
}

// A browser asks before it lets a page of another site ask, and has no user to show: it hears which methods the path has.
response methods_of(const request& asked) {
  const auto path = path_segments(asked.path);
  if (!path) return error_response(400, "the path is not percent-encoded correctly");
  std::string allowed;
  for (const std::string_view method : {"GET", "PUT", "POST", "DELETE"}) {
    const auto found = find_route(all_routes(), method, *path);
    if (found.line == nullptr || found.line->method != method) continue;
    allowed += method == "GET" ? "GET, HEAD, " : std::string{method} + ", ";
  }
  if (allowed.empty()) return error_response(404, "nothing is here");
  return {204, {}, {}, {{"Allow", allowed + "OPTIONS"}}};
}

// Checks the permissions that the path alone asks for, so that only a permitted user makes the node read a large body.
admission admission_of(const node_parts& node, const caller& known, const route_match& found,
                       const request& head) {
  auto access = node.administration.access();
  auto who = current_user(access.get(), known);
  if (!who) return {.refusal = unauthorized("wrong user or password")};
  if (found.line->body == body_rule::file) {
    if (who->may_administer()) return {.may_be_large = true};
    return {.refusal = error_response(401, "not allowed: the user has not been given the tag administrator")};
  }
  call one{node, head, found.values, std::move(who), std::move(access)};
  one.external = known.external;
  if (is_actor_call(head)) {
    if (auto no = refusal_to_call(one)) return {.refusal = std::move(no)};
    return {.may_be_large = true};
  }
  auto refused = refusal_of(found.who, one);
  if (const auto* const queue = one.find("queue"); !refused && queue != nullptr)
    refused = refusal_to_see(one, one["vhost"], *queue);
  if (const auto* const exchange = one.find("exchange"); !refused && exchange != nullptr) {
    const vhost_access may{one.permissions(one["vhost"])};
    if (const auto no = may.publish(exchange_in_path(*exchange))) {
      if (parameter_in(head.query, "plan")) return {};  // A plan needs no permission to write.
      refused = refusal_response(*no);
    }
  }
  return {.may_be_large = !refused, .refusal = std::move(refused)};
}

// The gate of calls. It responds as `serve` would after the body.
void admit_call(const std::shared_ptr<const management>& m, const request& head,
                const std::function<void(admission)>& answer) {
  const auto refuse = without_question(
      head, finished(m, head, [answer](response why) { answer({.refusal = std::move(why)}); }));
  const auto path = path_segments(head.path);
  if (!path) return refuse(error_response(400, "the path is not percent-encoded correctly"));
  const auto found = find_route(routes_for(true), head.method, *path);
  if (auto refused = refusal_of(found, head)) return refuse(std::move(*refused));
  const auto on_login = [m, found, head, answer, refuse](const caller& known,
                                                         std::optional<response> refused) {
    if (refused) return refuse(std::move(*refused));
    m->schedule(true, [m, known, found, head, answer, refuse] {
      auto given = admission_of(m->node, known, found, head);
      if (given.refusal) return refuse(std::move(*given.refusal));
      answer(std::move(given));
    });
  };
  if (is_logged_in(*m, head)) return on_login({head.login->user}, std::nullopt);
  const auto access = m->node.administration.access();
  if (!access) return refuse(error_response(503, "the node is starting"));
  const auto pass =
      head.authorization.empty() ? pass_of(access.get(), head, &m->node.administration) : std::nullopt;
  const auto who = claim_in(m->node.broker, head, pass);
  if (!who) return refuse(refusal_without_login(*m, found, head));
  if (auto refused = pass ? refusal_of_page(head) : std::nullopt) return refuse(std::move(*refused));
  if (!pass && m->is_refused(head)) return refuse(refusal_from_elsewhere(head));
  authenticate_connection(m->node, *who, head, on_login);
}

}  // namespace

bool is_actor_call(const request& asked) {
  return is_for_applications(asked) && asked.path != "/actors/openapi.json";
}

deferring_handler make_management(const node_parts& node, run_later later, allowed_origins origins,
                                  passed_handler* for_other_nodes) {
  const auto m = std::make_shared<const management>(node, std::move(later), std::move(origins));
  if (for_other_nodes != nullptr) {
    *for_other_nodes = [m](passed_call passed, const responder& answer) {
      const bool is_call = is_actor_call(passed.asked);
      m->schedule(is_call,
                  [m, passed = std::move(passed), answer]() mutable { run_passed(*m, passed, answer); });
    };
  }
  return [m](const request& asked, responder answer) {
    auto told = finished(m, asked, std::move(answer));
    if (asked.method == "OPTIONS" &&
        ((asked.path.starts_with("/api/") && !asked.needs_call_token) || is_for_applications(asked)))
      return told(methods_of(asked));
    serve(m, asked, std::move(told));
  };
}

deferring_handler metrics_of(deferring_handler management) {
  return [management = std::move(management)](const request& asked, const responder& answer) {
    if (asked.path != "/metrics" && !asked.path.starts_with("/metrics/"))
      return answer(
          error_response(404, "this port serves only /metrics: everything else is on the http.listen port"));
    auto marked = asked;
    marked.is_at_metrics_listener = true;
    management(marked, answer);
  };
}

body_gate make_body_gate(const node_parts& node, run_later later, allowed_origins origins) {
  const auto m = std::make_shared<const management>(node, later, origins);
  return [m, node, later = std::move(later), origins = std::move(origins)](
             const request& head, const std::function<void(admission)>& answer) {
    if (is_for_holder(head)) {
      auto checked = holder_of(node, head);
      auto* const refused = std::get_if<response>(&checked);
      if (refused == nullptr)
        return answer({.may_be_large = true, .size_max = live::holder_limits::message_size_max});
      return finished(m, head,
                      [answer](response why) { answer({.refusal = std::move(why)}); })(std::move(*refused));
    }
    if (is_actor_call(head)) return admit_call(m, head, answer);
    const auto path = path_segments(head.path);
    if (!path || path->empty() || path->front() != "api") return answer({});
    const auto found = find_route(all_routes(), head.method, *path);
    if (found.who == who_may::anybody) return answer({});
    const auto rule = found.line == nullptr ? body_rule::any : found.line->body;
    const bool takes_file = rule == body_rule::file;
    const auto by_post = find_route(all_routes(), "POST", *path);
    if (!takes_file && by_post.line != nullptr && by_post.line->body == body_rule::file) {
      auto refused = error_response(405, "definitions must be sent with POST: curl -X POST -T FILE");
      refused.headers.emplace_back("Allow", "GET, HEAD, POST");
      return answer({.refusal = std::move(refused)});
    }
    const auto access = node.administration.access();
    const auto pass =
        head.authorization.empty() ? pass_of(access.get(), head, &node.administration) : std::nullopt;
    const auto who = claim_in(node.broker, head, pass);
    if (!who)
      return answer({.refusal = refusal_without_tls(head).value_or(
                         unauthorized("a user name and a password are required"))});
    const login_answer on_login = [node, later, rule, found, head, answer](const caller& known,
                                                                           std::optional<response> refused) {
      const auto refuse = audited(node.administration, known.label(), head,
                                  [answer](response why) { answer({.refusal = std::move(why)}); });
      if (refused) return refuse(std::move(*refused));
      if (rule != body_rule::file && rule != body_rule::large) return answer({});
      later([node, known, found, head, answer, refuse] {
        auto given = admission_of(node, known, found, head);
        if (given.refusal) return refuse(std::move(*given.refusal));
        answer(std::move(given));
      });
    };
    if (is_from_elsewhere(head, origins))
      return on_login({who->user, who->external}, refusal_from_elsewhere(head));
    authenticate(node.broker, *who, head, on_login);
  };
}

}  // namespace posthorn::http
