#include "gateway/kafka/sasl.hpp"

#include "access/scram_verifier.hpp"
#include "base/base64.hpp"
#include "broker/broker.hpp"
#include "gateway/kafka/sasl_messages.hpp"

#include <utility>

namespace posthorn::kafka {

namespace {

constexpr const char* plain_mechanism = "PLAIN";
constexpr const char* bearer_mechanism = "OAUTHBEARER";

const char* scram_mechanism(scram_hash hash) {
  return hash == scram_hash::sha256 ? "SCRAM-SHA-256" : "SCRAM-SHA-512";
}

// Returns the step that refuses the login of USER or VHOST:USER.
sasl_step refusing_step(std::string_view name, const char* mechanism) {
  sasl_step out;
  if (const auto colon = name.rfind(':'); colon != std::string_view::npos) {
    out.vhost = std::string{name.substr(0, colon)};
    name.remove_prefix(colon + 1);
  }
  out.login = gateway::login_request{
      .by = gateway::login_by::malformed, .user = std::string{name}, .mechanism = mechanism};
  return out;
}

class plain_exchange final : public sasl_exchange {
public:
  sasl_step next(std::string_view token) override {
    const auto message = parse_plain(token);
    if (!message) return refusing_step({}, plain_mechanism);
    auto out = refusing_step(message->user, plain_mechanism);
    out.login->by = gateway::login_by::password;
    out.login->password = message->password;
    return out;
  }
};

class bearer_exchange final : public sasl_exchange {
public:
  sasl_step next(std::string_view token) override {
    const auto message = parse_bearer(token);
    if (!message) return refusing_step({}, bearer_mechanism);
    return {.login = gateway::login_request{.password = std::string{message->token},
                                            .mechanism = bearer_mechanism},
            .vhost = std::optional<std::string>{message->vhost}};
  }
};

class scram_exchange final : public sasl_exchange {
public:
  scram_exchange(const broker& node, scram_hash hash) : node_{node}, hash_{hash} {}

  sasl_step next(std::string_view token) override { return first_ ? check_proof(token) : challenge(token); }

private:
  [[nodiscard]] sasl_step refuse() const {
    return refusing_step(first_ ? std::string_view{first_->user} : std::string_view{},
                         scram_mechanism(hash_));
  }

  // It is read again for the proof, so that an old password fails as soon as it has been changed.
  [[nodiscard]] scram_verifier current_verifier() const {
    const auto name = refuse().login->user;
    const auto who = node_.access()->users().find(name);
    const auto stored = who ? scram_verifier::stored_in(who->password.scram(), hash_) : std::nullopt;
    return stored.value_or(scram_verifier::decoy(name, hash_, node_.access()->passes().key()));
  }

  sasl_step challenge(std::string_view token) {
    first_ = parse_scram_first(token);
    if (!first_) return refuse();
    const auto verifier = current_verifier();
    nonce_ = first_->nonce + new_scram_nonce();
    challenge_ =
        "r=" + nonce_ + ",s=" + base64_of(verifier.salt) + ",i=" + std::to_string(verifier.iterations);
    return {.reply = challenge_};
  }

  [[nodiscard]] sasl_step check_proof(std::string_view token) const {
    auto out = refuse();
    const auto last = parse_scram_final(token);
    // librdkafka before 2.6.1 repeats its own nonce before the combined one.
    if (!last || last->header != first_->header || !last->nonce.ends_with(nonce_)) return out;
    const auto verifier = current_verifier();
    const auto transcript = first_->bare + "," + challenge_ + "," + last->without_proof;
    if (!verifier.accepts(last->proof, transcript)) return out;
    out.login->by = gateway::login_by::verified;
    out.reply = "v=" + base64_of(verifier.signature(transcript));
    return out;
  }

  const broker& node_;
  const scram_hash hash_;
  std::optional<scram_first_message> first_;
  std::string nonce_, challenge_;
};

}  // namespace

std::vector<std::string> sasl_mechanisms(const broker& node) {
  std::vector<std::string> out{plain_mechanism};
  for (const auto hash : {scram_hash::sha256, scram_hash::sha512}) {
    if (node.offers_scram()) out.emplace_back(scram_mechanism(hash));
  }
  if (node.accepts_tokens()) out.emplace_back(bearer_mechanism);
  return out;
}

std::unique_ptr<sasl_exchange> begin_sasl(const broker& node, std::string_view mechanism) {
  if (mechanism == plain_mechanism) return std::make_unique<plain_exchange>();
  if (mechanism == bearer_mechanism && node.accepts_tokens()) return std::make_unique<bearer_exchange>();
  for (const auto hash : {scram_hash::sha256, scram_hash::sha512}) {
    if (node.offers_scram() && mechanism == scram_mechanism(hash))
      return std::make_unique<scram_exchange>(node, hash);
  }
  return nullptr;
}

}  // namespace posthorn::kafka
