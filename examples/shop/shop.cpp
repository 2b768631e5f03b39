// A shop whose orders are durable actors, and whose card company is often ill. README.md tells its story.
//
//   shop DIR                  takes 20 orders, and ends when all are shipped
//   shop DIR --rounds 100     the same again and again, with kill -9 in the middle of each round, and an upgrade half way; then
//                             counts whether anything was lost, doubled or stuck
#include "shop.capnp.h"

#include <posthorn/posthorn.hpp>

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <random>
#include <set>
#include <string>
#include <thread>
#include <vector>

using namespace std::chrono_literals;
using posthorn::turn;

namespace {

namespace fs = std::filesystem;

// --- the world outside, which knows nothing of transactions -------------------------------------------------------

// The card company keeps a file for each charge. It takes its time, fails every third call, and is away for a while now and then.
class card_company {
public:
  explicit card_company(fs::path books) : books_{std::move(books)} { fs::create_directories(books_); }

  std::string charge(std::int64_t cents, std::string key) const {
    std::this_thread::sleep_for(2ms);
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    const bool is_away = (now / 100ms) % 10 < 3;
    if (is_away || random_() % 3 == 0) throw std::runtime_error{"the card company does not answer"};
    std::replace(key.begin(), key.end(), '/', '_');
    const auto file = books_ / key;
    // Who asks again with the same key gets the receipt that he has.
    const int made = ::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL, 0600);
    if (made >= 0) {
      const auto text = std::to_string(cents);
      (void)!::write(made, text.data(), text.size());
      ::close(made);
    }
    // The charge may have been made all the same.
    if (random_() % 10 == 0) throw std::runtime_error{"the line to the card company broke"};
    return key;
  }
  [[nodiscard]] std::size_t charges() const {
    return static_cast<std::size_t>(std::distance(fs::directory_iterator{books_}, fs::directory_iterator{}));
  }

private:
  fs::path books_;
  static thread_local std::minstd_rand random_;
};
thread_local std::minstd_rand card_company::random_{std::random_device{}()};

// --- the shop -----------------------------------------------------------------------------------------------------

constexpr posthorn::activity_handle<shop::Charged(shop::Charge)> card{"card"};
constexpr posthorn::actor_handle<void(shop::Take), shop::Stock(shop::Show)> stock{"stock"};

// Each release has its own handle for the same kind.
constexpr posthorn::actor_handle<void(shop::Buy), void(shop::Taken)> first_order{"order"};
using order_handle = posthorn::actor_handle<void(shop::Place), void(shop::Taken), shop::Order(shop::Show)>;
constexpr order_handle order{"order"};
using order_address = posthorn::actor_address<order_handle>;

// An order is placed once; the customer may say it again.
template <class State>
void on_place(turn<State>& turn, std::int64_t cents) {
  auto state = turn.state();
  if (state.getStep() != shop::Step::NEW) return;
  state.setStep(shop::Step::PLACED);
  turn.start(card, [&](auto charge) { charge.setCents(cents); });
}
template <class State>
void on_charged(turn<State>& turn, shop::Charged::Reader charged) {
  auto state = turn.state();
  if (state.getStep() != shop::Step::PLACED) return;
  state.setStep(shop::Step::PAID);
  state.setReceipt(charged.getReceipt());
  turn.template send<shop::Take>(stock["all"], [&](auto take) { take.setOrder(turn.self()); });
}
template <class State>
void on_taken(turn<State>& turn, shop::Taken::Reader) {
  turn.state().setStep(shop::Step::SHIPPED);
}

// The first release counted in euros.
auto first_orders() {
  return posthorn::durable<shop::FirstOrder>(first_order)
      .on<shop::Buy>([](turn<shop::FirstOrder>& turn, shop::Buy::Reader m) {
        turn.state().setEuros(m.getCents() / 100);
        on_place(turn, m.getCents());
      })
      .on<shop::Charged>(on_charged<shop::FirstOrder>)
      .on<shop::Taken>(on_taken<shop::FirstOrder>)
      .schema_version(1);
}

// The second one counts in cents, and calls a Buy a Place. What waits from before is handled as well.
auto orders() {
  return posthorn::durable<shop::Order>(order)
      .on<shop::Place>([](turn<shop::Order>& turn, shop::Place::Reader m) {
        turn.state().setCents(m.getCents());
        on_place(turn, m.getCents());
      })
      .alias<shop::Place>(posthorn::type_of<shop::Buy>())
      .on<shop::Charged>(on_charged<shop::Order>)
      .on<shop::Taken>(on_taken<shop::Order>)
      .on<shop::Show>([](turn<shop::Order>& turn, shop::Show::Reader) { turn.reply(turn.state()); })
      .schema_version(2)
      .migrate<shop::FirstOrder>(1, [](shop::FirstOrder::Reader before, shop::Order::Builder now) {
        now.setCents(before.getEuros() * 100);
        now.setStep(before.getStep());
        now.setReceipt(before.getReceipt());
      });
}

auto stock_kind() {
  return posthorn::durable<shop::Stock>(stock)
      .on<shop::Take>([](turn<shop::Stock>& turn, shop::Take::Reader take) {
        turn.state().setTaken(turn.state().getTaken() + 1);
        turn.send<shop::Taken>(order_address{take.getOrder().cStr()});
      })
      .on<shop::Show>([](turn<shop::Stock>& turn, shop::Show::Reader) { turn.reply(turn.state()); });
}

[[noreturn]] void fail(const std::string& why) {
  std::cerr << "shop: " << why << '\n';
  std::exit(1);
}
void must(const posthorn::result<void>& done) {
  if (!done) fail(done.error().text);
}

std::unique_ptr<posthorn::node> open(const fs::path& place, const card_company& company,
                                     bool is_first_release) {
  posthorn::broker_settings settings;
  settings.data_directory = place / "data";
  settings.log = [](auto severity, const std::string& text) {
    if (severity == posthorn::log_severity::error) std::cerr << text << '\n';
  };
  auto started = posthorn::node::start(std::move(settings));
  if (!started) fail(started.error().text);
  auto& node = **started;
  const auto cards =
      posthorn::activity(
          card,
          [&company](posthorn::activity_call& call, shop::Charge::Reader wanted, shop::Charged::Builder out) {
            out.setReceipt(company.charge(wanted.getCents(), call.idempotency_key()));
          })
          .at_once(16)
          .supervision({.back_off = {.maximum = 1s}});  // the company is never away for long
  must(node.add(cards));
  must(is_first_release ? node.add(first_orders(), stock_kind()) : node.add(orders(), stock_kind()));
  return std::move(*started);
}

// --- customers, and the count ---------------------------------------------------------------------------------------

// Places orders from this number on, and notes each that was confirmed; `count` 0: without end.
void place_orders(posthorn::node& node, const fs::path& place, std::size_t first, std::size_t count,
                  bool is_first_release) {
  std::ofstream confirmed{place / "confirmed", std::ios::app};
  for (auto n = first; count == 0 || n < first + count; ++n) {
    auto sent = is_first_release ? node.send<shop::Buy>(first_order[n], [](auto m) { m.setCents(1000); })
                                 : node.send<shop::Place>(order[n], [](auto m) { m.setCents(1000); });
    must(sent.get());
    confirmed << n << std::endl;  // flushed: what was written survives the end of the process
  }
}

struct outcome {
  std::size_t shipped = 0, stuck = 0;
};

// Waits until all orders are shipped. One that was never confirmed may have lost its only message with the process; then nothing
// is left of it but its name.
outcome settle(posthorn::node& node, std::set<std::string> open, const std::set<std::string>& confirmed,
               std::chrono::seconds within) {
  const auto until = std::chrono::steady_clock::now() + within;
  outcome out;
  while (!open.empty() && std::chrono::steady_clock::now() < until) {
    for (auto name = open.begin(); name != open.end();) {
      const auto shown = node.ask<shop::Show>(order_address{*name}, 10s);
      if (!shown) fail(shown.error().text);
      const auto step = (*shown)->get().getStep();
      const bool is_shipped = step == shop::Step::SHIPPED;
      const bool is_only_a_name = step == shop::Step::NEW && !confirmed.contains(*name);
      out.shipped += is_shipped ? 1 : 0;
      name = is_shipped || is_only_a_name ? open.erase(name) : std::next(name);
    }
    std::this_thread::sleep_for(10ms);
  }
  out.stuck = open.size();
  return out;
}

int count(posthorn::node& node, const card_company& company, const fs::path& place) {
  std::set<std::string> confirmed;
  std::ifstream in{place / "confirmed"};
  for (std::size_t n = 0; in >> n;) confirmed.insert(order[n].name());
  const auto names = node.find_actors("order/", 1'000'000);
  if (!names) fail(names.error().text);
  std::set<std::string> all{names->begin(), names->end()};
  const auto lost = std::count_if(confirmed.begin(), confirmed.end(),
                                  [&](const std::string& name) { return !all.contains(name); });
  const auto orders = settle(node, std::move(all), confirmed, 120s);
  if (orders.stuck != 0) {
    for (const auto& p : node.problems())
      std::cerr << to_string(p.what) << ' ' << p.path << ": " << p.reason << '\n';
  }
  const auto shelf = node.ask<shop::Show>(stock["all"], 10s);
  if (!shelf) fail(shelf.error().text);
  const auto taken = static_cast<std::size_t>((*shelf)->get().getTaken());
  std::cout << confirmed.size() << " orders confirmed, " << lost << " lost, " << orders.stuck << " stuck; "
            << orders.shipped << " shipped, " << company.charges() << " charged, " << taken
            << " taken from the stock\n";
  const bool is_even = company.charges() == orders.shipped && taken == orders.shipped;
  return lost == 0 && orders.stuck == 0 && is_even && orders.shipped >= confirmed.size() ? 0 : 1;
}

// In a process of its own, which is killed after a while.
void one_round(const fs::path& place, const card_company& company, std::size_t first, bool is_first_release,
               std::chrono::milliseconds life) {
  const auto child = ::fork();
  if (child < 0) fail("cannot start a process");
  if (child == 0) {
    const auto node = open(place, company, is_first_release);
    place_orders(*node, place, first, 0, is_first_release);
    std::_Exit(0);
  }
  std::this_thread::sleep_for(life);
  ::kill(child, SIGKILL);
  int status = 0;
  ::waitpid(child, &status, 0);
  if (!WIFSIGNALED(status)) fail("the shop ended by itself");
}

}  // namespace

int main(int argc, char** argv) {
  const bool wants_help = argc == 2 && std::string_view{argv[1]} == "--help";
  if (wants_help || (argc != 2 && (argc != 4 || std::string{argv[2]} != "--rounds"))) {
    (wants_help ? std::cout : std::cerr) << "usage: shop DIR [--rounds N]\n";
    return wants_help ? 0 : 2;
  }
  const fs::path place{argv[1]};
  const auto rounds = argc == 4 ? std::strtoul(argv[3], nullptr, 10) : 0;
  const card_company company{place / "card-company"};
  std::minstd_rand random{std::random_device{}()};
  for (std::size_t n = 0; n < rounds; ++n) {
    // Numbers that no earlier round has used, whatever it got to.
    one_round(place, company, n * 100'000 + 1, n < rounds / 2, 300ms + 1ms * (random() % 400));
  }
  const auto node = open(place, company, false);
  place_orders(*node, place, rounds * 100'000 + 1, 20, false);
  return count(*node, company, place);
}
