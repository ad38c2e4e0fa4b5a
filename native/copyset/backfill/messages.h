// A backfill fills a replica from its leader's applied state, when the leader no longer has the log
// entries that the replica needs (R10). These are its frames (docs/formats/wire.md, "Chunk sync").
//
// The target first makes "being backfilled" durable. It then asks for the leader's applied index S
// with the fences and configuration at S (kBegin), for the list of pages (kPages), and for each
// block that differs (kBlock), or for just its changed sectors. A last checkpoint says "applied S",
// and the log goes on at S + 1.
//
// Blocks are read at different indexes >= S. That is safe, because all of them are committed, the
// replica replays the entries behind S before it serves anything, and writing a sector is
// idempotent. After a broken connection, a new leader or a restart, the backfill begins again and
// skips the pages that are complete.
//
// What changes during a backfill must still be in the leader's log at its end. A long pass is
// therefore followed by another, which fetches only what changed (docs/decisions/0015).
#pragma once

#include <cstdint>

#include "native/base/buffer.h"
#include "native/base/types.h"

namespace curve::copyset {

enum class SyncKind : uint8_t { kBegin = 1, kPages = 2, kBlock = 3 };

// Which sectors a block request asks for.
enum class SyncSectors : uint8_t {
  kAll = 1,
  kChanged = 2,  // those that changed behind the `applied` of kBegin
};

struct SyncRequestBody {
  uint8_t kind = 0;
  uint8_t reserved = 0;
  uint8_t sectors = 1;  // a SyncSectors, which matters only for kBlock
  // kBlock: for a lost page (page_refills.h), and not for a backfill. Any replica answers that is
  // in the term `commit` and has applied `applied`.
  uint8_t for_lost_page = 0;
  uint32_t cursor = 0;  // kPages: number of pages already listed; kBegin: bytes that came already
  CopysetId copyset = 0;
  VolumeId volume = 0;  // kBlock
  uint32_t chunk = 0;
  uint32_t block = 0;
  // kBegin: pages that have not changed since `applied` stay; S must not be before `commit`.
  Index applied = 0, commit = 0;
};
static_assert(sizeof(SyncRequestBody) == 48);
// What follows the body depends on `kind`:
//  - kBegin: the answer has `count` bytes, of which the payload holds as many as fit, from the
//  request's cursor on. They are the estimated bytes to fetch (u64), config_index (u64), the length
//  of the configuration (u32), the configuration, the fences, and the table of layers.
//  - kPages: `count` SyncPage records. A count of 0 ends the list.
//  - kBlock: 16 CRCs. The reply speaks only of the sectors in the lower half of `count`, and its
//  payload has just the `written` ones, in order. `term` is a mask of sectors that no replica can
//  read now; the target stores them as corrupt, so one bad sector does not stop a backfill (R11).
//  The upper half of `count` is the mask of the block's holes.
struct SyncReplyBody {
  static constexpr uint8_t kPackedPayload = 1;  // in every answer to kBlock but a refusal
  static constexpr uint8_t kPackedBlock = 2;    // the source keeps the block in cells
  static constexpr uint8_t kClientsSlowed = 4;  // those of the source; see budget.h
  static constexpr uint8_t kForLostPage = 8;    // also in a refusal; only release 0.6.0 reads it

  uint8_t kind = 0;
  uint8_t flags = 0;
  uint16_t code = 0;  // curve::Code
  uint32_t count = 0;
  CopysetId copyset = 0;
  Index index = 0;
  Term term = 0;
  VolumeId volume = 0;
  uint32_t chunk = 0;
  uint16_t block = 0;
  uint16_t written = 0;
};
static_assert(sizeof(SyncReplyBody) == 48);
// The sectors of a packed payload, each at its place in the block.
base::Buffer unpack(base::BufferPool& pool, base::Buffer packed, uint16_t mask);

struct SyncPage {
  VolumeId volume = 0;
  uint32_t chunk = 0;
  uint32_t page = 0;
  Index index = 0;      // nothing in it has changed since, but for `recent`
  uint64_t blocks = 0;  // bit per block: may hold data or holes
  uint64_t recent = 0;  // bit per block: changed behind what the target has, whatever `index` says
};
static_assert(sizeof(SyncPage) == 40);

// A pass of at most the WAL's capacity divided by this is the last one. What is written during it
// is small beside the quarter of the WAL that a leader keeps.
inline constexpr uint64_t kLastPassShare = 64;
inline constexpr uint32_t kBackfillPagesPerTurn = 512;

}  // namespace curve::copyset
