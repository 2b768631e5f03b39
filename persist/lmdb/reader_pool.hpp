// Keeps one finished read transaction for the next reader. A new one allocates about 2 KiB and locks LMDB's
// table of readers. The kept one pins no pages.
//
// Threads     any. The environment must be open with MDB_NOTLS.
// Ownership   the environment outlives the pool, and the pool outlives its transactions.
#pragma once

#include "persist/lmdb/transaction.hpp"

#include <atomic>
#include <memory>

namespace posthorn {

class reader_pool {
public:
  struct recycler {
    reader_pool* pool;

    void operator()(MDB_txn* txn) const noexcept {
      mdb_txn_reset(txn);
      pool->keep(txn);
    }
  };
  using transaction = std::unique_ptr<MDB_txn, recycler>;

  explicit reader_pool(const environment_ptr& environment) noexcept : environment_{environment} {}
  ~reader_pool() { keep(nullptr); }
  reader_pool(const reader_pool&) = delete;
  reader_pool& operator=(const reader_pool&) = delete;

  [[nodiscard]] result<transaction> begin() {
    if (auto* const kept = spare_.exchange(nullptr)) {
      if (mdb_txn_renew(kept) == MDB_SUCCESS) return transaction{kept, {this}};
      mdb_txn_abort(kept);
    }
    auto made = read_transaction::begin(environment_.get());
    if (!made) return made.error();
    return transaction{made->release(), {this}};
  }

private:
  void keep(MDB_txn* txn) noexcept {
    if (auto* const surplus = spare_.exchange(txn)) mdb_txn_abort(surplus);
  }

  const environment_ptr& environment_;
  std::atomic<MDB_txn*> spare_{nullptr};
};

}  // namespace posthorn
