// A teller of the bank on three nodes: a client, which has no books of its own and fails over between the branches.
// See README.md.
#include "examples/bank/clerk.hpp"

#include <posthorn/posthorn.hpp>

#include <CLI/CLI.hpp>

#include <cstdio>
#include <string>
#include <vector>

int main(int argc, char** argv) {
  using namespace bank_example;
  clerk_settings s;
  std::vector<std::string> addresses;
  posthorn::client_settings way{.user = "guest"};
  CLI::App app{"Gives orders to the bank on three nodes, and checks its books."};
  app.add_option("addresses", addresses, "HOST:PORT of each branch's --amqp-port")->required();
  app.add_option("--user", way.user)->capture_default_str();
  app.add_option("--password", way.password)->envname("POSTHORN_PASSWORD");
  add_options(app, s);
  CLI11_PARSE(app, argc, argv);
  if (s.accounts == 0 || s.window == 0) {
    std::fputs("teller: --accounts and --window are 1 or more\n", stderr);
    return 2;
  }
  has_branches = true;
  for (const auto& address : addresses) way.url += (way.url.empty() ? "ws://" : ",ws://") + address;
  way.log = [](const std::string& sentence) { std::fprintf(stderr, "teller: %s\n", sentence.c_str()); };
  const auto client = posthorn::service_client::connect(way);
  if (!client) {
    way.log(client.error().text);
    return 1;
  }
  end_on_signals();
  clerk<const posthorn::service_client> teller{s, *client};
  if (!teller.open_accounts() || !teller.give_all_orders()) return 1;
  return s.check ? teller.check() : 0;
}
