// A service that uses every option of `posthorn::run`. Its replies show the settings, and its hooks print a line.
#include "greeter.capnp.h"

#include <posthorn/node.hpp>
#include <posthorn/run.hpp>

#include <iostream>
#include <sstream>
#include <stdexcept>

namespace {

struct greeter {
  std::string word = "hello", token, failure;
  std::uint8_t times = 1;
  bool is_loud = false;
  double rate = 0.5;
  std::chrono::milliseconds pause{1000};
  std::vector<std::string> names;
  int start_count = 0;
  std::unique_ptr<posthorn::queue_consumer> exit_requests;

  [[nodiscard]] posthorn::result<posthorn::service> make_service() const {
    if (failure == "service") return posthorn::refused("the service is broken");
    std::ostringstream all;
    all << word << ' ' << int{times} << ' ' << is_loud << ' ' << rate << ' ' << pause.count() << ' '
        << names.size() << ' ' << token;
    const auto greet = [text = all.str()](posthorn::turn<Visits>& turn, Greet::Reader) {
      turn.state().setCount(turn.state().getCount() + 1);
      turn.reply<Greeting>([&](auto out) {
        out.setText(text);
        out.setCount(turn.state().getCount());
      });
    };
    return posthorn::service("greetings")
        .shards(1)
        .with(posthorn::durable<Visits>("greeter").on<Greet>(greet));
  }

  posthorn::result<void> start(posthorn::node& node) {
    std::cout << "hook: start" << std::endl;
    if (++start_count == 1 && failure == "once") return posthorn::overloaded("it is too early");
    if (auto declared = node.declare_queue("exit"); !declared) return declared;
    auto consumer = node.consume<Greet>("exit", 1, [&node](auto, auto&) { node.stop(); });
    if (!consumer) return consumer.error();
    exit_requests = std::move(*consumer);
    if (failure == "start") throw std::runtime_error{"the start is broken"};
    if (failure == "exit") return node.send<Greet>("exit").get();
    return node.add(posthorn::router("front", posthorn::routing::round_robin).over({"greeter/1"}));
  }

  void stop() {
    exit_requests.reset();
    std::cout << "hook: stop\n";  // `run` has to flush this before a restart.
  }
};

}  // namespace

int main(int argc, char** argv) {
  greeter own;
  const posthorn::run_options options{
      .version = "1.2",
      .settings = {{"word", own.word, "the greeting"},
                   {"times", own.times, "an integer"},
                   {"loud", own.is_loud, "a switch"},
                   {"rate", own.rate, "a number"},
                   {"pause", own.pause, "a duration"},
                   {"names", own.names, "a list"},
                   {"failure", own.failure, "the step that fails"},
                   posthorn::app_setting("token", own.token, "a secret").secret().required()},
      .defaults = {{"amqp.heartbeat", "17"}},
      .on_start = [&own](posthorn::node& node) { return own.start(node); },
      .on_stop = [&own] { own.stop(); }};
  const auto make_service = [&own] { return own.make_service(); };
  return posthorn::run(argc, argv, make_service, options);
}
