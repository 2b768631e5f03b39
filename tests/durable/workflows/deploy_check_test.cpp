// The export of histories, the check before a deploy, and the typed requests to runs.
#include "posthorn/deploy_check.hpp"
#include "durable/workflows/export_format.hpp"
#include "tests/durable/workflows/saga.hpp"

namespace deploy_check_test {

using namespace saga;

// The release 2 adds a step with a guard, and the release 3 adds it without one.
auto release(int number) {
  return [number](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (number == 3 || (number == 2 && w.version("mail", 1) == 1)) w.send<Announce>("seat/1");
    w.on_failure<Transfer>("seat/1", amount(1));
    const auto paid = co_await w.call<Deposit, Balance>("card", amount(in.getAmount()));
    co_await w.sleep(1h);
    co_return paid;
  };
}

deploy_report check(const std::string& text, int number, const char* kind = "run") {
  return check_exported_runs(
      text, service("shop").with(seats(), workflow_kind<Deposit, Balance>(kind, release(number))));
}

TEST_CASE_METHOD(world, "a check names the runs that a deploy stops, and the versions in use", "[workflow]") {
  add(release(1));
  start();
  deploy(release(2));
  start(1, "run/2");
  start(1, "run/3");
  node.cancel_run("run/3");
  node.advance(1s);
  std::string text;
  for (const auto* const name : {"run/1", "run/2", "run/3"}) text += node.export_run(name).value();
  CHECK(check(text, 1).passed());
  CHECK(check(text, 2).text() ==
        "run: version 0 of 'mail' is used by 1 open run\nrun: version 1 of 'mail' is used by 1 open run\n"
        "3 passed, 0 would stop, 0 not checked\n");
  const auto report = check(text, 3);
  CHECK_FALSE(report.passed());
  REQUIRE(report.stopping.size() == 1);
  CHECK(charges == 3);
  deploy(release(3));
  node.advance(2h);
  const auto& reason = report.stopping[0].reason;
  CHECK_THAT(reason, ContainsSubstring("deploy_check_test.cpp:13)"));
  CHECK_THAT(stop_reason(),
             ContainsSubstring("'run/1' has stopped: " + reason.substr(0, reason.find(" | at "))));
  CHECK(field("state", "run/2") == "completed");
}

TEST_CASE_METHOD(world, "a run that cannot be read never passes a check", "[workflow]") {
  add(release(1));
  start();
  auto text = node.export_run("run/1").value();
  REQUIRE(check(text, 1).passed());
  for (const auto size : {std::size_t{0}, text.size() / 2, text.find('\n') + 1})
    CHECK_FALSE(check(text.substr(0, size), 1).passed());
  CHECK_FALSE(check(text.substr(text.find('\n')), 1).passed());
  CHECK(check(text, 1, "other").unchecked.size() == 1);
  CHECK(check("{\"name\":\"run/1\",\"error\":\"busy\"}\n{\"exported\":1}", 1).unchecked.size() == 1);
  text.replace(text.rfind(R"("data":")") + 8, 4, "////");
  CHECK_THAT(check(text, 1).text(), ContainsSubstring("run/1 was not checked: a value of step 2 is damaged"));
  CHECK(node.export_run("run/2").error().detail == error_detail::not_found);
}

TEST_CASE_METHOD(world, "an export starts again if the history is replaced between its pages", "[workflow]") {
  add(release(1));
  start();
  const auto text = node.export_run("run/1").value();
  auto run = workflows::export_reader{}.add_line(text.substr(0, text.find('\n'))).value().value();
  workflows::page_collector pages;
  CHECK_FALSE(pages.add(workflows::history_page(run, 0, 1)).value());
  run.execution = "another";
  for (std::size_t from = 0; from < run.entries.size(); ++from)
    CHECK(pages.add(workflows::history_page(run, from, 1)).value() == (from + 1 == run.entries.size()));
  CHECK(check(pages.take_export(), 1).passed_count == 1);
}

flow<> keep_sum(workflow& w, Deposit::Reader in) {
  for (auto sum = in.getAmount();;) {
    auto asked = co_await w.update<Transfer, Balance>();
    if (asked->getAmount() < 0) {
      asked.refuse("too little");
      continue;
    }
    w.send<Transfer>("seat/1", amount(asked->getAmount()));
    asked.reply(amount(sum += asked->getAmount()));
  }
}

TEST_CASE_METHOD(world, "a program starts, updates and resets a run", "[workflow]") {
  node.add(workflow_kind<Deposit>("sum", keep_sum).signals<Announce>().update<Transfer, Balance>());
  const auto update = [this](int by, const char* key) {
    return node.update_run<Transfer, Balance>("sum/1", amount(by), {.key = key});
  };
  CHECK(update(1, "").error().detail == error_detail::not_found);
  CHECK(node.update_with_start<Deposit, Transfer, Balance>("sum/1", amount(10), amount(1))
            .value()
            ->get()
            .getAmount() == 11);
  CHECK_FALSE(node.start_run<Deposit>("sum/1", amount(11), {.reuse = id_reuse::join}).value());
  CHECK_THAT(node.start_run<Deposit>("sum/1", amount(11)).error().text, ContainsSubstring("another input"));
  CHECK(node.signal_with_start<Deposit, Announce>("sum/2").value());
  const auto stale = node.plan_reset("sum/1", 1).value();
  for (int round = 0; round < 2; ++round) CHECK(update(2, "k").value()->get().getAmount() == 13);
  CHECK_THAT(update(3, "k").error().text, ContainsSubstring("another message"));
  CHECK(update(-1, "").error().text == "too little");
  CHECK_THAT(node.reset_run(stale).error().text, ContainsSubstring("has changed"));
  const auto plan = node.plan_reset("sum/1", 4).value();
  REQUIRE(plan.repeated.size() == 1);
  CHECK(plan.repeated[0].name == "seat/1");
  CHECK(node.reset_run(plan).has_value());
  node.advance(1s);
  CHECK(digits() == 122);
}

}  // namespace deploy_check_test
