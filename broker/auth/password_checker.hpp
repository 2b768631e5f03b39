// Where passwords are checked and hashed: on threads of its own, one for every two cores, for that takes tens of milliseconds on purpose
// (access/password.hpp).
//
// A user who has shown the right password lately is let in at once, on the thread that asks; so clients that come back
// all at once do not wait for a check each.
//
// Each client address has its own queue, and the threads serve the queues round-robin, so a flood from one address delays
// another address by one check. When `waiting_max` checks wait, the longest queue loses its newest. A check whose client has
// disconnected is dropped if others wait. Every dropped check is answered with `overloaded`.
//
// Owns      the threads, and who logged in lately. Never writes a password anywhere.
// Threads   `check` and `hash` from any; they never wait. Answers come on one of its threads, or on the asker's. After
//           `stop`, nobody is answered any more.
#pragma once

#include "access/login_origin.hpp"
#include "access/password.hpp"
#include "base/processors.hpp"
#include "broker/interfaces/catalog_port.hpp"

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {

class password_checker {
public:
  static constexpr std::size_t waiting_max = 1000;

  enum class verdict : std::uint8_t { accepted, refused, overloaded };
  using check_answer = std::function<void(verdict)>;
  using hash_answer = std::function<void(result<password_hash>)>;

  // Gives the users as they are now, on any thread.
  using user_source = std::function<access_registry_ptr()>;

  // Without a thread, it does everything at once: of a test's node, where nothing runs beside.
  // New passwords are hashed by `how`.
  password_checker(user_source users, password_cost cost, password_hash::scheme how, bool with_thread,
                   unsigned thread_count = processors_at_hand() / 2);
  ~password_checker() { stop(); }
  password_checker(const password_checker&) = delete;
  password_checker& operator=(const password_checker&) = delete;

  // Costs the same time whether the user is there or not.
  void check(std::string user, secret password, check_answer answer, login_origin from = {});
  // Hashes a new password, by another scheme if one is named.
  void hash(secret password, std::optional<password_hash::scheme> how, hash_answer answer);
  void stop();

private:
  struct task {
    std::string user{};
    secret password{};
    check_answer checked{};  // either of them
    hash_answer hashed{};
    password_hash::scheme how{};  // it is hashed
    login_origin from{};
  };

  void enter(task t);
  static void drop(const task& t);
  // The caller of these three holds `mutex_`, and answers the tasks in `dropped` after releasing it.
  void take_abandoned(std::vector<task>& dropped);
  // Returns false if the queue of `address` is among the longest, so that its new task has to be dropped.
  bool make_room_for(const std::string& address, std::vector<task>& dropped);
  [[nodiscard]] task take_next();
  void work();
  void run(task& t);
  [[nodiscard]] bool is_known(const std::string& user, const secret& password);

  // fixed after construction
  user_source users_;
  password_cost cost_;
  password_hash::scheme how_;
  bool with_thread_;

  std::mutex cache_mutex_;
  login_cache cache_;

  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::map<std::string, std::deque<task>> waiting_;  // By address. No queue is empty.
  std::size_t waiting_count_ = 0;
  std::string served_last_;
  bool stopping_ = false;

  std::vector<std::thread> threads_;
};

}  // namespace posthorn
