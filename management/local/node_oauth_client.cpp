#include "management/local/node_oauth_client.hpp"

#include "base/url.hpp"
#include "broker/auth/oauth_provider.hpp"
#include "management/api/access/oauth_sign_in.hpp"
#include "net/http/authorization.hpp"
#include "net/http/query.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <utility>

namespace posthorn {
namespace {

class node_oauth_client final : public http::oauth_client {
public:
  node_oauth_client(http::oauth_client_settings chosen, oauth_provider provider,
                    std::shared_ptr<std::atomic<bool>> is_stopped)
      : settings_{std::move(chosen)}, provider_{std::move(provider)}, is_stopped_{std::move(is_stopped)} {}

  [[nodiscard]] const http::oauth_client_settings& settings() const override { return settings_; }

  void find_authorization_endpoint(text_answer answer) override {
    run([this] { return find_endpoint(&provider_endpoints::authorization_endpoint); }, std::move(answer));
  }

  void request_token(std::string form, text_answer answer) override {
    run([this, form = std::move(form)] { return post_for_token(form); }, std::move(answer));
  }

  void stop() override {
    *is_stopped_ = true;
    threads_.stop();
    threads_.join();
  }

private:
  static constexpr std::size_t thread_count = 4, pending_max = 32;

  void run(std::function<result<std::string>()> work, text_answer answer) {
    if (pending_.fetch_add(1) >= pending_max) {
      --pending_;
      return answer(overloaded("too many sign-ins are waiting for the identity provider: try again"));
    }
    boost::asio::post(threads_, [this, work = std::move(work), answer = std::move(answer)] {
      auto outcome = work();
      --pending_;
      answer(std::move(outcome));
    });
  }

  static error unavailable(const error& why) {
    return {errc::unreachable, "the identity provider is not available: " + why.text};
  }

  [[nodiscard]] result<std::string> find_endpoint(std::string provider_endpoints::*which) const {
    const auto all = provider_.discover(settings_.provider_url);
    if (!all) return unavailable(all.error());
    const auto& url = (*all).*which;
    if (url.empty()) return refused("the identity provider does not offer the authorization code flow");
    return url;
  }

  [[nodiscard]] result<std::string> post_for_token(const std::string& form) const {
    const auto url = find_endpoint(&provider_endpoints::token_endpoint);
    if (!url) return url.error();
    net::http_request post{.method = "POST", .target = {}, .body = form};
    post.headers.emplace_back("Content-Type", "application/x-www-form-urlencoded");
    const auto id = percent_encode(settings_.client_id);
    if (settings_.client_secret.empty()) {
      post.body += "&client_id=" + id;
    } else {
      post.headers.emplace_back(
          "Authorization", http::basic_authorization({id, percent_encode(settings_.client_secret.reveal())}));
    }
    const auto response = provider_.send(*url, std::move(post));
    if (!response) return unavailable(response.error());
    return http::access_token_in(response->status, response->body);
  }

  const http::oauth_client_settings settings_;
  const oauth_provider provider_;
  const std::shared_ptr<std::atomic<bool>> is_stopped_;  // `provider_` polls it.
  std::atomic<std::size_t> pending_ = 0;
  boost::asio::thread_pool threads_{thread_count};  // Its destructor joins them, so it is the last member.
};

}  // namespace

result<std::unique_ptr<http::oauth_client>> make_oauth_client(http::oauth_client_settings settings) {
  if (const auto valid = check_provider_url(settings.provider_url); !valid)
    return refused("http.oauth_provider_url, or else auth.oauth2.issuer, " + valid.error().text);
  if (!http::parse_query(settings.authorization_params))
    return refused(
        "http.oauth_authorization_params must be a percent-encoded query, such as audience=posthorn");
  const auto& redirect = settings.redirect_url;
  const bool is_http = redirect.starts_with("https://") || redirect.starts_with("http://");
  if (!redirect.empty() && (!is_http || !redirect.ends_with(http::oauth_callback_path)))
    return refused("http.oauth_redirect_url must look like https://HOST" +
                   std::string{http::oauth_callback_path});
  const auto is_stopped = std::make_shared<std::atomic<bool>>(false);
  auto provider =
      oauth_provider::make(settings.ca_file, settings.timeout, [is_stopped] { return is_stopped->load(); });
  if (!provider) return provider.error();
  return std::unique_ptr<http::oauth_client>{
      std::make_unique<node_oauth_client>(std::move(settings), std::move(*provider), is_stopped)};
}

}  // namespace posthorn
