// The nodes are the keys under a prefix in etcd, which is asked through its gateway for JSON. The node keeps a key of its own
// there, under a lease that each look renews.
#include "access/json_text.hpp"
#include "cluster/discovery/json_field.hpp"
#include "cluster/discovery/web_request.hpp"

#include <algorithm>

namespace posthorn::cluster::discovering {
namespace {

// The key of a node that has died goes after this time. It outlasts two looks that fail.
constexpr int lease_seconds = 10;
constexpr std::chrono::milliseconds sign_off_time{300};

class etcd_keys final : public source {
public:
  etcd_keys(etcd_prefix where, own_entry self, discovery_settings files)
      : where_{std::move(where)}, self_{std::move(self)}, files_{std::move(files)} {}

  result<listing> look(const stop_signal& stop) override {
    std::string reasons;
    for (std::size_t tried = 0; tried < where_.servers.size() && !stop.is_raised(); ++tried) {
      auto found = look_at_server(stop);
      if (found) return found;
      reasons += (tried == 0 ? "" : "; ") + server().text() + ": " + found.error().text;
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
    const auto answer = ask_server(server(), {"/v3/watch", body, {}, wait_max, has_events}, files_, stop);
    if (answer && has_events(answer->body)) return;
    // A watch that is refused must not make the looks follow each other without a pause.
    stop.wait_for(std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now()));
  }

  // If this fails, the lease ends by itself.
  void sign_off() override {
    if (lease_ == 0) return;
    (void)ask_server(server(), {"/v3/lease/revoke", json_text(own_lease()), {}, sign_off_time}, files_, {});
  }

private:
  [[nodiscard]] const web_address& server() const { return where_.servers[server_index_]; }
  [[nodiscard]] boost::json::object own_lease() const { return {{"ID", std::to_string(lease_)}}; }
  [[nodiscard]] boost::json::object whole_prefix() const {
    auto end = where_.prefix;
    ++end.back();
    return {{"key", in_base64(where_.prefix)}, {"range_end", in_base64(end)}};
  }

  result<std::string> call(const char* path, const boost::json::object& with, const stop_signal& stop) const {
    auto answer = ask_server(server(), {path, json_text(with)}, files_, stop);
    if (!answer) return answer.error();
    if (answer->status != 200) return answer->refusal();
    return std::move(answer->body);
  }

  result<etcd_range> read_keys(const stop_signal& stop) const {
    const auto answer = call("/v3/kv/range", whole_prefix(), stop);
    if (!answer) return answer.error();
    return read_etcd_range(*answer, where_.prefix, self_);
  }

  result<void> renew_lease(const stop_signal& stop) {
    if (lease_ == 0) return {};
    const auto answer = call("/v3/lease/keepalive", own_lease(), stop);
    if (!answer) return answer.error();
    const auto whole = json_value(*answer);
    if (!whole || !json_field{*whole}["result"].is_object()) return corrupted("it has not renewed the lease");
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
                          {{"key", in_base64(where_.prefix + std::string{short_name(self_.name)})},
                           {"value", in_base64(etcd_value_of(self_))},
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
  std::size_t server_index_ = 0;
  std::int64_t lease_ = 0, revision_ = 0;
  bool has_put_ = false;  // under this lease
};

}  // namespace

result<std::unique_ptr<source>> make_source(const etcd_prefix& where, own_entry self,
                                            const discovery_settings& settings) {
  if (const auto checked = check_tls_files(settings); !checked) return checked.error();
  return std::unique_ptr<source>{std::make_unique<etcd_keys>(where, std::move(self), settings)};
}

}  // namespace posthorn::cluster::discovering
