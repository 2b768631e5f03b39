// Publishes numbered messages to a quorum queue and consumes them, and goes on at another node when its own is lost.
//
//   steady 1000 127.0.0.1:5701 127.0.0.1:5702 127.0.0.1:5703
#include <posthorn/light_client.hpp>
#include <posthorn/posthorn.hpp>

#include <CLI/CLI.hpp>

#include <charconv>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace {

constexpr std::size_t unconfirmed_max = 100;

int fail(const std::string& why) {
  std::fprintf(stderr, "steady: %s\n", why.c_str());
  return 1;
}

// A message whose confirm or acknowledgement died with a node comes twice, so the consumer knows them by their numbers.
class tally {
public:
  explicit tally(std::size_t count) : has_come_(count + 1) {}

  void note(std::string_view text) {
    std::size_t number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    const std::lock_guard guard{mutex_};
    if (number == 0 || number >= has_come_.size()) return;
    ++(has_come_[number] ? twice_ : received_);
    has_come_[number] = true;
    changed_.notify_one();
  }

  // Gives up when nothing has come for so long. Prints the figures either way.
  bool wait_for_all(std::chrono::milliseconds silence_max) {
    const auto count = has_come_.size() - 1;
    std::unique_lock lock{mutex_};
    while (received_ < count && changed_.wait_for(lock, silence_max) == std::cv_status::no_timeout) {
    }
    std::printf("confirmed %zu received %zu twice %zu\n", count, received_, twice_);
    return received_ == count;
  }

private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<bool> has_come_;
  std::size_t received_ = 0, twice_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  posthorn::light_settings settings;
  std::string queue = "steady";
  std::size_t count = 0;
  unsigned pause = 10;
  CLI::App app{"Publishes numbered messages with confirms and consumes them, at whichever node runs."};
  app.add_option("count", count, "of messages")->required()->check(CLI::Range(1, 100'000'000));
  app.add_option("addresses", settings.addresses, "HOST:PORT of each node")->required();
  app.add_option("--pause", pause, "milliseconds between two messages")->capture_default_str();
  app.add_option("--queue", queue, "is declared as a quorum queue")->capture_default_str();
  app.add_option("--user", settings.user)->capture_default_str();
  app.add_option("--password", settings.password)->envname("POSTHORN_PASSWORD");
  CLI11_PARSE(app, argc, argv);
  settings.log = [](const std::string& sentence) {
    std::puts(sentence.c_str());
    std::fflush(stdout);
  };

  const auto connected = posthorn::light_client::connect(settings);
  if (!connected) return fail(connected.error().text);
  auto& client = **connected;
  if (auto declared = client.declare_quorum_queue(queue); !declared) return fail(declared.error().text);
  tally numbers{count};
  const auto consumer =
      client.consume_bytes(queue, 100, [&](posthorn::light_message& m) { numbers.note(m.text()); });
  if (!consumer) return fail(consumer.error().text);

  // Nothing here knows of nodes: the client sends again by itself what a lost one has not confirmed.
  std::deque<std::future<posthorn::result<void>>> unconfirmed;
  for (std::size_t number = 1; number <= count; ++number) {
    unconfirmed.push_back(client.publish_bytes("", queue, std::to_string(number), "text/plain"));
    for (; unconfirmed.size() > (number < count ? unconfirmed_max : 0); unconfirmed.pop_front()) {
      if (auto confirmed = unconfirmed.front().get(); !confirmed) return fail(confirmed.error().text);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds{pause});
  }
  return numbers.wait_for_all(settings.deadline)
             ? 0
             : fail("messages are missing: has the queue another consumer?");
}
