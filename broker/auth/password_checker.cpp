#include "broker/auth/password_checker.hpp"

#include "actors/node_clock.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <utility>

namespace posthorn {

namespace {

std::chrono::milliseconds steady_now() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time_since_boot());
}

}  // namespace

password_checker::password_checker(user_source users, password_cost cost, password_hash::scheme how,
                                   bool with_thread, unsigned thread_count)
    : users_{std::move(users)},
      cost_{cost},
      how_{how},
      with_thread_{with_thread},
      cache_{login_cache::new_key()} {
  if (!with_thread_) return;
  while (threads_.size() < std::max(1U, thread_count)) threads_.emplace_back([this] { work(); });
}

void password_checker::stop() {
  std::map<std::string, std::deque<task>> dropped;
  {
    const std::lock_guard guard{mutex_};
    stopping_ = true;
    dropped.swap(waiting_);
    waiting_count_ = 0;
  }
  changed_.notify_all();
  for (auto& thread : threads_) thread.join();
  threads_.clear();
}

bool password_checker::is_known(const std::string& user, const secret& password) {
  const auto who = users_()->users().find(user);
  if (!who) return false;
  const std::lock_guard guard{cache_mutex_};
  return cache_.knows(user, who->password, password, steady_now());
}

void password_checker::check(std::string user, secret password, check_answer answer, login_origin from) {
  if (is_known(user, password)) return answer(verdict::accepted);
  enter({.user = std::move(user),
         .password = std::move(password),
         .checked = std::move(answer),
         .from = std::move(from)});
}

void password_checker::hash(secret password, std::optional<password_hash::scheme> how, hash_answer answer) {
  enter({.password = std::move(password), .hashed = std::move(answer), .how = how.value_or(how_)});
}

void password_checker::drop(const task& t) {
  if (t.hashed) return t.hashed(overloaded("too many password checks are pending: try again"));
  t.checked(verdict::overloaded);
}

void password_checker::enter(task t) {
  if (!with_thread_) return run(t);
  std::vector<task> dropped;
  {
    const std::lock_guard guard{mutex_};
    if (!stopping_ && make_room_for(t.from.address, dropped)) {
      auto& queue = waiting_[t.from.address];
      queue.push_back(std::move(t));
      ++waiting_count_;
    } else {
      dropped.push_back(std::move(t));
    }
  }
  changed_.notify_one();
  for (const auto& each : dropped) drop(each);
}

void password_checker::take_abandoned(std::vector<task>& dropped) {
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    auto& queue = at->second;
    for (auto one = queue.begin(); one != queue.end();) {
      if (!one->from.is_gone || !one->from.is_gone()) {
        ++one;
        continue;
      }
      dropped.push_back(std::move(*one));
      one = queue.erase(one);
      --waiting_count_;
    }
    at = queue.empty() ? waiting_.erase(at) : std::next(at);
  }
}

bool password_checker::make_room_for(const std::string& address, std::vector<task>& dropped) {
  if (waiting_count_ >= waiting_max) take_abandoned(dropped);
  if (waiting_count_ < waiting_max) return true;
  const auto longest = std::max_element(waiting_.begin(), waiting_.end(), [](const auto& a, const auto& b) {
    return a.second.size() < b.second.size();
  });
  const auto own = waiting_.find(address);
  if (longest->second.size() <= (own == waiting_.end() ? 0 : own->second.size()) + 1) return false;
  dropped.push_back(std::move(longest->second.back()));
  longest->second.pop_back();
  --waiting_count_;
  return true;
}

password_checker::task password_checker::take_next() {
  expects(waiting_count_ > 0, "a task waits");
  auto at = waiting_.upper_bound(served_last_);
  if (at == waiting_.end()) at = waiting_.begin();
  served_last_ = at->first;
  auto next = std::move(at->second.front());
  at->second.pop_front();
  if (at->second.empty()) waiting_.erase(at);
  --waiting_count_;
  return next;
}

void password_checker::work() {
  for (;;) {
    std::optional<task> next;
    std::vector<task> dropped;
    {
      std::unique_lock lock{mutex_};
      changed_.wait(lock, [this] { return stopping_ || waiting_count_ > 0; });
      if (stopping_) return;
      // A lone check delays nobody, and its client may only have closed the sending half of its socket.
      if (waiting_count_ > 1) take_abandoned(dropped);
      if (waiting_count_ > 0) next = take_next();
    }
    for (const auto& each : dropped) drop(each);
    if (next) run(*next);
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
