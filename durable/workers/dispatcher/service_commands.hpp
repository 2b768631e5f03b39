// Changes the stored services. `done` is called once, on any thread, when the change is durable and this node has its kinds.
// An error other than `refused` may pass.
//
// Threads   any. No function blocks.
#pragma once

#include <functional>

#include "access/service_manifest.hpp"

namespace posthorn {
struct node_context;
}

namespace posthorn::workers {

using command_outcome = std::function<void(const result<void>&)>;

void register_release(node_context& node, std::shared_ptr<const service_manifest> manifest,
                      command_outcome done);
// With `fall_back_from`, nothing changes unless that release is still the current one.
void use_release(node_context& node, std::string service, std::string release, command_outcome done,
                 std::string fall_back_from = {}, bool is_redeploy = false);
void delete_service(node_context& node, std::string service, command_outcome done);

}  // namespace posthorn::workers
