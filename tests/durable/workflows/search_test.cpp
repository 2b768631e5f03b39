// Searches and jobs through the C++ library.
#include "broker/broker.hpp"
#include "posthorn/run_search.hpp"

#include "broker/node_context.hpp"
#include "durable/turns/run_indexing.hpp"
#include "tests/durable/workflows/outage.hpp"
#include "tests/mailbox/printed_result.hpp"

namespace search_test {

using namespace saga;

flow<Balance> tagged(workflow& w, Deposit::Reader) {
  w.set_attribute("customer", w.id() == "1" ? "anna" : "ben");
  const auto got = co_await w.signal<Remind>();
  if (const auto paid = co_await act(w, "charge"); !paid) co_return paid;
  co_return amount(got->getAmount());
}

TEST_CASE_METHOD(outage, "jobs signal, retry and cancel the runs that a search finds", "[search]") {
  add(tagged);
  start();
  node.advance(1s);
  node.send<Deposit>("run/2");
  node.run();
  const run_search runs{node};
  const run_jobs jobs{node};
  const run_filter all{"run"}, of_anna{"run", {{"customer", "anna"}}}, failed{"run", {}, {"failed"}};
  const auto first = runs.page(all, 1).value();
  CHECK(first.runs.at(0).attributes.at("customer") == "ben");
  CHECK(runs.page(all, 1, first.next).value().runs.at(0).name == "run/1");
  CHECK(runs.count({.workflow = "run", .started_before = first.runs[0].started_at}).value().count == 1);

  refuses = {"charge"};
  CHECK(jobs.signal<Deposit>(all).error().text == "the workflow 'run' has no signal 'Deposit'");
  REQUIRE(jobs.signal<Remind>(of_anna, amount(7)));
  node.advance(1s);
  CHECK(runs.page(failed).value().runs.at(0).ended_at.has_value());
  refuses.clear();
  REQUIRE(jobs.retry(failed));
  node.advance(1s);
  CHECK(done == "charge");

  REQUIRE(jobs.cancel(all, {.id = "last"}));
  node.crash_and_restart();
  node.advance(10s);
  const auto last = jobs.get("last").value();
  CHECK((last.state == "done" && last.matched == 2 && last.done == 1 && last.refused == 1));
  CHECK(last.refusals.at(0).runs.at(0) == "run/1");
  CHECK(jobs.list().value().jobs.size() == 3);

  node.advance(8 * 24h);
  CHECK(runs.count(all).value().count == 0);
  CHECK(jobs.get("last").error().detail == error_detail::not_found);
  CHECK(node.broker().context().store.read_entries({"/actors/posthorn.job/all"}).value().empty());
}

TEST_CASE_METHOD(outage, "a run writes its index entry only if that changes", "[search]") {
  const std::string path = "/actors/run/1";
  actor_entries entries{node.broker().context(), path};
  const auto write_count = [&entries](const run_facts& run) {
    atomic_writes writes;
    update_run_index(run, entries);
    entries.commit_turn(writes);
    return writes.entries.size();
  };
  CHECK(write_count({1, 5, 0, {{"a", "x"}, {"b", "y"}}}) == 1);
  CHECK(write_count({1, 5, 0, {{"a", "x"}, {"b", "y"}}}) == 0);
  CHECK(write_count({1, 5, 0, {{"a", "y"}, {"b", "x"}}}) == 1);
}

}  // namespace search_test
