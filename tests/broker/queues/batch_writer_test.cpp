// The dialogue of a mailbox with its journal, for each answer that a journal gives.
#include "broker/queues/writing/batch_writer.hpp"

#include "tests/broker/journal/fake_journal.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace batch_writer_test {

using namespace posthorn;
using namespace posthorn::probed;
using namespace std::chrono_literals;

namespace {

using answer = fake_journal::answer;
using texts = std::vector<std::string>;

// The mailbox of a test: it notes the answers of its journal, and keeps what was not written.
class noting_logic final : public mailbox_logic {
public:
  explicit noting_logic(queue_port& port) : writer{port} {}

  void begin(worker_actor::pointer self, bool) override { writer.begin(self); }
  void on(queue_message& message) override {
    if (std::holds_alternative<journal_written>(message)) {
      if (writer.on_written()) heard.emplace_back("written");
    } else if (auto* unwritten = std::get_if<journal_unwritten>(&message)) {
      if (!writer.on_unwritten(*unwritten, next)) return;
      heard.push_back("unwritten " + std::to_string(unwritten->batch.appends.size()));
      left = std::move(unwritten->batch);
      writer.try_later();
    } else if (std::holds_alternative<journal_lead_lost>(message)) {
      heard.emplace_back("lead lost");
      writer.on_lead_lost();
    } else if (const auto* finish = std::get_if<finish_queue>(&message)) {
      heard.emplace_back(writer.finish(*finish) ? "finish" : "finish another");
    }
  }
  void discard(queue_message&) override {}
  void on_idle() override {}
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) writer.on_tick();
  }
  void on_down(const caf::down_msg&) override {}

  batch_writer writer;
  outgoing next;
  journal_batch left;
  texts heard;
};

class writer_bench {
public:
  writer_bench() {
    auto& node = b.node.broker().context();
    fake = &fake_journal::in_front_of(node);
    port->id = node_context::next_id<mailbox_id>(node.last_mailbox);
    port->durable = true;
    port->described = "the mailbox of a test";
    port->origin = std::make_unique<const queue_origin>(queue_origin{node, *node.journal, {}, "test"});
    auto made = std::make_unique<noting_logic>(*port);
    logic = made.get();
    port->state = std::move(made);
    worker = start_worker(node.system, port);
    b.node.run();
  }
  ~writer_bench() {
    caf::anon_send_exit(worker, caf::exit_reason::user_shutdown);
    b.node.run();
    port->abandon();
  }
  writer_bench(const writer_bench&) = delete;
  writer_bench& operator=(const writer_bench&) = delete;

  static journal_batch batch_of(std::size_t count, std::uint64_t first = 1) {
    journal_batch out;
    for (std::size_t n = 0; n < count; ++n) out.appends.push_back({{first + n}, message_of("text", true)});
    return out;
  }
  texts heard() {
    b.node.run();
    return std::exchange(logic->heard, {});
  }

  virtual_broker b;
  fake_journal* fake = nullptr;
  std::shared_ptr<queue_port> port = std::make_shared<queue_port>();
  noting_logic* logic = nullptr;
  caf::actor worker;
};

}  // namespace

TEST_CASE("a mailbox writes one batch at a time, and others get what is theirs with it", "[journal]") {
  writer_bench w;
  auto& writer = w.logic->writer;
  const auto other = w.b.declare("other");
  outgoing to_others;
  REQUIRE(to_others.add(other->origin->journal, *other, message_of("a copy", true), w.b.node.now()));
  CHECK(writer.is_free());
  writer.write(writer_bench::batch_of(2), std::move(to_others));
  CHECK_FALSE(writer.is_free());
  CHECK(other->ready == 0);
  CHECK(w.heard() == texts{"written"});
  CHECK(writer.is_free());
  CHECK(other->ready == 1);
  CHECK(writer.load({{{1}, {2}}, 10, 1000}).size() == 2);
  // An answer that comes twice means nothing.
  w.port->post(journal_written{});
  CHECK(w.heard().empty());
}

TEST_CASE("what a journal had no room for is written again a moment later, and in its order", "[journal]") {
  writer_bench w;
  auto& [writer, next, left, heard] = *w.logic;
  const auto other = w.b.declare("other");
  const auto copy = [&](const char* text, outgoing& to) {
    REQUIRE(to.add(other->origin->journal, *other, message_of(text, true), w.b.node.now()));
  };
  w.fake->next = {answer::unwritten};
  outgoing first;
  copy("first", first);
  writer.write(writer_bench::batch_of(3), std::move(first));
  copy("second", next);
  CHECK(w.heard() == texts{"unwritten 3"});
  CHECK(writer.is_waiting());
  CHECK(other->ready == 0);
  w.b.node.advance(1s);
  REQUIRE(writer.is_free());
  REQUIRE(next.writes.transfers.size() == 2);
  writer.write(std::move(left), std::exchange(next, {}));
  CHECK(w.heard() == texts{"written"});
  w.b.consume_from(other);
  CHECK(bodies_of(w.b.taken()) == texts{"first", "second"});
}

TEST_CASE("what others had of a batch does not go to them again with what is left of it", "[journal]") {
  writer_bench w;
  auto& [writer, next, left, heard] = *w.logic;
  const auto other = w.b.declare("other");
  w.fake->next = {answer::only_appends_unwritten};
  outgoing copies;
  REQUIRE(copies.add(other->origin->journal, *other, message_of("a copy", true), w.b.node.now()));
  writer.write(writer_bench::batch_of(3), std::move(copies));
  CHECK(w.heard() == texts{"unwritten 3"});
  CHECK(other->ready == 1);
  CHECK(next.empty());
}

TEST_CASE("an actor whose mailbox another node leads ends, and closes its port", "[journal]") {
  writer_bench w;
  w.fake->next = {answer::lead_lost};
  w.logic->writer.write(writer_bench::batch_of(1));
  w.port->post(journal_written{});  // nobody hears this any more
  CHECK(w.heard() == texts{"lead lost"});
  CHECK(w.port->is_closed());
}

TEST_CASE("only the actor that is asked to finish does", "[journal]") {
  writer_bench w;
  w.port->post(finish_queue{w.b.c->handle.address()});
  CHECK(w.heard() == texts{"finish another"});
  CHECK_FALSE(w.logic->writer.is_finishing());
  w.port->post(finish_queue{w.worker.address()});
  CHECK(w.heard() == texts{"finish"});
  CHECK(w.logic->writer.is_finishing());
}

}  // namespace batch_writer_test
