// The control calls for searches and jobs. They check arguments and permissions
// (docs/services/workflow-search.md).
//
//   runs.search   {filter, count?, after?}
//   runs.count    {filter}
//   jobs.create   {action, filter, id?, key?, reason?, signal?}
//   jobs.get, jobs.stop   {id}
//   jobs.list     {count?, after?}
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::search {

[[nodiscard]] control::builtin_feature search_feature();

}  // namespace posthorn::search
