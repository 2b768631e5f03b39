#include "broker/auth/password_checker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace password_checker_test {

using namespace posthorn;
using verdict = password_checker::verdict;

namespace {

// Its thread is held in the answer to a first check until `release`, so that all later checks wait.
struct held_checker {
  held_checker() {
    checker.check("first", secret{"wrong"}, [this](verdict) {
      is_held.set_value();
      goes_on.get_future().wait();
    });
    is_held.get_future().wait();
  }

  void check(const std::string& address, bool is_gone = false) {
    checker.check("nobody", secret{"wrong"},
                  [this, address](verdict given) {
                    const std::lock_guard lock{mutex};
                    (given == verdict::overloaded ? dropped : checked).push_back(address);
                    if (address == "good") is_done.set_value();
                  },
                  {address, [is_gone] { return is_gone; }});
  }

  // Returns when the check from the address "good" is answered.
  void release() {
    goes_on.set_value();
    is_done.get_future().wait();
    checker.stop();
  }

  std::promise<void> is_held, goes_on, is_done;
  std::mutex mutex;
  std::vector<std::string> checked, dropped;
  password_checker checker{[users = std::make_shared<const access_registry>()] { return users; },
                           {1, 8192},
                           password_hash::scheme::argon2id,
                           true,
                           1};
};

}  // namespace

TEST_CASE("a flood of logins from one address delays another address by one check", "[actors]") {
  held_checker held;
  for (std::size_t count = 0; count < password_checker::waiting_max + 1; ++count) held.check("flood");
  held.check("good");
  held.release();
  CHECK(held.dropped == std::vector<std::string>{"flood", "flood"});
  CHECK(std::find(held.checked.begin(), held.checked.end(), "good") - held.checked.begin() == 1);
}

TEST_CASE("logins whose clients have gone are dropped unchecked", "[actors]") {
  held_checker held;
  for (int count = 0; count < 900; ++count) held.check("gone" + std::to_string(count), true);
  held.check("good");
  held.release();
  CHECK(held.checked == std::vector<std::string>{"good"});
  CHECK(held.dropped.size() == 900);
}

TEST_CASE("a lone login is checked even if its client has closed the sending half", "[actors]") {
  held_checker held;
  held.check("good", true);
  held.release();
  CHECK(held.checked == std::vector<std::string>{"good"});
}

}  // namespace password_checker_test
