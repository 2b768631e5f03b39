// What the core promises to any protocol, shown with one whose frames are lines of text.
#include "gateway/core/server.hpp"

#include "gateway/core/connection.hpp"
#include "gateway/mqtt/gateway.hpp"

#include <boost/asio.hpp>
#include <catch2/catch_test_macros.hpp>

#include <poll.h>

#include <filesystem>
#include <future>

namespace gateway_server_test {

using namespace posthorn;
using namespace std::chrono_literals;
using gateway::end_cause;

namespace {

constexpr std::size_t flood_size = std::size_t{8} << 20;

class line_protocol final : public gateway::protocol {
public:
  line_protocol(gateway::connection& client, std::promise<end_cause>& ended)
      : client_{client}, ended_{ended} {}

  std::size_t on_input(gateway::bytes input) override {
    const std::string_view text{reinterpret_cast<const char*>(input.data()), input.size()};
    std::size_t used = 0;
    for (auto end = text.find('\n'); end != std::string_view::npos; end = text.find('\n', used)) {
      if (waits_) client_.stall();
      if (waits_ || !on_line(text.substr(used, end - used))) break;
      used = end + 1;
      if (client_.should_pause()) break;
    }
    return used;
  }
  void on_drained() override { say("drained"); }
  void on_close_request(end_cause, const std::string& reason) override {
    say("bye");
    client_.close(reason);
  }
  void on_end(end_cause cause, const std::string&) override { ended_.set_value(cause); }
  void on_delivery(gateway::session_channel&, const gateway::channel_holder&, const delivery&,
                   std::uint64_t) override {}
  void on_settled(gateway::session_channel&, std::uint64_t last, std::span<const std::uint64_t>) override {
    say("settled " + std::to_string(last));
  }
  void on_consumer_ended(gateway::session_channel&, const gateway::channel_holder&,
                         gateway::consumer_end) override {}
  void on_blocked(std::string_view reason) override { say(std::string{reason}); }

private:
  void say(const std::string& line) {
    client_.out() += line + '\n';
    waits_ = false;
  }

  bool on_line(std::string_view line) {
    auto& session = client_.session();
    if (line == "login") {
      waits_ = true;
      session.log_in({.by = gateway::login_by::anonymous}, [this, &session](broker::login) {
        say(session.open({.vhost = "/", .protocol = "Lines 1", .client_id = "c"}) ? "refused" : "open");
      });
    } else if (line == "publish") {
      if (!session.admit()) return false;
      const auto message = make_envelope("amq.fanout", "", std::array<std::byte, 2>{}, false, {});
      auto& channel = session.channel();
      if (!session.route(channel, message)) session.forward(channel, message, channel.route.queues);
      waits_ = true;
    } else if (line == "flood") {
      say(std::string(flood_size, 'x'));
    } else if (line == "throw") {
      client_.out() += "half a fra";
      throw std::runtime_error{"a bug"};
    } else {
      say("error");
      client_.close_for_error("unknown line");
    }
    return true;
  }

  gateway::connection& client_;
  std::promise<end_cause>& ended_;
  bool waits_ = false;
};

struct line_gateway final : gateway::protocol_gateway {
  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {.name = "lines", .title = "Lines"};
  }
  std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<line_protocol>(client, ended);
  }

  std::promise<end_cause> ended;
};

// A server with one client.
struct conversation {
  conversation() {
    REQUIRE(::mkdtemp(directory.data()) != nullptr);
    broker_settings wanted;
    wanted.data_directory = directory;
    wanted.map_size = std::uint64_t{256} << 20;
    wanted.disk_free_min = 1;
    wanted.threads = 1;
    wanted.passwords = {1, 8192};
    running = broker::start(std::move(wanted)).value();
    const gateway::protocol_entry entry{.gateway = lines,
                                        .listen = {gateway::listen_mode::fixed, "127.0.0.1", 0}};
    server.emplace(*running,
                   gateway::server_settings{.protocols = {entry}, .handshake_timeout = 1h, .threads = 1});
    REQUIRE(server->start().has_value());
    socket.connect({boost::asio::ip::address_v4::loopback(), server->port()});
  }
  ~conversation() {
    server->stop(2s);
    running->stop();
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
  }

  // Sends the text, and returns the next line, or "" at the end of the stream.
  std::string ask(const std::string& text = "") {
    boost::asio::write(socket, boost::asio::buffer(text));
    pollfd readable{socket.native_handle(), POLLIN, 0};
    REQUIRE((!input.empty() || ::poll(&readable, 1, 60'000) == 1));
    boost::system::error_code failed;
    const auto size = boost::asio::read_until(socket, boost::asio::dynamic_buffer(input), '\n', failed);
    if (failed) return input;
    auto line = input.substr(0, size - 1);
    input.erase(0, size);
    return line;
  }
  end_cause cause() const {
    auto ended = lines->ended.get_future();
    REQUIRE(ended.wait_for(60s) == std::future_status::ready);
    return ended.get();
  }
  client_report report() const {
    const auto all = std::make_shared<std::promise<std::vector<client_report>>>();
    auto answer = all->get_future();
    server->describe_clients([all](std::vector<client_report> found) { all->set_value(std::move(found)); });
    return answer.get().at(0);
  }
  bool has_metric(const std::string& name, int value) const {
    const auto line = "posthorn_protocol_" + name + "{protocol=\"lines\"} " + std::to_string(value) + '\n';
    return running->metrics().find(line) != std::string::npos;
  }

  std::string directory = (std::filesystem::temp_directory_path() / "posthorn-core-XXXXXX").string();
  std::unique_ptr<broker> running;
  std::shared_ptr<line_gateway> lines = std::make_shared<line_gateway>();
  std::optional<gateway::server> server;
  boost::asio::io_context io;
  boost::asio::ip::tcp::socket socket{io};
  std::string input;
};

}  // namespace

static_assert(sizeof(gateway::connection) <= 1024, "an idle connection is small");

TEST_CASE_METHOD(conversation, "stalled input continues after a login and after a settlement",
                 "[gateway_core]") {
  CHECK(ask("login\npublish\npublish\n") == "open");
  CHECK(ask() == "settled 1");
  CHECK(ask() == "settled 2");
  CHECK(report().protocol == "Lines 1");
  CHECK(report().client_id == "c");
  CHECK(has_metric("connections", 1));
  CHECK(has_metric("publishes_total", 2));
}

TEST_CASE_METHOD(conversation, "an alarm blocks a connection that has no actor", "[gateway_core]") {
  REQUIRE(ask("login\n") == "open");
  running->alarms().raised_by_hand(resource::disk, true);
  CHECK(report().state == "blocking");
  CHECK(ask("publish\n") == "low on disk");
  CHECK(report().state == "blocked");
  running->alarms().raised_by_hand(resource::disk, false);
  CHECK(ask() == "settled 1");
}

TEST_CASE_METHOD(conversation, "a protocol hears when congested output has drained", "[gateway_core]") {
  REQUIRE(ask("login\n") == "open");
  CHECK(ask("flood\n").size() == flood_size);
  CHECK(ask() == "drained");
}

TEST_CASE_METHOD(conversation, "a frame before the login has at most 64 KiB", "[gateway_core]") {
  SECTION("the largest reaches the protocol") { CHECK(ask(std::string(65'535, 'x') + '\n') == "error"); }
  SECTION("a larger one does not") { CHECK(ask(std::string(65'536, 'x') + '\n').empty()); }
  CHECK(has_metric("errors_total", 1));
}

TEST_CASE_METHOD(conversation, "a protocol hears of every kind of end, and its last words arrive",
                 "[gateway_core]") {
  REQUIRE(ask("login\n") == "open");
  auto expected = end_cause::forced;
  SECTION("operator") {
    server->close_client(report().id, "enough");
    CHECK(ask() == "bye");
  }
  SECTION("eviction") {
    running->evict({.user = "guest", .reason = "deleted"});
    CHECK(ask() == "bye");
  }
  SECTION("shutdown") {
    expected = end_cause::shutdown;
    server->stop(60s);
    CHECK(ask() == "bye");
  }
  SECTION("exception") {
    expected = end_cause::failure;
    CHECK(ask("throw\n") == "bye");
  }
  SECTION("protocol error") {
    expected = end_cause::closed;
    CHECK(ask("nonsense\npublish\n") == "error");
  }
  SECTION("lost socket") {
    expected = end_cause::lost;
    socket.shutdown(boost::asio::socket_base::shutdown_send);
  }
  CHECK(cause() == expected);
  CHECK(ask().empty());
  CHECK(server->limited_counts().own().connections.empty());
}

TEST_CASE_METHOD(conversation, "a second server leaves direct replies and MQTT to the first",
                 "[gateway_core]") {
  const auto replies = running->context().answers.load();
  REQUIRE(replies);
  const gateway::listen_address any_port{gateway::listen_mode::fixed, "127.0.0.1", 0};
  gateway::server_settings settings{.protocols = {{lines, any_port}, {mqtt::make_gateway({})}}, .threads = 1};
  gateway::server second{*running, settings};
  REQUIRE(second.start().has_value());
  CHECK(running->context().answers.load() == replies);
  second.stop(60s);
  CHECK(running->context().answers.load() == replies);

  settings.protocols.back().web_listen = any_port;
  const auto started = gateway::server{*running, settings}.start();
  REQUIRE_FALSE(started.has_value());
  CHECK(started.error().text.starts_with("only the first server"));
}

}  // namespace gateway_server_test
