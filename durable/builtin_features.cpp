// The list of the features that the node implements with durable actors of its own.
#include "broker/interfaces/actor_directory.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/limits/limit_feature.hpp"
#include "durable/controls/schedules/schedule_feature.hpp"
#include "durable/controls/search/search_feature.hpp"
#include "durable/controls/states/state_feature.hpp"
#include "durable/live/live_feature.hpp"

namespace posthorn {

const std::vector<control::builtin_feature>& control::builtin_features() {
  static const std::vector<builtin_feature> all{scheduling::schedule_feature(), permits::limit_feature(),
                                                search::search_feature(), states::state_feature(),
                                                live::live_feature()};
  return all;
}

result<boost::json::object> check_builtin_definition(std::string_view kind, std::string_view name,
                                                     const boost::json::object& given,
                                                     const boost::json::object* present) {
  try {
    for (const auto& feature : control::builtin_features()) {
      if (feature.kind == kind && feature.check_definition != nullptr)
        return feature.check_definition(name, given, present);
    }
  } catch (const control::call_failure& why) {
    return why.as_error();
  }
  return refused("this version has no such definitions");
}

}  // namespace posthorn
