// The dashboard's files, compressed and embedded in the program. A build without the dashboard has none.
//
// dashboard/bundle.py generates the files and their table.

#pragma once

#include <span>
#include <string_view>

namespace posthorn::dashboard {

struct asset {
  std::string_view path;                // as in the request: "/index.html"
  std::string_view type;                // its media type
  std::span<const unsigned char> gzip;  // the content, compressed with gzip
  bool immutable;  // the name contains a hash of the content, so it may be cached forever
};

// Returns the assets sorted by path. They live as long as the program.
std::span<const asset> assets();

}  // namespace posthorn::dashboard
