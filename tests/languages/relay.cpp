// The C++ kinds of tests/e2e/workers/languages.py. Each adds its name to the trail of a baton.
//
// usage: relay                          as a worker
//        relay DIRECTORY PORT HTTP_PORT  in a node of its own
#include "relay.capnp.h"

#include "posthorn/listen.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/workflow_kind.hpp"

#include <unistd.h>

namespace {

using namespace std::chrono_literals;

auto copy_of(PassOn::Reader baton, const char* mark = "") {
  return [baton, mark](PassOn::Builder to) {
    to.setBig(baton.getBig());
    to.setBlob(baton.getBlob());
    to.setTrail(std::string{baton.getTrail().cStr()} + mark);
  };
}

posthorn::flow<PassOn> child(posthorn::workflow&, PassOn::Reader baton) {
  co_return copy_of(baton, " cpp-child");
}

posthorn::flow<PassOn> parent(posthorn::workflow& w, Trip::Reader trip) {
  const std::string language = trip.getLanguage();
  auto asked = co_await w.ask<PassOn, PassOn>(language + "-actor/1", 1min, copy_of(trip.getBaton()));
  if (!asked) co_return w.fail(asked.reason());
  auto called = co_await w.call<PassOn, PassOn>(language + "-activity", copy_of(*asked));
  if (!called) co_return w.fail(called.reason());
  auto last = co_await w.child<PassOn, PassOn>(language + "-child", copy_of(*called));
  if (!last) co_return w.fail(last.reason());
  co_return last;
}

auto actor() {
  using turn = posthorn::turn<Waiting>;
  return posthorn::durable<Waiting>("cpp-actor")
      .on<PassOn>([](turn& t, PassOn::Reader baton) {
        if (baton.getBig() == 0) return t.reject("no number");
        t.reply<PassOn>(copy_of(baton, " cpp-actor"));
      })
      .on<Trip>([](turn& t, Trip::Reader trip) {
        t.state().setCaller(t.defer());
        t.ask<PassOn, Late>(std::string{trip.getLanguage().cStr()} + "-actor/1", 1min,
                            copy_of(trip.getBaton()));
      })
      .on<Passed>([](turn& t, Passed::Reader answer) {
        t.reply<Passed>(t.state().getCaller().cStr(), [&](auto out) { out.setTrail(answer.getTrail()); });
      })
      .alias<Passed>("posthorn.result")
      .on<Late>([](turn&, Late::Reader) {});
}

void activity(posthorn::activity_call&, PassOn::Reader baton, PassOn::Builder out) {
  copy_of(baton, " cpp-activity")(out);
}

}  // namespace

int main(int count, char** arguments) {
  const auto relay =
      posthorn::service("cpp").with(actor(), posthorn::activity<PassOn, PassOn>("cpp-activity", activity),
                                    posthorn::workflow_kind<PassOn, PassOn>("cpp-child", child),
                                    posthorn::workflow_kind<Trip, PassOn>("cpp-parent", parent));
  if (count < 4) {
    posthorn::serve({}, relay).value();
    return 0;
  }
  const auto port = [arguments](int at) { return static_cast<std::uint16_t>(std::stoi(arguments[at])); };
  const auto node = posthorn::node::start({.data_directory = arguments[1]}).value();
  node->add(relay).value();
  const auto amqp =
      posthorn::listen_for_amqp(*node, {.port = port(2), .protocols = {posthorn::worker_protocol()}}).value();
  const auto http = posthorn::listen_for_http(*node, {.host = "127.0.0.1", .port = port(3)}).value();
  ::pause();
}
