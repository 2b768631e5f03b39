// posthorn new: a small service of one's own to begin with, which builds, and has a test.
#include "base/version.hpp"
#include "cli/command.hpp"
#include "cli/commands/python_project.hpp"
#include "cli/commands/typescript_project.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

// NAME stands for the name of the service, and SETUP for the command that configures its build.
constexpr std::pair<std::string_view, std::string_view> files[] = {
    {"messages.capnp", R"(@0xf1d2c3b4a5968701;  # one of your own: capnp id

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("messages");

struct Add { amount @0 :Int64; }
struct Show {}

# What a counter knows. New fields come at the end.
struct Counter { sum @0 :Int64; }
)"},
    {"service.hpp", R"(// What the actors of this service do: shared by the program and its test.
#pragma once

#include "messages.capnp.h"

#include <posthorn/slim/durable.hpp>
#include <posthorn/slim/workflow_kind.hpp>

#include <chrono>

inline auto counters() {
  return posthorn::durable<messages::Counter>("counter")
      .shards(12)  // spreads the counters over the nodes of a cluster
      .drop_handled_failures()  // a rejected step of a workflow needs no dead letter: its run has the failure
      .on<messages::Add>([](posthorn::turn<messages::Counter>& turn, messages::Add::Reader add) {
        turn.state().setSum(turn.state().getSum() + add.getAmount());
      })
      .on<messages::Show>([](posthorn::turn<messages::Counter>& turn, messages::Show::Reader) {
        turn.reply(turn.state());
      });
}

// Each run of this workflow adds its amount to a counter, an hour after its start.
inline posthorn::flow<> add_later(posthorn::workflow& w, messages::Add::Reader wish) {
  co_await w.sleep(std::chrono::hours{1});
  w.send<messages::Add>("counter/later", [&](auto add) { add.setAmount(wish.getAmount()); });
}

inline auto delayed_additions() {
  return posthorn::workflow_kind<messages::Add>("addition", add_later)
      .reuse(posthorn::id_reuse::refuse);  // an id that is used again with another input is an error
}
)"},
    {"main.cpp", R"(// NAME: adds 1 to a durable counter, and prints it. Run it twice.
#include "service.hpp"

#include <posthorn/slim/node.hpp>

#include <chrono>
#include <iostream>

int main() {
  using namespace std::chrono_literals;
  auto started = posthorn::node::start({.data_directory = "data"});
  if (!started) {
    std::cerr << "NAME: " << started.error().text << '\n';
    return 1;
  }
  auto& node = **started;
  if (auto added = node.add(counters(), delayed_additions()); !added) {
    std::cerr << "NAME: " << added.error().text << '\n';
    return 1;
  }
  if (auto sent = node.send<messages::Add>("counter/runs", [](auto add) { add.setAmount(1); }).get(); !sent) {
    std::cerr << "NAME: " << sent.error().text << '\n';
    return 1;
  }
  auto counter = node.ask<messages::Show, messages::Counter>("counter/runs", 5s, [](auto) {});
  if (!counter) {
    std::cerr << "NAME: " << counter.error().text << '\n';
    return 1;
  }
  std::cout << "this is run " << (*counter)->get().getSum() << '\n';
}
)"},
    {"test.cpp",
     R"(// On a node with virtual time, which crashes when it is told to. What is not as it should be throws.
#include "service.hpp"

#include <posthorn/slim/testing.hpp>

#include <iostream>
#include <cstdlib>
#include <sstream>

int main() try {
  posthorn::test_node node;
  node.add(counters(), delayed_additions());
  for (int n = 1; n <= 3; ++n) (void)node.send<messages::Add>("counter/a", [&](auto add) { add.setAmount(n); });
  node.run();
  node.crash_and_restart();
  const auto sum = node.ask<messages::Show, messages::Counter>("counter/a", [](auto) {})->getSum();
  if (sum != 6) throw posthorn::test_failure{"the sum is " + std::to_string(sum) + ", not 6"};
  const auto start = [&](int n) { return node.start_run<messages::Add>("addition/1", [&](auto add) { add.setAmount(n); }); };
  if (!start(1).has_value() || start(2).has_value()) throw posthorn::test_failure{"only the first start must succeed"};
  std::cout << "passed\n";
} catch (const std::exception& e) {
  std::cerr << "failed: " << e.what() << '\n';
  return 1;
}
)"},
    {"meson.build", R"(project('NAME', 'cpp', default_options: ['cpp_std=c++20', 'buildtype=debugoptimized'])
compiler = meson.get_compiler('cpp')
if compiler.get_id() == 'gcc' and compiler.version().version_compare('< 13')
  message('g++ 12 miscompiles some workflows. Set up a new build directory with CXX=clang++.')
endif
posthorn = dependency('posthorn')
capnp = generator(find_program('capnp'), output: ['@PLAINNAME@.c++', '@PLAINNAME@.h'],
  arguments: ['compile', '-oc++:@BUILD_DIR@', '--src-prefix=@CURRENT_SOURCE_DIR@', '@INPUT@'])
messages = capnp.process('messages.capnp')
# Turns run faster with jemalloc (libjemalloc-dev).
allocator = dependency('jemalloc', required: false)
executable('NAME', 'main.cpp', messages, dependencies: [allocator, posthorn])
test('NAME', executable('NAME-test', 'test.cpp', messages, dependencies: posthorn))
)"},
    {"README.md", R"(# NAME

    SETUP && ninja -C build test && ./build/NAME

`messages.capnp` has the messages and what an actor knows, `service.hpp` what it does.
)"},
};

bool has_clang() {
  const char* const path = std::getenv("PATH");
  std::istringstream folders{path == nullptr ? "" : path};
  std::error_code ignored;
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (fs::is_regular_file(fs::path{folder} / "clang++", ignored)) return true;
  }
  return false;
}

std::string filled(std::string_view text, const std::string& name) {
  std::string out;
  for (std::size_t at = 0;;) {
    const auto next = text.find("NAME", at);
    // @PLAINNAME@ is Meson's.
    const bool is_ours = next == 0 || (next != std::string_view::npos &&
                                       std::isupper(static_cast<unsigned char>(text[next - 1])) == 0);
    out += text.substr(at, next - at);
    if (next == std::string_view::npos) return out;
    out += is_ours ? name : "NAME";
    at = next + 4;
  }
}

struct project_template {
  std::span<const std::pair<std::string_view, std::string_view>> files;
  std::string setup;
  std::string advice;  // follows the setup command
};

project_template template_for(const std::string& language, const std::string& name) {
  if (language == "ts") {
    return {typescript_project, "npm install /path/to/posthorn-" + std::string{product_version} + ".tgz",
            "\n  npm run dev\n\n`npm ci && npm run build && npm pack` in Posthorn's sdk/typescript makes "
            "that package.\n"};
  }
  if (language == "python") {
    return {python_project,
            "pip install /path/to/posthorn-" + std::string{product_version} + "-py3-none-any.whl",
            "\n  python -m posthorn dev app.py\n\nUse a virtual environment. `pip wheel --no-deps .` in "
            "Posthorn's sdk/python makes that package.\n"};
  }
  const auto run = " && ninja -C build test && ./build/" + name + '\n';
  if (has_clang()) return {files, "CXX=clang++ meson setup build", run};
  return {files, "meson setup build",
          run +
              "\nInstall clang++ before you write more workflows, if your compiler is g++ 12: it miscompiles "
              "some.\n"};
}

exit_code make_service(const command_context& context, const fs::path& place, const std::string& language) {
  const auto wrong = [&](const std::string& why) {
    context.err << "posthorn: " << why << '\n';
    return exit_code::wrong_usage;
  };
  const auto name = (place.has_filename() ? place : place.parent_path()).filename().string();
  const auto is_fit = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; };
  if (name.empty() || std::isalpha(static_cast<unsigned char>(name.front())) == 0 ||
      !std::all_of(name.begin(), name.end(), is_fit))
    return wrong("'" + printable(name) +
                 "' cannot be the name of a program: use letters, digits, '-' and '_'");
  std::error_code failed;
  if (fs::exists(place, failed) && !fs::is_empty(place, failed))
    return wrong(printable(place.string()) + " is there already, and is not empty: name a new directory");
  const auto [patterns, setup, advice] = template_for(language, name);
  for (const auto& [file, pattern] : patterns) {
    std::string text{pattern};
    constexpr std::string_view mark = "SETUP";
    if (const auto at = text.find(mark); at != std::string::npos) text.replace(at, mark.size(), setup);
    fs::create_directories((place / file).parent_path(), failed);
    std::ofstream out{place / file, std::ios::binary};
    out << filled(text, name);
    if (!out.flush()) return context.fail(refused("cannot write " + (place / file).string()));
  }
  context.out << "A service is in " << printable(place.string()) << ". It builds and runs like this:\n\n  cd "
              << printable(place.string()) << "\n  " << setup << advice;
  return exit_code::ok;
}

}  // namespace

void add_new(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("new", "Create a C++, TypeScript or Python service");
  const auto place = std::make_shared<std::string>();
  command->add_option("DIR", *place, "A new directory, named as the service")->required()->option_text(" ");
  const auto language = std::make_shared<std::string>("cpp");
  command->add_option("--lang", *language, "cpp, python, or ts for TypeScript (cpp)")
      ->check(CLI::IsMember({"cpp", "python", "ts"}))
      ->option_text("LANGUAGE");
  command->callback([&context, place, language] {
    context.action = [&context, place, language] { return make_service(context, *place, *language); };
  });
}

}  // namespace posthorn
