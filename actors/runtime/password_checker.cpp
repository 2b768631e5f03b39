#include "actors/runtime/password_checker.hpp"

#include "actors/runtime/node_clock.hpp"

#include <chrono>
#include <utility>

namespace posthorn {

namespace {

std::chrono::milliseconds steady_now() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time_since_boot());
}

}  // namespace

password_checker::password_checker(user_source users, password_cost cost, password_hash::scheme how,
                                   bool with_thread)
    : users_{std::move(users)},
      cost_{cost},
      how_{how},
      with_thread_{with_thread},
      cache_{login_cache::new_key()} {
  if (with_thread_) thread_ = std::thread{[this] { work(); }};
}

void password_checker::stop() {
  std::deque<task> dropped;
  {
    const std::lock_guard guard{mutex_};
    stopping_ = true;
    dropped.swap(waiting_);
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

bool password_checker::is_known(const std::string& user, const secret& password) {
  const auto who = users_()->users().find(user);
  if (!who) return false;
  const std::lock_guard guard{cache_mutex_};
  return cache_.knows(user, who->password, password, steady_now());
}

void password_checker::check(std::string user, secret password, check_answer answer) {
  if (is_known(user, password)) return answer(verdict::accepted);
  task t{std::move(user), std::move(password), std::move(answer)};
  if (!enter(t)) t.checked(verdict::overloaded);
}

void password_checker::hash(secret password, std::optional<password_hash::scheme> how, hash_answer answer) {
  task t{{}, std::move(password), nullptr, std::move(answer), how.value_or(how_)};
  if (!enter(t)) t.hashed(overloaded("too many passwords wait to be checked: try again"));
}

bool password_checker::enter(task& t) {
  if (!with_thread_) {
    run(t);
    return true;
  }
  {
    const std::lock_guard guard{mutex_};
    if (waiting_.size() >= waiting_max || stopping_) return false;
    waiting_.push_back(std::move(t));
  }
  changed_.notify_one();
  return true;
}

void password_checker::work() {
  for (;;) {
    task next;
    {
      std::unique_lock lock{mutex_};
      changed_.wait(lock, [this] { return stopping_ || !waiting_.empty(); });
      if (stopping_) return;
      next = std::move(waiting_.front());
      waiting_.pop_front();
    }
    run(next);
  }
}

void password_checker::run(task& t) {
  if (t.hashed) return t.hashed(password_hash::of(t.password, cost_, t.how));
  // The same password may have been checked meanwhile, for another connection that came at the same time.
  if (is_known(t.user, t.password)) return t.checked(verdict::accepted);
  const auto check = users_()->users().check(t.user, std::move(t.password), cost_);
  const auto right = check.run();
  if (!right) return t.checked(verdict::overloaded);
  if (*right) {
    const std::lock_guard guard{cache_mutex_};
    cache_.remember(t.user, *check.stored(), check.password(), steady_now());
  }
  t.checked(*right ? verdict::accepted : verdict::refused);
}

}  // namespace posthorn
