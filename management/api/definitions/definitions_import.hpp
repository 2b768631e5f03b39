// A file of definitions, taken into a node: first users, virtual hosts, permissions and policies, then exchanges, queues and
// bindings.
//
// All that can be taken is taken, and what is there and not in the file, stays. What was left out is named with its reason, in
// the answer and in the node's log; valid entries without an effect here are kept for exports. A permission or a
// limit that cannot be read fails the whole file (access/definitions/definitions.hpp).
//
// Threads   never waits; the answer comes on any thread, or at once.
#pragma once

#include "access/definitions/definitions.hpp"
#include "base/result.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

class administration;
struct import_progress;

// `octets` is the file as it was saved, in any encoding of Unicode. `vhost`: what is in it is for this virtual host, whatever
// the file says. The answer is an error when the file is of no use as a whole, with a sentence, and then nothing has changed; or
// when not all of it could be made durable. `node` outlives the answer. `user` becomes the owner of the file's links.
void import_file(administration& node, std::string_view octets, std::optional<std::string> vhost,
                 std::string_view user, std::function<void(const result<import_report>&)> answer,
                 std::shared_ptr<import_progress> progress = nullptr);

// Removes the queues of MQTT's sessions and shared subscriptions, with their bindings. Without its session, such a queue
// would never expire. Returns the number of removed queues.
std::size_t remove_mqtt_queues(definitions& from);

}  // namespace posthorn::http
