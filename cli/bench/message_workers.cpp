#include "cli/bench/message_workers.hpp"

#include "cli/bench/consumer.hpp"
#include "cli/bench/message_client.hpp"
#include "cli/bench/producer.hpp"
#include "cli/bench/worker_share.hpp"

#include <cstring>

namespace posthorn {

namespace {

using client_event = message_client::event::kind;

std::unique_ptr<message_client> make_message_client(const load_options& options) {
  if (options.protocol == load_protocol::amqp10) return make_amqp10_client(options);
  if (options.protocol == load_protocol::zmtp) return make_zmtp_client(options);
  return options.protocol == load_protocol::mqtt ? make_mqtt_client(options) : make_stomp_client(options);
}

class message_producer final : public producer {
public:
  using producer::producer;

  result<void> connect() override {
    auto client = make_message_client(stage_.options);
    if (auto ok = client->open(stage_.options.name + "-p" + std::to_string(index_), false); !ok) return ok;
    for (const auto queue : share_of(index_, stage_.options.producers, stage_.options.queues)) {
      if (auto ok = client->add_destination(destination_of(queue)); !ok) return ok;
    }
    limit_window(client->window_max());
    messages_ = client.get();
    adopt(std::move(client));
    return {};
  }

private:
  const std::string& destination_of(unsigned queue) {
    if (std::exchange(last_queue_, queue) != queue) destination_ = queue_name_of(stage_.options, queue);
    return destination_;
  }

  bool has_credit(unsigned queue) override { return messages_->has_credit(destination_of(queue)); }

  void append(unsigned queue, unsigned, std::uint16_t, std::size_t size, std::uint64_t now) override {
    body_.resize(size, 'x');
    if (size >= sizeof now) std::memcpy(body_.data(), &now, sizeof now);
    messages_->append_publish(destination_of(queue), body_, unsent_);
  }

  result<void> listen() override {
    if (auto received = messages_->receive_now(); !received) return received.error();
    while (true) {
      const auto read = messages_->next(unsent_);
      if (!read) return read.error();
      if (read->what == client_event::none) return {};
      const bool is_ack = read->what == client_event::confirmed;
      if (is_ack || read->what == client_event::rejected) settle(1, read->tag, false, is_ack, read->count);
    }
  }

  message_client* messages_ = nullptr;
  std::optional<unsigned> last_queue_;
  std::string destination_, body_;
};

class message_consumer final : public consumer {
public:
  using consumer::consumer;

  result<void> connect() override {
    const auto& options = stage_.options;
    auto client = make_message_client(options);
    if (auto ok = client->open(options.name + "-c" + std::to_string(index_), true); !ok) return ok;
    for (const auto queue : share_of(index_, options.consumers, options.queues)) {
      if (auto ok = client->subscribe(queue_name_of(options, queue)); !ok) return ok;
    }
    messages_ = client.get();
    adopt(std::move(client));
    return {};
  }

private:
  result<std::uint64_t> take_deliveries(std::uint64_t count_max) override {
    const auto now = now_ns();
    std::uint64_t count = 0;
    while (count < count_max) {
      const auto read = messages_->next(unsent_);
      if (!read) return read.error();
      if (read->what == client_event::none) break;
      if (read->what != client_event::message) continue;
      ++count;
      record_latency(as_bytes(read->body), now);
      if (stage_.options.is_auto_ack) continue;
      has_unacknowledged_ = true;
      if (++unacknowledged_ >= ack_every_) acknowledge_all();
    }
    return count;
  }

  void acknowledge_all() override {
    messages_->append_acks(unsent_);
    unacknowledged_ = 0;
    has_unacknowledged_ = false;
  }

  message_client* messages_ = nullptr;
  unsigned unacknowledged_ = 0;
};

}  // namespace

std::unique_ptr<load_connection> make_message_producer(load_stage& stage, load_tally& tally, unsigned index) {
  return std::make_unique<message_producer>(stage, tally, index);
}

std::unique_ptr<load_connection> make_message_consumer(load_stage& stage, load_tally& tally, unsigned index) {
  return std::make_unique<message_consumer>(stage, tally, index);
}

result<std::unique_ptr<broker_connection>> open_idle_connection(const load_options& options, unsigned index) {
  if (options.protocol == load_protocol::amqp) {
    auto opened = amqp_client::open(options.broker);
    if (!opened) return opened.error();
    return std::unique_ptr<broker_connection>{std::move(*opened)};
  }
  auto client = make_message_client(options);
  const auto name = options.name + "-i" + std::to_string(index);
  if (auto ok = client->open(name, true); !ok) return ok.error();
  if (options.protocol == load_protocol::mqtt) {
    if (auto ok = client->subscribe("devices/" + name + "/in"); !ok) return ok.error();
  } else if (options.protocol == load_protocol::zmtp) {
    if (auto ok = client->subscribe(""); !ok) return ok.error();
  }
  return std::unique_ptr<broker_connection>{std::move(client)};
}

}  // namespace posthorn
