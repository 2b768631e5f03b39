#include "base/json_arena.hpp"

#include <atomic>
#include <functional>
#include <memory>

namespace posthorn {

namespace {

class json_arena final : public boost::json::memory_resource {
public:
  explicit json_arena(std::size_t size)
      : size_{size}, block_{std::make_unique_for_overwrite<std::byte[]>(size)} {}

private:
  static constexpr std::size_t alignment = 8;

  void* do_allocate(std::size_t size, std::size_t wanted_alignment) override {
    if (size < size_ && wanted_alignment <= alignment) {
      const auto padded = (size / alignment + 1) * alignment;
      if (const auto at = used_.fetch_add(padded, std::memory_order_relaxed); at + padded <= size_)
        return block_.get() + at;
    }
    return heap_->allocate(size, wanted_alignment);
  }
  void do_deallocate(void* memory, std::size_t size, std::size_t wanted_alignment) override {
    const std::less<const void*> is_before;
    if (is_before(memory, block_.get()) || !is_before(memory, block_.get() + size_))
      heap_->deallocate(memory, size, wanted_alignment);
  }
  [[nodiscard]] bool do_is_equal(const memory_resource& other) const noexcept override {
    return this == &other;
  }

  const std::size_t size_;
  const std::unique_ptr<std::byte[]> block_;
  const boost::json::storage_ptr heap_;
  std::atomic<std::size_t> used_{0};
};

}  // namespace

boost::json::storage_ptr make_json_arena(std::size_t size) {
  return boost::json::make_shared_resource<json_arena>(size);
}

}  // namespace posthorn
