#include "broker/auth/auth_chain.hpp"

#include "access/token_shape.hpp"
#include "base/readable_text.hpp"
#include "broker/auth/ldap_backend.hpp"
#include "broker/auth/oauth_backend.hpp"

#include <utility>

namespace posthorn {

// Only one back end works on an attempt at a time, so it needs no lock.
struct auth_chain::attempt {
  auth_request request;
  std::function<void(auth_outcome)> reply;
  std::size_t next_step = 0;
  auth_outcome failure{};

  void note_failure(auth_source source, const auth_result& given) {
    const bool is_external = source != auth_source::internal;
    if (given.verdict == auth_verdict::unavailable) {
      failure.verdict = auth_verdict::unavailable;
      failure.is_provider_down = failure.is_provider_down || is_external;
    }
    if (given.reason.empty()) return;
    if (!failure.reason.empty()) failure.reason += "; ";
    if (is_external) failure.reason.append(to_string(source)).append(": ");
    failure.reason += one_line(given.reason);
  }
};

result<std::unique_ptr<auth_chain>> auth_chain::start(const auth_settings& settings,
                                                      std::unique_ptr<auth_backend> internal,
                                                      const auth_log& log) {
  if (settings.backends.empty()) return refused("auth.backends is empty: name internal, ldap or oauth2");
  backend_map backends;
  for (const auto& step : settings.backends) {
    if (step.authz == auth_source::oauth2 && step.authn != auth_source::oauth2)
      return refused(
          "auth.backends: oauth2 cannot authorize the users of another back end, who have no token");
    backends.try_emplace(step.authn);
    backends.try_emplace(step.authz.value_or(step.authn));
  }
  if (backends.contains(auth_source::internal)) backends[auth_source::internal] = std::move(internal);
  for (auto& [source, backend] : backends) {
    if (source == auth_source::internal) continue;
    auto made = source == auth_source::ldap ? make_ldap_backend(settings.ldap, log)
                                            : make_oauth_backend(settings.oauth, log);
    if (!made) return made.error();
    backend = std::move(*made);
  }
  return std::make_unique<auth_chain>(settings.backends, std::move(backends));
}

auth_chain::auth_chain(std::vector<auth_step> steps, backend_map backends)
    : steps_{std::move(steps)}, backends_{std::move(backends)} {}

void auth_chain::stop() {
  is_stopped_ = true;
  for (const auto& named : backends_) named.second->stop();
}

void auth_chain::log_in(auth_request request, std::function<void(auth_outcome)> reply) {
  if (const auto given = request.password.reveal(); accepts_tokens() && looks_like_token(given)) {
    // A token that was read from a file may end with a line break.
    const auto token = given.substr(0, given.find_last_not_of(" \t\r\n") + 1);
    if (token.size() > token_size_max)
      return reply({.reason = "the token is larger than " + std::to_string(token_size_max) + " bytes"});
    request.password = secret{std::string{token}};
  }
  try_next(std::make_shared<attempt>(attempt{std::move(request), std::move(reply)}));
}

bool auth_chain::can_check(auth_source source, const auth_request& request) const {
  if (request.proof == auth_proof::local) return source == auth_source::internal;
  if (!looks_like_token(request.password.reveal())) return source != auth_source::oauth2;
  return source == (accepts_tokens() ? auth_source::oauth2 : auth_source::internal);
}

void auth_chain::try_next(const attempt_ptr& login) {
  const auto& request = login->request;
  while (login->next_step < steps_.size()) {
    const auto step = steps_[login->next_step++];
    if (!can_check(step.authn, request)) continue;
    auto then = reply_of(step.authn, login,
                         [this, login, step](const identity_ptr& who) { authorize(login, step, who); });
    auto& backend = *backends_.at(step.authn);
    if (request.proof != auth_proof::password)
      return backend.authorize(request.user, request.from, std::move(then));
    return backend.authenticate(request.user, secret{std::string{request.password.reveal()}}, request.from,
                                std::move(then));
  }
  login->reply(std::move(login->failure));
}

void auth_chain::authorize(const attempt_ptr& login, auth_step step, const identity_ptr& authenticated) {
  const auto source = step.authz.value_or(step.authn);
  if (source == step.authn) return login->reply({auth_verdict::accepted, authenticated});
  const auto name = authenticated ? authenticated->name() : login->request.user;
  const auto combine = [login, step, name, authenticated](const identity_ptr& rights) {
    auto spec = rights ? rights->spec() : identity_spec{};
    spec.name = name;
    spec.backend = to_string(step.authn);
    spec.uses_registry = rights == nullptr;
    if (authenticated) spec.expires_at = authenticated->spec().expires_at;
    const auto made = identity::make(std::move(spec));
    if (!made) return login->reply({.reason = made.error().text});
    return login->reply({auth_verdict::accepted, *made});
  };
  backends_.at(source)->authorize(name, login->request.from, reply_of(source, login, combine));
}

auth_reply auth_chain::reply_of(auth_source source, const attempt_ptr& login,
                                std::function<void(const identity_ptr&)> on_accepted) {
  return [this, source, login, next = std::move(on_accepted)](const auth_result& given) {
    if (is_stopped_) return;
    ++counts_.at(static_cast<std::size_t>(source)).at(static_cast<std::size_t>(given.verdict));
    // Without an identity, an external user would have the rights of a local one.
    if (given.verdict == auth_verdict::accepted && (given.who || source == auth_source::internal))
      return next(given.who);
    login->note_failure(source, given);
    try_next(login);
  };
}

void auth_chain::find_problems(std::vector<problem>& out) const {
  for (const auto& [source, backend] : backends_) {
    if (const auto why = backend->outage())
      out.push_back({problem_kind::auth_backend, std::string{to_string(source)}, one_line(*why)});
  }
}

void auth_chain::add_metrics(metrics_text& out) const {
  constexpr std::array<std::string_view, 3> verdicts{"accepted", "refused", "unavailable"};
  out.begin("posthorn_auth_backend_requests_total", "counter", "Requests to a login back end, by result.");
  for (const auto& named : backends_) {
    const auto& counts = counts_.at(static_cast<std::size_t>(named.first));
    for (std::size_t i = 0; i < verdicts.size(); ++i)
      out.add(counts.at(i).load(), {{"backend", to_string(named.first)}, {"result", verdicts.at(i)}});
  }
  out.begin("posthorn_auth_backend_up", "gauge", "0 while the provider of a login back end cannot be used.");
  for (const auto& [source, backend] : backends_)
    out.add(backend->outage() ? 0 : 1, {{"backend", to_string(source)}});
}

}  // namespace posthorn
