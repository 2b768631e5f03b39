// The C++ client of tests/e2e/workers/languages.py. It prints the replies of one language's actor and workflow.
// With `once`, it does what one_call.py does.
//
// usage: caller LANGUAGE HANDLER
//        caller once ACTOR SECONDS
#include "relay.capnp.h"

#include "posthorn/client.hpp"

#include <iostream>

namespace {

int call_once(const std::string& actor, std::chrono::seconds timeout) {
  const auto client = posthorn::service_client::connect().value();
  std::cout << "ready\n" << std::flush;
  std::cin.ignore();
  const posthorn::client_options options{.within = timeout, .type = "add"};
  const auto reply = client.call<Count, Count>(
      actor, [](Count::Builder) {}, options);
  if (reply) {
    std::cout << reply->getCount() << '\n';
  } else {
    std::cout << (reply.error().code == posthorn::errc::unreachable ? "timeout" : reply.error().text) << '\n';
  }
  return 0;
}

}  // namespace

int main(int count, char** arguments) {
  if (count == 4) return call_once(arguments[2], std::chrono::seconds{std::stoi(arguments[3])});
  if (count != 3) return 2;
  const std::string language = arguments[1];
  const posthorn::client_options options{.type = arguments[2]};
  const auto client = posthorn::service_client::connect().value();
  const auto fill = [](PassOn::Builder baton) {
    baton.setBig(INT64_MIN + 1);
    baton.initBlob(1)[0] = 255;
    baton.setTrail("start");
  };
  const auto asked = client.call<PassOn, PassOn>(language + "-actor/3", fill, options).value();
  const auto run = client.start<PassOn, PassOn>(language + "-child/client", asked).value();
  const auto last = run.result().value();
  std::cout << last.getBig() << ' ' << int{last.getBlob()[0]} << ' ' << last.getTrail().cStr() << '\n';

  const auto zero = [&fill](PassOn::Builder baton) {
    fill(baton);
    baton.setBig(0);
  };
  const auto why = client.call<PassOn, PassOn>(language + "-actor/3", zero, options).error();
  std::cout << (why.detail == posthorn::error_detail::rejected ? "rejected: " : "") << why.text << '\n';
}
