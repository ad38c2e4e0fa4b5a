// ReadCache lets records that lie close together share one read of the device. A follower that
// catches up needs nearly every record of a part of the log, but its groups ask for them one by
// one. The cache reads the log in pieces, and keeps the last ones for a moment.
//
// Invariants:
//  - A piece is never stale. It is named by its logical position, which neither a reused segment
//    nor a copied record has again (R7), and it holds only appends that were done before its read.
//  - The cache vouches for nothing. Its user verifies the bytes like those of the device. If they
//    fail, the user calls distrust() and asks the device, which may have been repaired (R11).
//  - It holds at most kPiecesMax pieces, and none once it has been idle for kIdleNs.
// Thread: the loop's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "native/wal/wal.h"

namespace curve::wal {

class ReadCache {
 public:
  static constexpr uint64_t kPieceBytes = 256u << 10;
  static constexpr size_t kPiecesMax = 64;
  static constexpr uint64_t kIdleNs = 1'000'000'000;

  explicit ReadCache(Wal::State& log);
  ~ReadCache();
  ReadCache(const ReadCache&) = delete;
  ReadCache& operator=(const ReadCache&) = delete;

  // How many bytes from `position` on one read() can give. 0: the append there is not done.
  uint64_t bytes_from(uint64_t position) const;
  // Fills the one iovec of `op` from `position`, and ends it in a later turn. The caller has pinned
  // the segment. False: the cache does not take the read, and the caller must ask the device.
  [[nodiscard]] bool read(uint64_t position, io::FileOp* op);
  // The piece that holds `position` gave an error or bad bytes. While the cache keeps it, reads
  // within it go to the device, so that a bad sector does not fail one large read after another.
  void distrust(uint64_t position);

 private:
  // Appends wait at the device behind the pieces that are being read.
  static constexpr uint32_t kReadingMax = 2;
  // A piece is a waste where few of its records are wanted, as when the follower shares few groups
  // with this store. Pieces are therefore paid for with credit, which the reads that they serve
  // earn back. Other reads earn a little, so that the cache tries again now and then.
  static constexpr uint64_t kHitCreditBytes = 32u << 10, kMissCreditBytes = 1u << 10;
  static constexpr uint64_t kCreditBytesMax = 16 * kPieceBytes;

  struct Request {
    uint64_t position = 0;
    io::FileOp* op = nullptr;
  };
  struct Piece {
    ReadCache* cache = nullptr;
    uint64_t start = 0;
    uint64_t last_use = 0;
    base::Buffer bytes;
    bool is_read = false, distrusted = false;
    // Invariant: not empty until the piece is read. Their pins keep its segment (R7).
    std::vector<Request> waiting;
    io::FileOp op;
    iovec iov{};
  };

  uint64_t start_of(uint64_t position) const;
  Piece* find_or_add(uint64_t position, uint64_t bytes);
  bool make_room();
  void read_pieces();
  void piece_read(Piece& piece);
  void answer(const Piece& piece, const Request& request);
  void earn(uint64_t bytes);
  void on_idle_timer();

  Wal::State& log_;
  std::map<uint64_t, Piece> pieces_;  // by their start
  std::deque<Piece*> unread_;
  uint32_t reading_ = 0;
  uint64_t credit_bytes_ = kCreditBytesMax;
  uint64_t uses_ = 0, used_ns_ = 0;
  io::Timer idle_timer_;
};

}  // namespace curve::wal
