// Each MQTT device has a durable actor, "device/<serial number>", which its first reading creates. See README.md.
#include "examples/short_arguments.hpp"
#include "telemetry.capnp.h"

#include <posthorn/posthorn.hpp>

#include <algorithm>
#include <chrono>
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

constexpr posthorn::actor_handle<void(Reading), Summary(AskSummary)> devices{"device"};
constexpr posthorn::actor_handle<void(Reading)> intake{"intake"};

// The topic "readings/<serial number>" arrives as a routing key with this prefix.
constexpr std::string_view readings = "readings.";

// The forwarded message is part of the turn, so a crash neither loses nor repeats it.
void on_published(posthorn::turn<Intake>& t, Reading::Reader reading) {
  const auto key = t.raw().message().routing_key();
  if (!key.starts_with(readings) || key.size() == readings.size() || key.size() > 100)
    return t.reject("the topic has no valid serial number");
  t.send<Reading>(devices[key.substr(readings.size())], reading);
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

posthorn::service fleet() {
  return posthorn::service("fleet").shards(8).with(
      posthorn::durable<Device>(devices)
          .on<Reading>(on_reading)
          .on<AskSummary>(on_ask)
          .on<Silence>(on_silence)
          .idle_after(30s),
      posthorn::durable<Intake>(intake).on_untyped<Reading>(on_published));
}

posthorn::result<void> bind_intake(posthorn::node& node) {
  return node.bind(intake["readings"].name(), "amq.topic", "readings.*");
}

void print_addresses(posthorn::node_ports ports) {
  std::cout << "MQTT devices publish to mqtt://127.0.0.1:" << ports.amqp << '\n';
  std::cout << "devices are waited for at amqp://guest:guest@127.0.0.1:" << ports.amqp << std::endl;
}

}  // namespace

int main(int argc, char** argv) {
  const posthorn::run_options options{.defaults = {{"node.data_dir", "telemetry-data"},
                                                   {"amqp.listen", "127.0.0.1:5672"},
                                                   {"http.listen", "127.0.0.1:0"}},
                                      .on_start = bind_intake,
                                      .on_ready = print_addresses};
  return example::run(argc, argv, {"--data-dir=", "--amqp=127.0.0.1:"}, fleet(), options);
}
