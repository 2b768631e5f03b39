// The clients of the demo: a web shop that books tickets and rates shows, a mailer that keeps up, and an invoice printer
// that does not. They fail over between the nodes, and run until the process is killed.
//
// A `service_client` calls the actors and starts the runs. Light clients declare, consume, and publish plain JSON.
//
// usage: demo_traffic CUSTOMERS HOST:PORT...
#include "examples/demo/handles.hpp"

#include <posthorn/light_client.hpp>
#include <posthorn/posthorn.hpp>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <random>
#include <string>
#include <thread>
#include <vector>

namespace demo {
namespace {

using namespace std::chrono_literals;

constexpr unsigned poison_count = 12, window = 1000;
constexpr std::array cities{"Berlin", "Lyon", "Porto", "Gdansk", "Bergen"};
constexpr std::array shows{"hamlet", "carmen", "tosca", "faust", "giselle", "macbeth", "aida", "medea"};

template <class T>
T checked(posthorn::result<T> outcome) {
  if (!outcome) throw std::runtime_error{outcome.error().text};
  if constexpr (!std::is_void_v<T>) return std::move(*outcome);
}

// Each client begins with another node.
auto connect(std::vector<std::string>& addresses, std::string name) {
  std::rotate(addresses.begin(), addresses.begin() + 1, addresses.end());
  return checked(posthorn::light_client::connect({.addresses = addresses, .name = std::move(name)}));
}

posthorn::service_client connect_to_service(const std::vector<std::string>& addresses, std::string name) {
  std::string urls;
  for (const auto& address : addresses) urls += (urls.empty() ? "ws://" : ",ws://") + address;
  return checked(posthorn::service_client::connect({.url = urls, .name = std::move(name)}));
}

void declare(posthorn::light_client& client) {
  using posthorn::field_value;
  checked(client.declare_exchange("tickets", posthorn::exchange_type::topic));
  checked(client.declare_exchange("clicks", posthorn::exchange_type::fanout));
  checked(client.declare_exchange("reviews", posthorn::exchange_type::partitioned,
                                  {{"x-partitions", field_value::of_long(3)}}));
  for (const char* queue : {"mail", "invoices", "analytics"})
    checked(client.declare_quorum_queue(queue, {{"x-max-length", field_value::of_long(100'000)}}));
  checked(client.bind("mail", "tickets", "sold"));
  checked(client.bind("invoices", "tickets", "sold"));
  checked(client.bind("analytics", "clicks"));
}

std::string customer_id(unsigned number) { return std::to_string(1000 + number); }

void add_customers(const posthorn::service_client& service, unsigned customer_count) {
  std::vector<std::future<posthorn::result<void>>> sent;
  for (unsigned n = 0; n < customer_count; ++n) {
    if (n >= window) sent[n - window].wait();
    sent.push_back(service.send_later<Move>(customer[customer_id(n)],
                                            [n](auto move) { move.setCity(cities[n % cities.size()]); }));
  }
  for (unsigned n = 1; n <= poison_count; ++n) {
    sent.push_back(service.send_later<Credit>(customer[customer_id(n * n * 173 % customer_count)],
                                              [n](auto credit) { credit.setPoints(-50 * std::int64_t{n}); }));
  }
  for (auto& one : sent) checked(one.get());
}

// Of a hundred bookings, one waits for an approval, two are declined, and five meet the flaky provider.
int price_of(unsigned number) {
  const auto n = number % 100;
  return n == 1 ? 24'000 : n % 50 == 7 ? 90'000 : n % 20 == 3 ? 4'513 : 2'500 + static_cast<int>(n) * 50;
}

// Both clients resend what is unconfirmed. The demo can do without a message that fails all the same.
[[noreturn]] void sell(const posthorn::service_client& service, posthorn::light_client& shop,
                       unsigned customer_count) {
  std::minstd_rand random{std::random_device{}()};
  for (unsigned number = 1;; ++number) {
    (void)service.start(booking[number], [&](Book::Builder wish) {
      wish.setShow(shows[random() % shows.size()]);
      wish.setCustomer(customer_id(static_cast<unsigned>(random() % customer_count)));
      wish.setCents(price_of(number));
      wish.setAnnounce(true);
    });
    for (auto clicks = 2 + random() % 5; clicks > 0; --clicks)
      (void)shop.publish_bytes("clicks", "", R"({"page": "/shows"})", "application/json");
    (void)shop.publish_bytes("reviews", shows[random() % shows.size()],
                             R"({"stars": )" + std::to_string(1 + random() % 5) + '}', "application/json");
    std::this_thread::sleep_for(std::chrono::milliseconds{60 + random() % 130});
  }
}

}  // namespace
}  // namespace demo

int main(int argc, char** argv) try {
  using namespace demo;
  constexpr const char* usage = "usage: demo_traffic CUSTOMERS HOST:PORT...";
  if (argc == 2 && std::string_view{argv[1]} == "--help") {
    std::cout << usage << '\n';
    return 0;
  }
  const auto customer_count = argc < 3 ? 0U : static_cast<unsigned>(std::strtoul(argv[1], nullptr, 10));
  if (customer_count == 0) throw std::invalid_argument{usage};
  std::vector<std::string> addresses{argv + 2, argv + argc};
  const auto shop = connect(addresses, "web shop"), mailer = connect(addresses, "mailer"),
             printer = connect(addresses, "invoice printer"), analyst = connect(addresses, "analytics");
  const auto service = connect_to_service(addresses, "web shop");
  declare(*shop);
  const auto taking = [](std::chrono::milliseconds time) {
    return [time](posthorn::light_message&) { std::this_thread::sleep_for(time); };
  };
  const auto mails = checked(mailer->consume_bytes("mail", 10, taking(20ms)));
  const auto invoices = checked(printer->consume_bytes("invoices", 2, taking(400ms)));
  const auto clicks = checked(analyst->consume_bytes("analytics", 50, taking(1ms)));
  add_customers(service, customer_count);
  std::cout << "ready" << std::endl;
  sell(service, *shop, customer_count);
} catch (const std::exception& failure) {
  std::cerr << "demo_traffic: " << failure.what() << '\n';
  return 1;
}
