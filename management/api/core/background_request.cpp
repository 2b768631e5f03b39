#include "management/api/core/background_request.hpp"

#include <utility>

namespace posthorn::http {

std::optional<response> refusal_to_look(const call& asked, const std::string& vhost,
                                        const std::string& queue) {
  if (asked.node.messages == nullptr) return error_response(404, "nothing is here");
  return refusal_to_see(asked, vhost, queue);
}

std::optional<response> refusal_to_take(const call& asked, const std::string& vhost,
                                        const std::string& queue) {
  if (auto no = refusal_to_look(asked, vhost, queue)) return no;
  if (asked.who->may_administer()) return std::nullopt;
  const auto no = vhost_access{asked.permissions(vhost)}.delete_queue(queue);
  return no ? std::optional{error_response(401, no->text)} : std::nullopt;
}

void answer_by_errand(const call& asked, const responder& answer,
                      std::function<response(repair_view&)> work) {
  if (asked.node.messages == nullptr) return answer(error_response(404, "nothing is here"));
  auto& repairs = asked.node.messages->repairs();
  const auto started =
      repairs.start_errand([&repairs, answer, work = std::move(work)] { answer(work(repairs)); });
  if (!started) answer(error_response(started.error()));
}

}  // namespace posthorn::http
