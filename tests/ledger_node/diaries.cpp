#include "tests/ledger_node/diaries.hpp"

#include "posthorn/actor_map.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/ledger_node/ledger.capnp.h"

#include <cstdlib>
#include <stdexcept>

namespace {

using namespace std::chrono_literals;
using ledger::Diary, ledger::Show, ledger::Words;
using diary_turn = posthorn::turn<Diary>;

auto words_of(capnp::Text::Reader text) {
  return [text](Words::Builder out) { out.setText(text); };
}

void write_diary(diary_turn& t, Diary::Reader given) {
  t.state().setState(given.getState());
  t.state().setIndex(given.getIndex());
  t.map<Words>("pages").put("first", words_of(given.getMap()));
  t.remind<Words>("soon", 1ms, words_of(given.getReminder()));
  t.remind<Words>("tomorrow", 24h, words_of(given.getReminder()));
  t.send<Words>("chronicle/" + std::string{t.id()}, words_of(given.getEvent()));
  t.reply<Words>(words_of(given.getReply()));
}

// The first failure is a supervision event, and the second makes a dead letter.
void fail_diary(diary_turn& t, ledger::Failure::Reader failure) {
  if (failure.getAborts()) std::abort();
  if (t.attempts() == 0) throw std::runtime_error{failure.getText().cStr()};
  throw posthorn::permanent_failure{failure.getText().cStr()};
}

auto diaries() {
  return posthorn::durable<Diary>("diary")
      .idle_after(100ms)
      .on<Diary>(write_diary)
      .on<Words>([](diary_turn& t, Words::Reader due) { t.state().setReminder(due.getText()); })
      .on<ledger::Failure>(fail_diary)
      .query<Show, Diary>([](auto diary, auto, auto out) {
        out.setState(diary.state().getState());
        out.setReminder(diary.state().getReminder());
        if (const auto page = diary.template map<Words>("pages").get("first"))
          out.setMap(page->get().getText());
      })
      .index("index", [](auto diary) { return std::string{diary.getIndex().cStr()}; })
      .changes_to("diaries", posthorn::body_format::json);
}

auto chronicles() {
  using chronicle_turn = posthorn::turn<Words>;
  return posthorn::durable<Words>("chronicle")
      .idle_after(100ms)
      .on<Words>([](chronicle_turn& t, Words::Reader words) { t.record<Words>(words_of(words.getText())); })
      .on_event<Words>([](Words::Builder state, Words::Reader event) { state.setText(event.getText()); })
      .query<Show, Words>([](auto chronicle, auto, auto out) { out.setText(chronicle.state().getText()); })
      .keep_events(true);
}

posthorn::flow<Words> review(posthorn::workflow& w, Words::Reader input) {
  w.on_failure<Words>("chronicle/undone", words_of(input.getText()));
  const auto echo = co_await w.call<Words, Words>("echo", words_of(input.getText()));
  const auto verdict = co_await w.signal<ledger::Effect>();
  if (!verdict) co_return w.fail("no verdict");
  co_return echo;
}

}  // namespace

posthorn::service diary_service() {
  const posthorn::activity<Words, Words> echo{"echo",
                                              [](auto&, auto in, auto out) { out.setText(in.getText()); }};
  return posthorn::service("diaries").shards(1).with(
      diaries(), chronicles(), posthorn::workflow_kind<Words, Words>("review", review).idle_after(100ms),
      echo);
}
