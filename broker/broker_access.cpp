// The broker's part in who may come in: the first users of a store, logins, changes of the access registry, and evictions.
#include "broker/broker.hpp"

#include "access/held_copy.hpp"
#include "access/links/link_definitions.hpp"
#include "base/key_ring.hpp"
#include "broker/auth/auth_chain.hpp"
#include "broker/auth/password_checker.hpp"
#include "broker/catalog/pending_definitions.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/queues/queue_port.hpp"

namespace posthorn {

namespace {

// The first user has a password that everybody knows, and may log in from this machine only [amqp 69].
constexpr std::string_view guest = "guest";

// The users of the access registry, as a back end of the chain.
class internal_backend final : public auth_backend {
public:
  internal_backend(const broker& node, password_checker& passwords) : node_{node}, passwords_{passwords} {}

  void authenticate(std::string user, secret password, login_origin from, auth_reply reply) override {
    auto on_checked = [then = std::move(reply)](password_checker::verdict checked) {
      if (checked == password_checker::verdict::overloaded)
        return then({auth_verdict::unavailable, nullptr, "too many password checks are pending"});
      return then(
          {checked == password_checker::verdict::accepted ? auth_verdict::accepted : auth_verdict::refused});
    };
    passwords_.check(std::move(user), std::move(password), std::move(on_checked), std::move(from));
  }
  void authorize(std::string user, login_origin, auth_reply reply) override {
    if (node_.access()->users().find(user)) return reply({auth_verdict::accepted});
    reply({.reason = "there is no local user of that name"});
  }
  [[nodiscard]] std::optional<std::string> outage() const override { return std::nullopt; }
  void stop() override {}  // The broker stops the password checker.

private:
  const broker& node_;
  password_checker& passwords_;
};

broker::login_result login_result_of(const auth_outcome& outcome, const std::string& user,
                                     bool from_loopback) {
  using login = broker::login;
  if (outcome.verdict != auth_verdict::accepted)
    return {outcome.verdict == auth_verdict::refused ? login::refused : login::overloaded, nullptr,
            outcome.reason, outcome.is_provider_down};
  const auto& who = outcome.external;
  if (!from_loopback && involves_local_user(who.get()) && (who ? who->name() : user) == guest)
    return {login::loopback_only};
  return {login::accepted, who};
}

void log_in_through(auth_chain& chain, auth_request request, bool from_loopback,
                    std::function<void(broker::login_result)> answer) {
  auto on_outcome = [name = request.user, from_loopback, then = std::move(answer)](
                        const auth_outcome& outcome) { then(login_result_of(outcome, name, from_loopback)); };
  chain.log_in(std::move(request), std::move(on_outcome));
}

bool has_links_or_schedules(const access_registry& access) {
  return !access.definition_names(schedule_kind).empty() ||
         std::ranges::any_of(access.vhosts(), [](const auto& vhost) { return has_links(*vhost); });
}

}  // namespace

// Makes the access registry from the store. An empty store gets the virtual host "/" and the user guest. A store of a
// version that had no access registry keeps its virtual hosts.
result<access_registry> broker::first_access(const recovered_store& recovered) {
  access_registry out;
  access_registry::touched touched;
  if (recovered.access.empty()) {
    // A test's node is made by the thousand.
    const password_cost cheap{1, 8192};
    const auto find = std::exchange(settings_.find_first_user, nullptr);
    auto first = find ? find() : result<first_user>{first_user{}};
    if (!first) return first.error();
    if (first->name.empty()) {
      (void)out.on(put_vhost{"/", "Default virtual host", {}, {}, true}, touched);
    } else {
      auto password =
          password_hash::of(first->password, settings_.simulated != nullptr ? cheap : settings_.passwords,
                            settings_.password_scheme);
      if (!password) return password.error();
      out = first_registry(first->name, std::move(*password), touched);
    }
    if (first->vhost != "/") {
      if (auto made = out.on(put_vhost{first->vhost, {}, {}, {}, true}, touched); !made) return made.error();
      const put_permissions all{first->name, first->vhost, {".*", ".*", ".*"}};
      if (auto given = out.on(all, touched); !given && !first->name.empty()) return given.error();
    }
    if (std::error_code ignored;
        std::filesystem::exists(settings_.data_directory / first_start_file, ignored))
      (void)out.on(
          put_parameter{
              std::nullopt, {}, std::string{pending_definitions_parameter}, boost::json::value(true)},
          touched);
  }
  for (const auto& r : recovered.access) {
    if (auto restored = out.restore(r.name, *r.text); !restored) {
      return corrupted("the store in " + settings_.data_directory.string() +
                       " is damaged and was left as it is: " + restored.error().text);
    }
  }
  if (auto decrypted = out.decrypt_secrets(out.record_names(), *keys_); !decrypted) return decrypted.error();
  for (const auto& [name, content] : recovered.vhosts) {
    if (!out.find_vhost(name)) (void)out.on(put_vhost{name, {}, {}, {}, true}, touched);
  }
  if (settings_.others) {
    if (auto claimed = claim_stored_kinds(context(), out, touched); !claimed) return claimed.error();
  }
  // Other members get their keys from the cluster.
  if (!settings_.others || (recovered.access.empty() && context().number == node_number{})) {
    if (auto encrypted = encrypt_all_vhosts(out, touched, *keys_); !encrypted) return encrypted.error();
    if (offers_scram()) (void)out.on(begin_passes{new_pass_key()}, touched);
  }
  // Tokens that were revoked after the backup must not work again.
  if (recovered.is_restored && !settings_.others)
    (void)out.on(begin_passes{new_pass_key(), /*replaces=*/true}, touched);
  if (recovered.is_restored && has_links_or_schedules(out)) {
    if (auto held = out.on(hold_copy_since(context().clock.date()), touched); !held) return held.error();
  }
  if (auto followed = follow_keys(out, touched, *keys_); !followed) return followed.error();
  // In a cluster, the leader of the metadata does this once all members can read the result.
  if (!settings_.others && keys_->current(default_key_vhost)) {
    touched.merge(out.records_with_clear_secrets());
    out.encrypt_secrets(touched, *keys_);
  }
  if (touched.empty()) return out;
  std::vector<access_record> records;
  for (const auto& name : touched) records.push_back({name, out.record(name)});
  if (auto written = store_->commit({.access = records}); !written) return written.error();
  return out;
}

// SCRAM derives the salts of unknown users from the key of session tokens, which all members share. If that key
// came with the first sign-in, these salts would change and the others would not.
void broker::ensure_scram_key() {
  if (context().stopping || !access()->passes().key().empty() || awaits_scram_key_.exchange(true)) return;
  administrate(begin_passes{new_pass_key()}, [this](const auto&) { awaits_scram_key_ = false; });
}

void broker::authenticate(std::string user, secret password, bool from_loopback,
                          std::function<void(login)> answer, login_origin from) const {
  const bool is_far = !from_loopback && user == guest;
  logins_->check(
      std::move(user), std::move(password),
      [answer = std::move(answer), is_far](password_checker::verdict verdict) {
        switch (verdict) {
          case password_checker::verdict::accepted:
            return answer(is_far ? login::loopback_only : login::accepted);
          case password_checker::verdict::refused: return answer(login::refused);
          case password_checker::verdict::overloaded: break;
        }
        answer(login::overloaded);
      },
      std::move(from));
}

broker::login broker::authenticate_certified(std::string_view user, bool from_loopback) const {
  if (!access()->users().find(user)) return login::refused;
  return from_loopback || user != guest ? login::accepted : login::loopback_only;
}

result<void> broker::start_auth_chain() {
  auto started = auth_chain::start(settings_.auth ? *settings_.auth : auth_settings{},
                                   std::make_unique<internal_backend>(*this, *logins_), settings_.log);
  if (!started) return started.error();
  auth_chain_ = std::move(*started);
  return {};
}

void broker::log_in(std::string user, std::optional<secret> password, bool from_loopback,
                    std::function<void(login_result)> answer, login_origin from) const {
  const auto proof = password ? auth_proof::password : auth_proof::certificate;
  log_in_through(*auth_chain_,
                 {proof, std::move(user), std::move(password).value_or(secret{}), std::move(from)},
                 from_loopback, std::move(answer));
}

void broker::log_in_verified(std::string user, bool from_loopback, std::function<void(login_result)> answer,
                             login_origin from) const {
  log_in_through(*auth_chain_, {auth_proof::local, std::move(user), {}, std::move(from)}, from_loopback,
                 std::move(answer));
}

bool broker::accepts_tokens() const noexcept { return auth_chain_->accepts_tokens(); }

access_registry_ptr broker::access() const noexcept { return context().access->snapshot(); }

void broker::administrate(access_command command, std::function<void(const result<access_answer>&)> answer) {
  if (const auto* closing = std::get_if<close_vhost>(&command); closing && closing->name == "/") {
    if (answer) {
      answer(refused("the virtual host '/' cannot be deleted: it contains the node's durable actors"));
    }
    return;
  }
  if (const auto kept = context().quotas->check(command, *access(), context()); !kept) {
    if (answer) answer(kept.error());
    return;
  }
  context().access->post(access_request{std::move(command), std::move(answer)});
}

void broker::hash(secret password, std::optional<password_hash::scheme> how,
                  std::function<void(result<password_hash>)> answer) const {
  logins_->hash(std::move(password), how, std::move(answer));
}

void broker::evict(const eviction& who) const {
  const std::lock_guard guard{eviction_mutex_};
  if (eviction_listener_) eviction_listener_(who);
}

void broker::on_eviction(std::function<void(const eviction&)> listener) {
  const std::lock_guard guard{eviction_mutex_};
  eviction_listener_ = std::move(listener);
}

}  // namespace posthorn
