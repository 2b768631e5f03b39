#include "broker/messages.hpp"

#include "actors/fair_sharing.hpp"
#include "actors/program_actor.hpp"
#include "broker/queues/queue.hpp"

#include <caf/init_global_meta_objects.hpp>

#include <mutex>

namespace posthorn {

static_assert(caf::id_block::posthorn_node::end <= first_own_type_id + own_type_ids_max,
              "a program's type ids may begin after these");

result<void> make_own_types_known() {
  static std::mutex mutex;
  static bool known = false;
  const std::lock_guard guard{mutex};
  if (known) return {};
  if (auto r = check_type_ids_unused(first_own_type_id, caf::id_block::posthorn_node::end); !r) return r;
  caf::init_global_meta_objects<caf::id_block::posthorn_runtime>();
  caf::init_global_meta_objects<caf::id_block::posthorn_node>();
  caf::core::init_global_meta_objects();
  set_mailbox_actor_classes(typeid(worker_actor::stateful_impl<worker_shell<queue_port>>),
                            typeid(program_actor<worker_shell<queue_port>>));
  known = true;
  return {};
}

}  // namespace posthorn
