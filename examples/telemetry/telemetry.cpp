// Each MQTT device has a durable actor, "device/<serial number>", which its first reading creates. See README.md.
#include "telemetry.capnp.h"

#include <posthorn/amqp.hpp>
#include <posthorn/mqtt.hpp>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>

namespace {

using namespace std::chrono_literals;
using telemetry::AskSummary;
using telemetry::Device;
using telemetry::Intake;
using telemetry::Reading;
using telemetry::Silence;
using telemetry::Summary;
using turn = posthorn::turn<Device>;

// The topic "readings/<serial number>" arrives as a routing key with this prefix.
constexpr std::string_view readings = "readings.";

// The forwarded message is part of the turn, so a crash neither loses nor repeats it.
void on_published(posthorn::turn<Intake>& t, Reading::Reader reading) {
  const auto key = t.raw().message().routing_key();
  if (!key.starts_with(readings) || key.size() == readings.size() || key.size() > 100)
    return t.reject("the topic has no valid serial number");
  t.send<Reading>("device/" + std::string{key.substr(readings.size())},
                  [&](Reading::Builder copy) { copy.setCelsius(reading.getCelsius()); });
}

void summarize(Device::Reader device, Summary::Builder summary) {
  summary.setCount(device.getCount());
  summary.setMean(device.getCount() == 0 ? 0 : device.getSum() / static_cast<double>(device.getCount()));
  summary.setHighest(device.getHighest());
  summary.setSilent(device.getSilent());
}

// MQTT clients receive this on the topic "summaries/<serial number>".
void publish_summary(turn& t) {
  t.publish_json<Summary>("amq.topic", "summaries." + std::string{t.id()},
                          [&](Summary::Builder summary) { summarize(t.state(), summary); });
}

void on_reading(turn& t, Reading::Reader reading) {
  auto device = t.state();
  device.setHighest(device.getCount() == 0 ? reading.getCelsius()
                                           : std::max(device.getHighest(), reading.getCelsius()));
  device.setCount(device.getCount() + 1);
  device.setSum(device.getSum() + reading.getCelsius());
  device.setSilent(false);
  // Setting it again moves it, so that it comes only when the device falls silent.
  t.remind<Silence>("silence", 1h, [](Silence::Builder) {});
  publish_summary(t);
}

void on_ask(turn& t, AskSummary::Reader) {
  t.reply<Summary>([&](Summary::Builder summary) { summarize(t.state(), summary); });
}

void on_silence(turn& t, Silence::Reader) {
  t.state().setSilent(true);
  publish_summary(t);
}

posthorn::result<void> add_actors(posthorn::node& node) {
  auto added = node.add(posthorn::durable<Device>("device")
                            .on<Reading>(on_reading)
                            .on<AskSummary>(on_ask)
                            .on<Silence>(on_silence)
                            .idle_after(30s)
                            .shards(8));
  if (added) added = node.add(posthorn::durable<Intake>("intake").on_untyped<Reading>(on_published));
  return added ? node.bind("intake/readings", "amq.topic", "readings.*") : added;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc > 1 && argv[1][0] == '-') {
    std::cout << "usage: telemetry [DIRECTORY [PORT]]\n";
    return std::string_view{argv[1]} == "--help" ? 0 : 2;
  }
  const std::string directory = argc > 1 ? argv[1] : "telemetry-data";
  const auto port = static_cast<std::uint16_t>(argc > 2 ? std::atoi(argv[2]) : 5672);

  sigset_t until;
  sigemptyset(&until);
  sigaddset(&until, SIGINT);
  sigaddset(&until, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &until, nullptr);

  auto node = posthorn::node::start({.data_directory = directory, .strict_sends = true});
  if (!node) {
    std::cerr << "telemetry: " << node.error().text << '\n';
    return EXIT_FAILURE;
  }
  const auto added = add_actors(**node);
  if (!added) {
    std::cerr << "telemetry: " << added.error().text << '\n';
    return EXIT_FAILURE;
  }
  posthorn::amqp_settings door_settings;
  door_settings.host = "127.0.0.1";
  door_settings.port = port;
  door_settings.protocols = {posthorn::mqtt_protocol()};  // The same port serves MQTT.
  auto door = posthorn::listen_for_amqp(**node, door_settings);
  if (!door) {
    std::cerr << "telemetry: " << door.error().text << '\n';
    return EXIT_FAILURE;
  }
  std::cout << "MQTT devices publish to mqtt://127.0.0.1:" << (*door)->port() << '\n';
  std::cout << "devices are waited for at amqp://guest:guest@127.0.0.1:" << (*door)->port() << std::endl;

  int signal = 0;
  sigwait(&until, &signal);
  (*door)->stop(1s);
  return EXIT_SUCCESS;
}
