#include "base/closest_word.hpp"

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <utility>

namespace posthorn {

namespace {

// Counts the letters to be changed, left out, put in or swapped with their neighbour, to make one word of the other.
std::size_t slips_between(std::string_view a, std::string_view b) {
  std::vector<std::size_t> before(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
  std::iota(last.begin(), last.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const bool same = a[i - 1] == b[j - 1];
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + (same ? 0U : 1U)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        row[j] = std::min(row[j], before[j - 2] + 1);
      }
    }
    std::swap(before, last);
    std::swap(last, row);
  }
  return last[b.size()];
}

// Longer than any word we know: no need to compare it.
constexpr std::size_t word_size_max = 64;

}  // namespace

std::string_view closest_word(std::string_view written, const std::vector<std::string>& known) {
  if (written.size() > word_size_max) return {};
  std::string_view best;
  auto fewest = std::max<std::size_t>(1, written.size() / 3) + 1;
  for (const auto& word : known) {
    if (const auto slips = slips_between(written, word); slips < fewest) {
      fewest = slips;
      best = word;
    }
  }
  return best;
}

}  // namespace posthorn
