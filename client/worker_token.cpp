#include "client/worker_token.hpp"

#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "base/time_span.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

void worker_token::reset(source from, std::string in_force) {
  expects(!is_fetching(), "the source of a token has one call at a time");
  source_ = std::move(from);
  in_force_ = std::move(in_force);
  last_failure_.clear();
  expires_at_ = fetch_at_ = never;
  fetched_ = {};
  sent_.reset();
}

void worker_token::on_welcome(const fields& welcome, clock::time_point now) {
  if (source_) set_expiry(welcome, "tokenExpiresIn", now);
}

void worker_token::on_answer(const fields& answer, clock::time_point now) {
  auto token = std::exchange(sent_, std::nullopt);
  if (!token) return;
  if (answer.has("error")) return on_failure(one_line(answer.text("error")), now);
  in_force_ = std::move(*token);
  last_failure_.clear();
  set_expiry(answer, "expiresIn", now);
}

std::optional<item> worker_token::poll(clock::time_point now) try {
  if (now >= fetch_at_) {
    fetch_at_ = never;
    fetched_ = std::async(std::launch::async, source_);
  }
  if (!fetched_.valid() || is_fetching()) return std::nullopt;
  const auto token = fetched_.get();
  if (!token) {
    on_failure(token.error().text, now);
  } else if (*token == in_force_) {
    plan_fetch(now);
  } else {
    sent_ = *token;
    return item{boost::json::object{{"t", "token"}, {"token", *token}}};
  }
  return std::nullopt;
} catch (...) {
  on_failure(current_exception_text(), now);
  return std::nullopt;
}

bool worker_token::is_fetching() const {
  return fetched_.valid() && fetched_.wait_for(clock::duration::zero()) != std::future_status::ready;
}

void worker_token::set_expiry(const fields& from, std::string_view field, clock::time_point now) {
  if (!from.has(field)) return;
  expires_at_ = now + time_span{std::chrono::milliseconds{from.number(field)}}.value();
  plan_fetch(now);
}

void worker_token::plan_fetch(clock::time_point now) {
  constexpr std::chrono::milliseconds delay_min{200};
  fetch_at_ = now + std::max<clock::duration>((expires_at_ - now) / 2, delay_min);
}

void worker_token::on_failure(const std::string& why, clock::time_point now) {
  if (std::exchange(last_failure_, why) != why) warn_("cannot renew the token: " + why + "; trying again");
  plan_fetch(now);
}

}  // namespace posthorn::workers
