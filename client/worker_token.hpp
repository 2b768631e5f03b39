// Renews the token of a C++ worker on its open connection.
//
// It asks for a new token when half of the remaining time has passed, and again after each answer or failure. So
// it also finds the token of a source that rotates only shortly before the expiry.
//
// Threads   the connection's. The source runs on another thread, so that a slow one does not silence the worker.
#pragma once

#include "base/result.hpp"
#include "durable/workers/protocol/item.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <optional>

namespace posthorn::workers {

class worker_token {
public:
  using clock = std::chrono::steady_clock;
  using source = std::function<result<std::string>()>;

  explicit worker_token(std::function<void(const std::string&)> warn) : warn_{std::move(warn)} {}

  // Begins a connection that has logged in with `in_force`. With a null source, it renews nothing.
  // The source of the previous connection must have returned.
  void reset(source from, std::string in_force);
  // These two throw `invalid_item`.
  void on_welcome(const fields& welcome, clock::time_point now);
  void on_answer(const fields& answer, clock::time_point now);
  // Returns a `token` item when there is one to send. Call it regularly.
  [[nodiscard]] std::optional<item> poll(clock::time_point now);
  // Returns true while the source runs. The destructor waits for it.
  [[nodiscard]] bool is_fetching() const;

private:
  static constexpr auto never = clock::time_point::max();

  void set_expiry(const fields& from, std::string_view field, clock::time_point now);
  void plan_fetch(clock::time_point now);
  void on_failure(const std::string& why, clock::time_point now);

  const std::function<void(const std::string&)> warn_;
  source source_;
  std::string in_force_, last_failure_;
  clock::time_point expires_at_ = never;
  // At most one of these three is set.
  clock::time_point fetch_at_ = never;
  std::future<result<std::string>> fetched_;
  std::optional<std::string> sent_;
};

}  // namespace posthorn::workers
