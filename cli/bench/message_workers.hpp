// The producers, consumers and idle connections of a load over a `message_client`.
#pragma once

#include "cli/bench/load_connection.hpp"

namespace posthorn {

[[nodiscard]] std::unique_ptr<load_connection> make_message_producer(load_stage& stage, load_tally& tally,
                                                                     unsigned index);
[[nodiscard]] std::unique_ptr<load_connection> make_message_consumer(load_stage& stage, load_tally& tally,
                                                                     unsigned index);

// Also serves AMQP. An idle MQTT connection subscribes to a topic of its own, as a device does.
[[nodiscard]] result<std::unique_ptr<broker_connection>> open_idle_connection(const load_options& options,
                                                                              unsigned index);

}  // namespace posthorn
