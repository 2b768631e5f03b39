#include "gateway/kafka/group_access.hpp"

#include "gateway/kafka/truncated_offsets.hpp"
#include "mailbox/kafka/group_limits.hpp"

#include <set>
#include <utility>

namespace posthorn::kafka {

namespace {

void continue_group_series(call& c, const group_series& series, std::set<std::string_view>& asked,
                           std::size_t index) {
  while (index < series.groups.size() && !asked.insert(series.groups[index]).second) ++index;
  if (index == series.groups.size()) return series.on_done();
  ask_group(c, series.groups[index], series.request_for(index),
            [&c, &series, &asked, index](group_answer answer) {
              series.on_answer(index, std::move(answer));
              continue_group_series(c, series, asked, index + 1);
            });
}

}  // namespace

// Without coordinators, the error makes the client send FindCoordinator, which creates them.
void ask_group(call& c, const std::string& group, group_request request,
               std::function<void(group_answer)> then) {
  if (std::holds_alternative<group_read_offsets>(request)) {
    then = [&c, next = std::move(then)](group_answer read) {
      correct_truncated_offsets(c, std::move(read), next);
    };
  }
  auto answer = c.later<group_answer>(std::move(then));
  if (group.empty() || group.size() > group_limits::name_size_max)
    return answer({error_code::invalid_group_id});
  if (!c.may_use_group(group)) return answer({error_code::group_authorization_failed});
  const auto coordinator = coordinator_at(c.snapshot(), coordinator_index(group));
  if (!coordinator) return answer({error_code::not_coordinator});
  call_coordinator(*coordinator, group, std::move(request), std::move(answer));
}

void ask_groups(call& c, group_series series) {
  continue_group_series(c, c.keep<group_series>(std::move(series)), c.keep<std::set<std::string_view>>(), 0);
}

}  // namespace posthorn::kafka
