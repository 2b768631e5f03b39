// The idempotency keys of steps, in a store and in its backup.
#include "tests/durable/workflows/saga.hpp"
#include "tests/persist/scratch.hpp"

#include <set>

namespace step_keys_test {

using namespace saga;

flow<Balance> charge(workflow& w) { co_return co_await w.call<Deposit, Balance>("card", amount(1)); }

flow<Balance> charge_later(workflow& w, Deposit::Reader) {
  co_await w.sleep(1h);
  co_return co_await charge(w);
}

struct backup {
  // Returns the keys that the bank has seen while the node ran in this folder.
  std::set<std::string> run_in(const char* folder, const std::function<void(test_node&)>& work) {
    std::set<std::string> keys;
    test_node node{{.seed = ++seed, .directory = place.path() / folder, .start_at = now}};
    node.add(
        activity<Deposit, Balance>("card", [&](activity_call& call, Deposit::Reader,
                                               Balance::Builder) { keys.insert(call.idempotency_key()); }),
        workflow_kind<Deposit, Balance>("run", code).retention(1min),
        workflow_kind<Deposit, Balance>("child", charge_later));
    work(node);
    now = node.now();
    return keys;
  }
  void start_and_copy() {
    run_in("first", [](test_node& node) {
      for (const auto* name : {"run/1", "run/2"}) node.send<Deposit>(name, amount(1));
      node.advance(1s);
    });
    std::filesystem::copy(place.path() / "first", place.path() / "restored");
  }
  static void wait(test_node& node) { node.advance(5h); }

  world::workflow_code code;
  const scratch_directory place;
  std::uint64_t seed = 0;
  std::int64_t now = test_settings{}.start_at;
};

TEST_CASE_METHOD(backup, "a restored run repeats its steps with their keys", "[workflow][keys]") {
  SECTION("a call") { code = charge_later; }
  SECTION("a child without an id") {
    code = [](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_await w.sleep(1h);
      co_return co_await w.child<Deposit, Balance>("child/", amount(1));
    };
  }
  SECTION("after it has continued as new") {
    code = [](workflow& w, Deposit::Reader in) -> flow<Balance> {
      if (in.getAmount() == 2) co_return co_await charge(w);
      co_await w.sleep(1h);
      co_return w.continue_as_new<Deposit>(amount(2));
    };
  }
  SECTION("after a timeout") {
    code = [](workflow& w, Deposit::Reader) -> flow<Balance> {
      if (const auto stop = co_await w.signal<Remind>().within(1h)) co_return amount(0);
      co_return co_await charge(w);
    };
  }
  start_and_copy();
  const auto first = run_in("first", wait);
  CHECK(first.size() == 2);
  CHECK(run_in("restored", wait) == first);
}

TEST_CASE_METHOD(backup, "a restored run that gets another value has other keys", "[workflow][keys]") {
  code = [](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.signal<Remind>();
    co_return co_await charge(w);
  };
  start_and_copy();
  std::filesystem::copy(place.path() / "first", place.path() / "other");
  const auto signal = [](std::int64_t value) {
    return [value](test_node& node) {
      node.send<Remind>("run/1", amount(value));
      node.advance(1s);
    };
  };
  const auto first = run_in("first", signal(5));
  CHECK(first.size() == 1);
  CHECK(run_in("restored", signal(5)) == first);
  const auto other = run_in("other", signal(6));
  CHECK(other.size() == 1);
  CHECK(other != first);
}

TEST_CASE_METHOD(backup, "runs with the same name and input share no key", "[workflow][keys]") {
  code = [](workflow& w, Deposit::Reader) -> flow<Balance> {
    for (int n = 0; n < 2; ++n) (void)(co_await charge(w)).reason();
    co_return co_await w.child<Deposit, Balance>("child/1", amount(1)).reuse(id_reuse::start_new);
  };
  const auto keys = run_in("first", [](test_node& node) {
    for (int n = 0; n < 2; ++n) {
      node.send<Deposit>("run/1", amount(1));
      wait(node);
    }
  });
  CHECK(keys.size() == 6);
}

}  // namespace step_keys_test
