// The nodes are the keys under a prefix in etcd, which is asked through its gateway for JSON. The node keeps a key of its own
// there, under a lease that each look renews.
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/secret_file.hpp"
#include "cluster/discovery/json_field.hpp"
#include "cluster/discovery/web_request.hpp"

#include <algorithm>

namespace posthorn::cluster::discovering {
namespace {

// The key of a node that has died goes after this time. It outlasts two looks that fail.
constexpr int lease_seconds = 10;
constexpr std::chrono::milliseconds sign_off_time{300};

// These are the two ways in which an etcd with authentication rejects a node that is set up without it.
error with_login_advice(const web_answer& answer) {
  auto why = answer.refusal();
  if (answer.body.find("CommonName of client") != std::string::npos)
    why.text += "; use a client certificate without a common name, and a user: etcd:https://USER@HOST/PREFIX";
  else if (answer.body.find("user name is empty") != std::string::npos)
    why.text +=
        "; name a user, as in etcd:https://USER@HOST/PREFIX, and set --cluster-discovery-password-file";
  return why;
}

class etcd_keys final : public source {
public:
  etcd_keys(etcd_prefix where, own_entry self, discovery_settings files)
      : where_{std::move(where)}, self_{std::move(self)}, files_{std::move(files)} {}

  result<listing> look(const stop_signal& stop) override {
    std::string reasons;
    for (std::size_t tried = 0; tried < where_.servers.size() && !stop.is_raised(); ++tried) {
      auto found = look_logged_in(stop);
      if (found) return found;
      reasons += (tried == 0 ? "" : "; ") + server().text() + ": " + found.error().text;
      token_.clear();
      server_index_ = (server_index_ + 1) % where_.servers.size();
    }
    return error{errc::unreachable, reasons};
  }

  // The watch begins behind the last look, so no change between the two is missed.
  void await_change(std::chrono::milliseconds wait_max, const stop_signal& stop) override {
    auto wanted = whole_prefix();
    wanted["start_revision"] = revision_ + 1;
    const auto has_events = [](std::string_view body) {
      return body.find("\"events\"") != std::string_view::npos;
    };
    const auto end = std::chrono::steady_clock::now() + std::min(wait_max, std::chrono::milliseconds{1000});
    const auto body = json_text(boost::json::object{{"create_request", std::move(wanted)}});
    const auto answer = ask_server(server(), {"/v3/watch", body, token_, wait_max, has_events, false}, files_,
                                   stop, address_index_);
    if (answer && has_events(answer->body)) return;
    // A watch that is refused must not make the looks follow each other without a pause.
    stop.wait_for(std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now()));
  }

  // If this fails, the lease ends by itself.
  void sign_off() override {
    if (lease_ == 0) return;
    (void)ask_server(server(), {"/v3/lease/revoke", json_text(own_lease()), token_, sign_off_time, {}, false},
                     files_, {}, address_index_);
  }

private:
  [[nodiscard]] const web_address& server() const { return where_.servers[server_index_]; }
  [[nodiscard]] boost::json::object own_lease() const { return {{"ID", std::to_string(lease_)}}; }
  [[nodiscard]] boost::json::object whole_prefix() const {
    auto end = where_.prefix;
    ++end.back();
    return {{"key", base64_of(where_.prefix)}, {"range_end", base64_of(end)}};
  }

  result<std::string> call(const char* path, const boost::json::object& with, const stop_signal& stop) {
    auto answer = ask_server(server(), {path, json_text(with), token_}, files_, stop, address_index_);
    if (!answer) return answer.error();
    if (answer->status == 200) return std::move(answer->body);
    auto failure = with_login_advice(*answer);
    // etcd has one status code for all failed preconditions.
    if (answer->body.find("authentication is not enabled") != std::string::npos)
      failure.detail = error_detail::login_disabled;
    return failure;
  }

  result<void> log_in(const stop_signal& stop) {
    // The file is read for each login, so that the password can be changed while the node runs.
    const auto password = read_secret_file(files_.password_file);
    if (!password) return password.error();
    token_.clear();
    const auto answer =
        call("/v3/auth/authenticate", {{"name", where_.user}, {"password", password->reveal()}}, stop);
    if (!answer) {
      // etcd lets everybody in until `etcdctl auth enable`, and refuses a login until then.
      if (answer.error().detail == error_detail::login_disabled) return {};
      return answer.error();
    }
    const auto whole = json_value(*answer);
    const auto token = whole ? json_field{*whole}["token"].text() : std::string_view{};
    // The token goes into a header.
    if (token.empty() ||
        !std::all_of(token.begin(), token.end(), [](char one) { return one > ' ' && one < 127; }))
      return corrupted("its login response has no valid token");
    token_ = token;
    return {};
  }

  // A token expires, and does not survive a restart of etcd or a change of the roles.
  result<listing> look_logged_in(const stop_signal& stop) {
    if (where_.user.empty() || !token_.empty()) {
      auto found = look_at_server(stop);
      if (found || where_.user.empty() || found.error().code != errc::refused) return found;
    }
    if (const auto logged_in = log_in(stop); !logged_in) return logged_in.error();
    return look_at_server(stop);
  }

  result<etcd_range> read_keys(const stop_signal& stop) {
    const auto answer = call("/v3/kv/range", whole_prefix(), stop);
    if (!answer) return answer.error();
    return read_etcd_range(*answer, where_.prefix, self_);
  }

  result<void> renew_lease(const stop_signal& stop) {
    if (lease_ == 0) return {};
    const auto answer = call("/v3/lease/keepalive", own_lease(), stop);
    if (!answer) return answer.error();
    const auto whole = json_value(*answer);
    if (!whole || !json_field{*whole}["result"].is_object())
      return refused("it has not renewed the lease: " + web_answer{200, *answer}.refusal().text);
    if (json_field{*whole}["result"]["TTL"].number() > 0) return {};
    lease_ = 0;
    has_put_ = false;
    return {};
  }

  result<void> put_own_key(const stop_signal& stop) {
    if (lease_ == 0) {
      const auto granted = call("/v3/lease/grant", {{"TTL", lease_seconds}}, stop);
      if (!granted) return granted.error();
      if (const auto whole = json_value(*granted)) lease_ = json_field{*whole}["ID"].number();
      if (lease_ == 0) return corrupted("it has granted no lease");
    }
    const auto put = call("/v3/kv/put",
                          {{"key", base64_of(where_.prefix + std::string{short_name(self_.name)})},
                           {"value", base64_of(etcd_value_of(self_))},
                           {"lease", std::to_string(lease_)}},
                          stop);
    if (!put) return put.error();
    has_put_ = true;
    return {};
  }

  result<listing> look_at_server(const stop_signal& stop) {
    if (const auto renewed = renew_lease(stop); !renewed) return renewed.error();
    auto keys = read_keys(stop);
    // A key that was put by hand stays. That of an earlier run is taken over only once, so that two namesakes do not fight.
    if (keys && (!keys->has_own_key || (keys->own_lease != 0 && !has_put_))) {
      if (const auto put = put_own_key(stop); !put) return put.error();
      keys = read_keys(stop);
    }
    if (!keys) return keys.error();
    revision_ = keys->revision;
    return std::move(keys->found);
  }

  const etcd_prefix where_;
  const own_entry self_;
  const discovery_settings files_;
  std::size_t server_index_ = 0, address_index_ = 0;
  std::string token_;
  std::int64_t lease_ = 0, revision_ = 0;
  bool has_put_ = false;  // under this lease
};

}  // namespace

result<std::unique_ptr<source>> make_source(const etcd_prefix& where, own_entry self,
                                            const discovery_settings& settings) {
  if (const auto checked = check_tls_files(settings); !checked) return checked.error();
  if (where.user.empty() != settings.password_file.empty())
    return refused(
        "a user, as in etcd:https://USER@HOST/PREFIX, and --cluster-discovery-password-file must be used "
        "together: set both");
  if (!where.user.empty()) {
    if (const auto password = read_secret_file(settings.password_file); !password) return password.error();
  }
  return std::unique_ptr<source>{std::make_unique<etcd_keys>(where, std::move(self), settings)};
}

}  // namespace posthorn::cluster::discovering
