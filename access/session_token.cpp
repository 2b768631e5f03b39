#include "access/session_token.hpp"

#include "base/base64.hpp"
#include "base/json_text.hpp"

#include <sodium.h>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

using pass_key = std::array<unsigned char, crypto_secretbox_KEYBYTES>;

constexpr std::size_t pass_text_max = 16384;

std::optional<pass_key> key_of(std::string_view hex) {
  pass_key out{};
  std::size_t size = 0;
  if (sodium_hex2bin(out.data(), out.size(), hex.data(), hex.size(), nullptr, &size, nullptr) != 0 ||
      size != out.size()) {
    return std::nullopt;
  }
  return out;
}

std::int64_t number_in(const boost::json::object& from, std::string_view name) {
  const auto* const found = from.if_contains(name);
  return found != nullptr && found->is_int64() ? found->get_int64() : 0;
}

}  // namespace

std::int64_t session_token::ends_at() const noexcept {
  const std::int64_t latest = signed_in_at + age_max.count();
  return expires_at == 0 ? latest : std::min(latest, expires_at - 1);
}

bool session_token::is_over(std::int64_t now) const noexcept {
  return now - renewed_at > idle_max.count() || now > ends_at();
}

bool session_token_registry::is_good(const session_token& pass) const {
  if (pass.epoch < least_ || signed_out_.contains({pass.signed_in_at, pass.user})) return false;
  const auto found = ended_.find(pass.user);
  return found == ended_.end() || pass.epoch >= found->second;
}

bool session_token_registry::end_all_of(const std::string& user) {
  if (key_.empty()) return false;
  ++epoch_;
  std::erase_if(signed_out_, [&](const auto& one) { return one.second == user; });
  if (ended_.size() >= ended_max && !ended_.contains(user)) {
    ended_.clear();
    least_ = epoch_;
  } else {
    ended_[user] = epoch_;
  }
  return true;
}

void session_token_registry::end_one(const std::string& user, std::int64_t signed_in_at, std::int64_t now) {
  // The margin covers nodes whose clocks are behind this one's.
  std::erase_if(signed_out_,
                [&](const auto& one) { return now - one.first > 2 * session_token::age_max.count(); });
  if (signed_out_.size() < signed_out_max) {
    signed_out_.emplace(signed_in_at, user);
  } else {
    end_all_of(user);
  }
}

std::string session_token_registry::text() const {
  boost::json::object users;
  for (const auto& [name, epoch] : ended_) users[name] = static_cast<std::int64_t>(epoch);
  boost::json::object out{{"key", json_of_text(key_)},
                          {"epoch", static_cast<std::int64_t>(epoch_)},
                          {"least", static_cast<std::int64_t>(least_)},
                          {"ended", std::move(users)}};
  boost::json::array passes;
  for (const auto& [at, name] : signed_out_)
    passes.emplace_back(boost::json::object{{"user", json_of_text(name)}, {"in", at}});
  if (!passes.empty()) out["signed_out"] = std::move(passes);
  return json_text(out);
}

std::optional<session_token_registry> session_token_registry::of_text(std::string_view text) {
  const auto parsed = json_value(text);
  if (!parsed || !parsed->is_object()) return std::nullopt;
  const auto& fields = parsed->get_object();
  const auto* const key = fields.if_contains("key");
  if (key == nullptr || !key->is_string() || !key_of({key->get_string().data(), key->get_string().size()}))
    return std::nullopt;
  session_token_registry out;
  out.key_ = std::string{key->get_string().data(), key->get_string().size()};
  out.epoch_ = static_cast<std::uint64_t>(number_in(fields, "epoch"));
  out.least_ = static_cast<std::uint64_t>(number_in(fields, "least"));
  if (const auto* const ended = fields.if_contains("ended"); ended != nullptr && ended->is_object()) {
    for (const auto& [name, value] : ended->get_object()) {
      if (value.is_int64())
        out.ended_[std::string{name.data(), name.size()}] = static_cast<std::uint64_t>(value.get_int64());
    }
  }
  if (const auto* const passes = fields.if_contains("signed_out"); passes != nullptr && passes->is_array()) {
    for (const auto& each : passes->get_array()) {
      const auto* const user = each.is_object() ? each.get_object().if_contains("user") : nullptr;
      if (user == nullptr || !user->is_string()) return std::nullopt;
      out.signed_out_.emplace(number_in(each.get_object(), "in"), std::string_view{user->get_string()});
    }
  }
  return out;
}

std::string new_pass_key() {
  expects(sodium_init() >= 0, "libsodium can be started");
  pass_key made{};
  randombytes_buf(made.data(), made.size());
  std::string out(2 * made.size() + 1, '\0');
  sodium_bin2hex(out.data(), out.size(), made.data(), made.size());
  out.pop_back();
  return out;
}

std::string sealed(const session_token& pass, const std::string& key) {
  expects(sodium_init() >= 0, "libsodium can be started");
  const auto with = key_of(key);
  expects(with.has_value(), "the key is one");
  auto text = json_text(boost::json::object{{"user", json_of_text(pass.user)},
                                            {"in", pass.signed_in_at},
                                            {"at", pass.renewed_at},
                                            {"expires", pass.expires_at},
                                            {"secure", pass.is_secure ? 1 : 0},
                                            {"epoch", static_cast<std::int64_t>(pass.epoch)}});
  // An older release, which would ignore the identity and its expiry, rejects this as invalid JSON.
  if (!pass.packed_identity.empty()) text.append(1, '\0').append(pass.packed_identity);
  std::vector<unsigned char> box(crypto_secretbox_NONCEBYTES + crypto_secretbox_MACBYTES + text.size());
  randombytes_buf(box.data(), crypto_secretbox_NONCEBYTES);
  crypto_secretbox_easy(box.data() + crypto_secretbox_NONCEBYTES,
                        reinterpret_cast<const unsigned char*>(text.data()), text.size(), box.data(),
                        with->data());
  return base64_of({reinterpret_cast<const char*>(box.data()), box.size()}, base64_form::url_safe);
}

std::optional<session_token> unsealed(std::string_view text, const std::string& key) {
  expects(sodium_init() >= 0, "libsodium can be started");
  const auto with = key_of(key);
  if (!with || text.empty() || text.size() > pass_text_max) return std::nullopt;
  const auto decoded = octets_of_base64(text, base64_form::url_safe);
  constexpr std::size_t around = crypto_secretbox_NONCEBYTES + crypto_secretbox_MACBYTES;
  if (!decoded || decoded->size() < around) return std::nullopt;
  const auto* const box = reinterpret_cast<const unsigned char*>(decoded->data());
  const auto size = decoded->size();
  std::string opened(size - around, '\0');
  if (crypto_secretbox_open_easy(reinterpret_cast<unsigned char*>(opened.data()),
                                 box + crypto_secretbox_NONCEBYTES, size - crypto_secretbox_NONCEBYTES, box,
                                 with->data()) != 0) {
    return std::nullopt;
  }
  const auto json_end = opened.find('\0');
  const auto parsed = json_value(std::string_view{opened}.substr(0, json_end));
  if (!parsed || !parsed->is_object()) return std::nullopt;
  const auto& fields = parsed->get_object();
  const auto* const user = fields.if_contains("user");
  if (user == nullptr || !user->is_string()) return std::nullopt;
  return session_token{std::string{user->get_string().data(), user->get_string().size()},
                       number_in(fields, "in"),
                       number_in(fields, "at"),
                       static_cast<std::uint64_t>(number_in(fields, "epoch")),
                       number_in(fields, "secure") != 0,
                       number_in(fields, "expires"),
                       json_end == std::string::npos ? std::string{} : opened.substr(json_end + 1)};
}

}  // namespace posthorn
