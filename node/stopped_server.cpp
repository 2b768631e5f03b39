#include "node/stopped_server.hpp"

#include "access/directory_admin.hpp"
#include "management/api/access/login.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/json_body.hpp"
#include "net/http/authorization.hpp"
#include "net/http/cross_origin.hpp"
#include "net/http/query.hpp"
#include "node/config/login_setting.hpp"
#include "node/config/part_settings.hpp"

#include <algorithm>
#include <array>

namespace posthorn {
namespace {

bool is_for_stopped_node(const http::request& asked) {
  constexpr std::array<std::string_view, 4> orders = {"/api/app/stop", "/api/app/start", "/api/app/reset",
                                                      "/api/cluster/join"};
  if (asked.is_read()) return asked.path == "/api/app";
  return asked.method == "POST" && std::find(orders.begin(), orders.end(), asked.path) != orders.end();
}

// It has the fields of a failed health check, which load balancers and `posthorn health` read.
http::response node_is_stopped() {
  return http::json_response(
      boost::json::object{{"status", "failed"}, {"reason", "the node is stopped: start_app starts it"}}, 503);
}

bool accepts_local_users(const settings& chosen) {
  const auto steps = parse_auth_backends(chosen.auth_backends);
  return steps && std::find(steps->begin(), steps->end(), auth_step{}) != steps->end();
}

}  // namespace

stopped_server::stopped_server(const settings& chosen, node_log& log, access_registry_ptr access,
                               order_taker take)
    : settings_{chosen},
      log_{log},
      access_{std::move(access)},
      take_{std::move(take)},
      logins_{[this] { return access_; }, password_cost{}, password_hash::scheme::argon2id,
              /*with_thread=*/true} {}

result<void> stopped_server::listen(boost::asio::io_context& io) {
  std::shared_ptr<const net::tls_context> certificate;
  if (const auto wanted = tls_settings_of(settings_); wanted != net::tls_settings{}) {
    auto loaded = net::tls_context::load(wanted);
    if (!loaded) return loaded.error();
    certificate = std::move(*loaded);
  }
  const http::deferring_handler handle = [this](const http::request& asked, const http::responder& answer) {
    on_request(asked, answer);
  };
  auto listening = http::server::listen(io, settings_.http_listen.host, settings_.http_listen.port, handle,
                                        http_limits_of(settings_));
  if (!listening) return listening.error();
  server_ = std::move(*listening);
  server_->use_tls(std::move(certificate));
  if (const auto& at = settings_.http_tls_listen) {
    if (auto with_tls = server_->listen_for_tls(at->host, at->port); !with_tls) return with_tls;
  }
  admin_ =
      open_admin_socket(io, {settings_.node_data_dir, *server_, handle, http_limits_of(settings_)}, log_);
  return {};
}

void stopped_server::close() {
  logins_.stop();
  if (admin_ != nullptr) admin_->stop();
  if (server_ != nullptr) server_->stop();
}

void stopped_server::on_request(const http::request& asked, const http::responder& answer) {
  if (!is_for_stopped_node(asked)) return answer(node_is_stopped());
  if (auto refused = http::refusal_without_tls(asked)) return answer(std::move(*refused));
  const auto who = http::claim_of(asked);
  if (!who) return answer(http::unauthorized("a user and a password are needed"));
  auto told = answer;
  if (!asked.is_read()) {
    told = [this, answer, entry = http::audit_entry_of(who->user, asked)](http::response given) mutable {
      entry.status = given.status;
      write_audit(log_, entry);
      answer(std::move(given));
    };
    if (http::is_from_elsewhere(asked, {settings_.http_allow_origins.sites}))
      return told(http::refusal_from_elsewhere(asked));
  }
  // A certificate cannot name the data directory's administrator.
  if (!who->password)
    return on_login(who->user, asked.is_of_directory_admin || access_->users().find(who->user), asked, told);
  logins_.check(
      who->user, secret{*who->password},
      [this, name = who->user, asked, told](password_checker::verdict verdict) {
        if (verdict == password_checker::verdict::overloaded)
          return told(*http::refusal_of(http::login::overloaded, name));
        on_login(name, verdict == password_checker::verdict::accepted, asked, told);
      },
      http::login_origin_of(asked));
}

void stopped_server::on_login(const std::string& name, bool is_true, const http::request& asked,
                              const http::responder& answer) const {
  const bool is_accepted = is_true && (asked.is_of_directory_admin || accepts_local_users(settings_));
  const auto who = is_accepted ? find_caller(access_->users(), name) : nullptr;
  if (!who) return answer(*http::refusal_of(http::login::refused, name));
  if (name == "guest" && !http::is_from_this_machine(asked))
    return answer(*http::refusal_of(http::login::loopback_only, name, asked.foreign_page));
  if (asked.is_read() ? !who->may_monitor() : !who->may_administer()) {
    return answer(http::error_response(401, std::string{"not allowed: the user has not the tag "} +
                                                (asked.is_read() ? "monitoring" : "administrator")));
  }
  if (!asked.is_read()) return on_order(asked, answer);
  answer(http::json_response(
      boost::json::object{{"name", http::text_of(settings_.node_name)}, {"running", false}}));
}

void stopped_server::on_order(const http::request& asked, const http::responder& answer) const {
  using enum stopped_order::verb;
  if (asked.path == "/api/cluster/join") {
    const auto body = http::json_body(asked);
    if (!body) return answer(http::error_response(400, body.error().text));
    const auto address = http::text_in(*body, "node");
    if (!address)
      return answer(http::error_response(400, R"(name a node of the cluster: {"node": "mq1:25672"})"));
    return take_({join, *address}, answer);
  }
  if (!asked.body.empty()) return answer(http::error_response(400, "no body is expected here"));
  if (asked.path == "/api/app/stop") return answer(http::done());
  if (asked.path == "/api/app/start") return take_({start}, answer);
  take_({http::parameter_in(asked.query, "force") == "true" ? force_reset : reset}, answer);
}

}  // namespace posthorn
