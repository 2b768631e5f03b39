#include "broker/auth/oauth_backend.hpp"

#include "broker/auth/access_token.hpp"
#include "broker/auth/jose_json.hpp"
#include "broker/auth/jwks_cache.hpp"
#include "broker/auth/oauth_provider.hpp"
#include "broker/auth/token_scopes.hpp"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <fstream>
#include <mutex>
#include <set>
#include <thread>

namespace posthorn {

namespace {

bool fetches_jwks(const oauth_settings& settings) {
  return !settings.jwks_uri.empty() || settings.signing_keys.empty();
}

result<void> check_key_source(const oauth_settings& settings) {
  if (!fetches_jwks(settings)) {
    if (settings.default_key.empty() || settings.signing_keys.contains(settings.default_key)) return {};
    return refused("auth.oauth2.default_key " + in_quotes(settings.default_key) +
                   " is not one of auth.oauth2.signing_keys");
  }
  const bool discovers = settings.jwks_uri.empty();
  if (const auto checked = check_provider_url(discovers ? settings.issuer : settings.jwks_uri); !checked)
    return refused((discovers ? "auth.oauth2.issuer " : "auth.oauth2.jwks_uri ") + checked.error().text);
  return {};
}

result<void> check_oauth_values(const oauth_settings& settings) {
  if (settings.resource_server_id.empty())
    return refused("OAuth 2 needs auth.oauth2.resource_server_id: set it to the audience of the tokens");
  if (settings.issuer.empty())
    return refused("OAuth 2 needs auth.oauth2.issuer: set it to the claim `iss` of the tokens");
  for (const auto& name : settings.algorithms) {
    if (std::count(signature_algorithms.begin(), signature_algorithms.end(), name) != 0) continue;
    return refused("auth.oauth2.algorithms: " + in_quotes(name) +
                   " is not supported: use RS256, PS256 or ES256, or the same with 384 or 512");
  }
  if (settings.timeout.count() <= 0 || settings.timeout > std::chrono::hours{1})
    return refused("auth.oauth2.timeout must be between 1ms and 1h");
  if (settings.jwks_refresh_interval < jwks_cache::fetch_gap_min ||
      settings.jwks_refresh_interval > jwks_cache::key_age_max)
    return refused("auth.oauth2.jwks_refresh_interval must be between 1s and 24h");
  if (const auto checked = check_key_source(settings); !checked) return checked.error();
  return check_scope_aliases(settings);
}

result<jwks_cache::key_set> read_signing_keys(const oauth_settings& settings) {
  constexpr std::size_t file_size_max = std::size_t{64} << 10U;
  jwks_cache::key_set keys;
  for (const auto& [id, path] : settings.signing_keys) {
    const auto subject = "auth.oauth2.signing_keys: " + path + ": ";
    std::string content(file_size_max, '\0');
    std::ifstream file{path, std::ios::binary};
    if (file.read(content.data(), static_cast<std::streamsize>(content.size())))
      return refused(subject + "the file is too large for a key");
    if (!file.eof()) return refused(subject + "cannot read the file: check its path and permissions");
    content.resize(static_cast<std::size_t>(file.gcount()));
    auto key = signing_key::from_file(id, content);
    if (!key) return refused(subject + key.error().text);
    keys.push_back(std::move(*key));
  }
  return keys;
}

class oauth_backend final : public auth_backend {
public:
  oauth_backend(oauth_settings settings, jwks_cache::key_set configured, auth_log log)
      : settings_(std::move(settings)),
        log_(std::move(log)),
        cache_(std::move(configured), settings_.jwks_refresh_interval) {}
  ~oauth_backend() override { stop(); }

  result<void> start() {
    if (fetches_jwks(settings_)) {
      auto provider =
          oauth_provider::make(settings_.ca_file, settings_.timeout, [this] { return is_stopping_.load(); });
      if (!provider) return provider.error();
      fetcher_ = std::thread{[this, source = std::move(*provider)] { run_fetcher(source); }};
    }
    checker_ = std::thread{[this] { run_checker(); }};
    return {};
  }

  void authenticate(std::string /*user*/, secret password, login_origin from, auth_reply reply) override {
    std::unique_lock lock{mutex_};
    if (is_stopping_ || unchecked_.size() >= tokens_unchecked_max) {
      lock.unlock();
      return reply(unavailable(is_stopping_ ? "the node is stopping" : "too many tokens wait to be checked"));
    }
    unchecked_.push_back({std::move(password), std::move(from), std::move(reply), fetches_begun_ + 1,
                          clock::now() + jwks_cache::fetch_gap_min + settings_.timeout});
    wake_checker_.notify_one();
  }

  void authorize(std::string /*user*/, login_origin /*from*/, auth_reply reply) override {
    reply({.reason = "OAuth 2 has no permissions for a user without a token"});
  }

  std::optional<std::string> outage() const override {
    const std::lock_guard guard{mutex_};
    return cache_.outage();
  }

  void stop() override {
    {
      const std::lock_guard guard{mutex_};
      is_stopping_ = true;
    }
    wake_checker_.notify_one();
    wake_fetcher_.notify_one();
    if (checker_.joinable()) checker_.join();
    if (fetcher_.joinable()) fetcher_.join();
    unchecked_.clear();
    awaiting_key_.clear();
  }

private:
  using clock = std::chrono::steady_clock;

  struct token_login {
    secret token;
    login_origin from;
    auth_reply reply;
    // Only a fetch that began after the login can prove that the provider does not have the token's key.
    std::uint64_t deciding_fetch;
    clock::time_point deadline;
    std::uint64_t checked_after_fetch = 0;
  };

  static auth_result unavailable(std::string reason) {
    return {.verdict = auth_verdict::unavailable, .reason = std::move(reason)};
  }

  void run_checker() {
    ::pthread_setname_np(::pthread_self(), "tokens");
    while (auto next = next_login()) {
      if (auto outcome = decide(*next)) next->reply(std::move(*outcome));
    }
  }

  // Blocks until a login is new, has newer keys to try, or has waited too long. Returns nullopt at the stop.
  std::optional<token_login> next_login() {
    std::unique_lock lock{mutex_};
    while (!is_stopping_) {
      const bool is_due =
          !awaiting_key_.empty() && (awaiting_key_.front().checked_after_fetch < fetches_ended_ ||
                                     awaiting_key_.front().deadline <= clock::now());
      if (auto& source = is_due ? awaiting_key_ : unchecked_; !source.empty()) {
        std::optional<token_login> next{std::move(source.front())};
        source.pop_front();
        return next;
      }
      if (awaiting_key_.empty()) {
        wake_checker_.wait(lock);
      } else {
        wake_checker_.wait_until(lock, awaiting_key_.front().deadline);
      }
    }
    return std::nullopt;
  }

  // Returns nullopt if the login has moved to `awaiting_key_`.
  std::optional<auth_result> decide(token_login& attempt) {
    if (attempt.from.is_gone && attempt.from.is_gone()) return unavailable("the client has disconnected");
    std::unique_lock lock{mutex_};
    const auto keys = cache_.keys();
    const auto failure = cache_.outage();
    attempt.checked_after_fetch = fetches_ended_;
    lock.unlock();

    const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
    const auto checked = check_token(attempt.token.reveal(), *keys, settings_, now);
    for (const auto& warning : checked.warnings) warn_once(warning);
    if (checked.who) return auth_result{.verdict = auth_verdict::accepted, .who = *checked.who};
    const auto& reason = checked.who.error().text;
    if (!checked.is_key_unknown || !fetches_jwks(settings_)) return auth_result{.reason = reason};
    if (failure) return unavailable(reason + ", and " + *failure);
    if (attempt.checked_after_fetch >= attempt.deciding_fetch) return auth_result{.reason = reason};
    if (attempt.deadline <= clock::now())
      return unavailable(reason + ", and the provider does not respond in time");

    lock.lock();
    if (awaiting_key_.size() >= tokens_awaiting_key_max)
      return unavailable("too many logins wait for the provider's keys");
    fetch_wanted_ = std::max(fetch_wanted_, attempt.checked_after_fetch + 1);
    awaiting_key_.push_back(std::move(attempt));
    wake_fetcher_.notify_one();
    return std::nullopt;
  }

  // A client repeats its scopes with every login.
  void warn_once(const std::string& text) {
    constexpr std::size_t warnings_max = 100;
    if (warnings_.size() < warnings_max && warnings_.insert(text).second)
      log_(log_severity::warning, "OAuth 2: " + text);
  }

  void run_fetcher(const oauth_provider& provider) {
    ::pthread_setname_np(::pthread_self(), "jwks");
    std::string url = settings_.jwks_uri;
    while (await_next_fetch()) {
      auto fetched = fetch(provider, url);
      if (is_stopping_) return;
      if (!fetched) url = settings_.jwks_uri;  // The keys may have moved, so discovery runs again.
      report(fetched);
      const std::lock_guard guard{mutex_};
      cache_.on_fetched(std::move(fetched), clock::now());
      fetches_ended_ = fetches_begun_;
      wake_checker_.notify_one();
    }
  }

  // Returns false at the stop.
  bool await_next_fetch() {
    std::unique_lock lock{mutex_};
    while (!is_stopping_) {
      const auto due = cache_.next_fetch(fetch_wanted_ > fetches_begun_);
      if (due <= clock::now()) {
        ++fetches_begun_;
        return true;
      }
      wake_fetcher_.wait_until(lock, due);
    }
    return false;
  }

  // Discovers `url` if it is empty.
  result<jwks_cache::key_set> fetch(const oauth_provider& provider, std::string& url) const {
    if (url.empty()) {
      const auto endpoints = provider.discover(settings_.issuer);
      if (!endpoints) return endpoints.error();
      url = endpoints->jwks_uri;
      if (url.empty()) return refused("the discovery document has no jwks_uri: set auth.oauth2.jwks_uri");
    }
    const auto document = provider.get(url);
    if (!document) return document.error();
    return parse_jwks(*document);
  }

  // Logs the outcome of a fetch if it differs from the previous one.
  void report(const result<jwks_cache::key_set>& fetched) {
    std::string text = "OAuth 2: ";
    if (fetched) {
      text += fetched->empty() ? "the provider has no signing keys" : "the provider's signing keys are";
      for (const auto& key : *fetched) text += ' ' + jose::for_log(key.id());
    } else {
      text += "cannot fetch the signing keys: " + fetched.error().text;
    }
    if (std::exchange(reported_, text) != text)
      log_(fetched ? log_severity::info : log_severity::warning, text);
  }

  const oauth_settings settings_;
  const auth_log log_;
  std::set<std::string> warnings_;  // the checker's own, once it runs
  std::string reported_;            // the fetcher's own

  mutable std::mutex mutex_;  // guards this group
  jwks_cache cache_;
  std::deque<token_login> unchecked_, awaiting_key_;
  std::uint64_t fetches_begun_ = 0, fetches_ended_ = 0, fetch_wanted_ = 0;
  std::atomic<bool> is_stopping_ = false;

  std::condition_variable wake_checker_, wake_fetcher_;
  std::thread checker_, fetcher_;
};

}  // namespace

result<void> check_oauth_settings(const oauth_settings& settings) {
  if (const auto checked = check_oauth_values(settings); !checked) return checked.error();
  if (const auto keys = read_signing_keys(settings); !keys) return keys.error();
  if (settings.ca_file.empty()) return {};
  if (const auto provider = oauth_provider::make(settings.ca_file, settings.timeout, {}); !provider)
    return provider.error();
  return {};
}

result<std::unique_ptr<auth_backend>> make_oauth_backend(const oauth_settings& settings, auth_log log) {
  if (const auto checked = check_oauth_values(settings); !checked) return checked.error();
  auto keys = read_signing_keys(settings);
  if (!keys) return keys.error();
  auto backend = std::make_unique<oauth_backend>(settings, std::move(*keys), std::move(log));
  if (const auto started = backend->start(); !started) return started.error();
  return std::unique_ptr<auth_backend>{std::move(backend)};
}

}  // namespace posthorn
