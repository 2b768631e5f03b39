// One node of a cluster, whose actors are steered by lines that you type. See README.md.
#include "console.capnp.h"

#include <posthorn/posthorn.hpp>
#include <posthorn/supervision.hpp>

#include <caf/event_based_actor.hpp>
#include <caf/scoped_actor.hpp>

#include <charconv>
#include <cstdio>
#include <iostream>
#include <map>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using turn = posthorn::turn<console::Tally>;

constexpr posthorn::actor_handle<void(console::Count), void(console::Number), console::Tally(console::Show)>
    source{"source"};
constexpr posthorn::actor_handle<console::Number(console::Number), console::Tally(console::Show)> sink{
    "sink"};

// Any thread may print a line.
void say(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

template <class T>
T checked(posthorn::result<T> outcome) {
  if (!outcome) throw std::runtime_error{outcome.error().text};
  if constexpr (!std::is_void_v<T>) return std::move(*outcome);
}

template <class Number>
Number number_in(const std::string& text) {
  Number out = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  if (read.ec != std::errc{} || *read.ptr != '\0')
    throw std::runtime_error{"give a number instead of '" + text + "'"};
  return out;
}

// ---- the actors: nothing in them says on which node the others are

void on_count(turn& t, console::Count::Reader count) {
  const auto next = t.state().getSent() + 1;
  if (next > count.getUpTo()) return;
  t.state().setSent(next);
  t.send<console::Number>(sink[t.id()], [&](auto number) { number.setValue(next); });
  t.send<console::Count>(source[t.id()], [&](auto again) { again.setUpTo(count.getUpTo()); });
}

void on_number(turn& t, console::Number::Reader number) {
  auto mine = t.state();
  mine.setReceived(mine.getReceived() + 1);
  if (number.getValue() != mine.getReceived()) mine.setMisplaced(mine.getMisplaced() + 1);
}

void on_show(turn& t, console::Show::Reader) { t.reply(t.state()); }

posthorn::durable<console::Tally> kind_named(const std::string& name) {
  if (name == source.name()) {
    return posthorn::durable<console::Tally>(source)
        .on<console::Show>(on_show)
        .on<console::Count>(on_count)
        .on<console::Number>(on_number);
  }
  if (name != sink.name()) throw std::runtime_error{"the kinds are `source` and `sink`"};
  return posthorn::durable<console::Tally>(sink).on<console::Show>(on_show).on<console::Number>(
      [](turn& t, console::Number::Reader number) {
        on_number(t, number);
        t.reply(number);
      });
}

caf::behavior echo(caf::event_based_actor* self, const std::string& node) {
  return {[self, node](const std::string& word) {
    say("* heard " + word);
    if (word == "fail") self->quit(caf::make_error(caf::sec::runtime_error, "it was told to fail"));
    return word + " from " + node;
  }};
}

// ---- the commands

std::string text_of(console::Tally::Reader tally) {
  return "sent " + std::to_string(tally.getSent()) + " received " + std::to_string(tally.getReceived()) +
         " misplaced " + std::to_string(tally.getMisplaced());
}

// The user types the names of actors and queues, so these calls take strings and not handles.
class commands {
public:
  commands(posthorn::node& node, std::string node_name) : node_{node}, node_name_{std::move(node_name)} {}

  std::string run(const std::string& verb, const std::string& name, const std::string& more) {
    const auto start_echo = [here = node_name_](caf::actor_system& system) {
      return system.spawn(echo, here);
    };
    if (verb == "add") {
      checked(node_.add(kind_named(name)));
    } else if (verb == "count") {
      checked(
          node_.send<console::Count>(name, [&](auto m) { m.setUpTo(number_in<std::uint64_t>(more)); }).get());
    } else if (verb == "send") {
      checked(node_.send<console::Number>(name, [&](auto m) { m.setValue(number_in<std::uint64_t>(more)); })
                  .get());
    } else if (verb == "ask") {
      return text_of(checked(node_.ask<console::Show, console::Tally>(name, 20s))->get());
    } else if (verb == "state") {
      return text_of(checked(node_.state_of<console::Tally>(name))->get());
    } else if (verb == "list") {
      std::string all = "found";
      for (const auto& one : checked(node_.find_actors(name))) all += " " + one;
      return all;
    } else if (verb == "consume") {
      consumers_.push_back(
          checked(node_.consume<console::Number>(name, 10, [](auto number, posthorn::held_message&) {
            say("* took " + std::to_string(number.getValue()));
          })));
    } else if (verb == "offer") {
      checked(node_.offer("echo", [start_echo](caf::actor_system& system, std::uint64_t fence) {
        if (fence != 0) say("* runs the singleton with fence " + std::to_string(fence));
        return start_echo(system);
      }));
    } else if (verb == "singleton") {
      checked(node_.supervise(
          posthorn::group(name).intensity(10, 60s).with({"echo", posthorn::singleton{"echo"}})));
    } else if (verb == "supervise") {
      const auto child = more.empty() ? posthorn::child("echo", start_echo)
                                      : posthorn::child("echo", posthorn::on_node{more, "echo"});
      checked(node_.supervise(posthorn::group(name).intensity(10, 60s).with(child)));
    } else if (verb == "tell") {
      caf::anon_send(actor_at(name), more);
    } else if (verb == "request") {
      return request(actor_at(name), more);
    } else if (verb == "watch") {
      watches_.push_back(node_.on_event(print, {.below = name}));
    } else {
      throw std::runtime_error{
          "the commands are add, count, send, ask, state, list, consume, offer, supervise, singleton, tell, "
          "request and watch"};
    }
    return "done";
  }

private:
  static void print(const posthorn::event& e) {
    say("* " + (e.node.empty() ? "" : e.node + ":") + e.path + " " + std::string{to_string(e.kind)} +
        (e.why.reason.empty() ? "" : ": " + e.why.reason));
  }

  // A path is looked up once: its reference outlasts restarts of the actor and of its node.
  caf::actor actor_at(const std::string& path) {
    if (!references_.contains(path)) references_.emplace(path, checked(node_.find_actor(path)));
    if (auto now = references_.at(path).get()) return now;
    throw std::runtime_error{references_.at(path).path() + " does not run just now"};
  }

  std::string request(const caf::actor& to, const std::string& word) {
    std::string out;
    const caf::scoped_actor self{node_.system()};
    self->request(to, 20s, word)
        .receive([&](const std::string& answer) { out = answer; },
                 [&](const caf::error& why) { out = "error: " + to_string(why); });
    return out;
  }

  posthorn::node& node_;
  std::string node_name_;
  std::map<std::string, posthorn::actor_reference> references_;
  std::vector<posthorn::subscription> watches_;
  std::vector<std::unique_ptr<posthorn::queue_consumer>> consumers_;
};

}  // namespace

int main(int argc, char** argv) try {
  if (argc < 6) {
    const bool wants_help = argc == 2 && std::string_view{argv[1]} == "--help";
    (wants_help ? std::cout : std::cerr)
        << "usage: console NAME DATA-DIRECTORY SECRET-FILE HTTP-PORT OWN-ADDRESS [OTHER-ADDRESS...]\n";
    return wants_help ? 0 : 2;
  }
  const auto port = number_in<std::uint16_t>(argv[4]);
  const auto node = checked(
      posthorn::node::start({.node_name = argv[1], .data_directory = argv[2]},
                            {.listen = argv[5], .nodes = {argv + 5, argv + argc}, .secret_file = argv[3]}));
  const auto server = checked(posthorn::listen_for_http(*node, {.host = "127.0.0.1", .port = port}));
  commands typed{*node, argv[1]};
  say("* ready");
  for (std::string line; std::getline(std::cin, line);) {
    std::string verb, name, more;
    std::istringstream{line} >> verb >> name >> more;
    try {
      if (!verb.empty()) say(typed.run(verb, name, more));
    } catch (const std::runtime_error& why) {
      say(std::string{"error: "} + why.what());
    }
  }
} catch (const std::exception& why) {
  std::cerr << "console: " << why.what() << '\n';
  return 1;
}
