// Chunk sync (R10): a replica whose leader no longer keeps the entries it needs is filled from the
// leader's applied state.
//
// Target: raft stops it from standing for election and acknowledging; a checkpoint makes "being
// filled" durable before the first change. Then: kBegin (the leader's applied index S with its
// term, fences and configuration at S), kPages (which pages exist and changed), kBlock (content of
// a block as the leader has it applied now, at some index >= S), written straight to the chunk
// store. A last checkpoint says "applied S, not being filled"; then the log goes on at S + 1. Why
// blocks read at different indexes >= S are right: everything read is committed, so whoever can be
// elected has those entries and this replica replays them in order before it serves anything;
// writing sectors is idempotent; fences are those of S. A broken connection, a new leader or a
// restart leaves "being filled" in place and starts again, but for pages that were complete: their
// index says so.
//
// Passes: what the leader changes while it fills must be in its log still when the replica is
// filled, and one pass over everything may take longer than a small log lasts. So a pass that was
// long is followed by another, which asks only for the blocks that changed since the one before
// began (docs/decisions/0015).
//
// The leader needs no lease, only an S at or behind what the target has applied: with a lease asked
// for, followers that are filled could be what a new leader waits for to get one. One loop thread.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "native/copyset/server_state.h"

namespace curve::copyset {

enum class SyncKind : uint8_t { kBegin = 1, kPages = 2, kBlock = 3 };

// kSyncRequest and kSyncReply (docs/formats/wire.md, "Chunk sync").
struct SyncRequestBody {
  uint8_t kind = 0;
  uint8_t ranges = 1;  // kBegin: whoever asks reads ranges of deleted volumes (fences.h)
  uint8_t reserved[2] = {};
  uint32_t cursor = 0;  // kPages: number of pages already listed; kBegin: bytes that came already
  CopysetId copyset = 0;
  VolumeId volume = 0;  // kBlock
  uint32_t chunk = 0;
  uint32_t block = 0;
  // kBegin: pages that have not changed since `applied` stay; S must not be before `commit`.
  Index applied = 0, commit = 0;
};
static_assert(sizeof(SyncRequestBody) == 48);
// kBegin: index, term; `count` bytes, of which the payload has what fits, from `cursor` on: u64
// bytes that will be asked for, about; u64 config_index, u32 config bytes, config, fences. kPages:
// `count` x SyncPage; count 0: that was all. kBlock: written, `count` CRCs (one per written
// sector); the payload is the whole block; `term`: sectors whose content nobody can give now, each
// of which counts as damaged under its CRC (R11), so that a replica is filled although a disk has a
// bad spot.
struct SyncReplyBody {
  uint8_t kind = 0;
  uint8_t reserved = 0;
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
struct SyncPage {
  VolumeId volume = 0;
  uint32_t chunk = 0;
  uint32_t page = 0;
  Index index = 0;      // nothing in it has changed since, but for `recent`
  uint64_t blocks = 0;  // bit per block: may hold data
  uint64_t recent = 0;  // bit per block: changed behind what the target has, whatever `index` says
};
static_assert(sizeof(SyncPage) == 40);

// A pass of at most this share of the log is the last one: what comes meanwhile is small against
// what a leader keeps of its own (a quarter).
inline constexpr uint64_t kLastPassShare = 64;
inline constexpr uint64_t kSpaceAgainNs = 1'000'000'000;  // who waits for space looks again
inline constexpr uint32_t kSyncPagesAtOnce = 512;         // in a turn of the loop

// The leader's side. Holds per peer and copyset the list of pages made at kBegin, and which blocks
// have moved to the store since, until the peer is filled.
class SyncSource {
 public:
  explicit SyncSource(StoreServer::State& server);
  ~SyncSource();
  void request(const StoreId& peer, wire::Connection* connection, wire::Frame& frame);
  void block_read(Request* request);  // a kBlock read is complete
  uint16_t unreadable(Request& request) const;
  // A background pass begins: these blocks of the overlay change in the store.
  void moving(Copyset& copyset, std::span<const Overlay::FrozenBlock> blocks);
  void peer_closed(const StoreId& peer);
  void forget(CopysetId copyset);
  // R10: the replica is filled itself, and `moving` does not hear of what changes so.
  void forget_fillings(CopysetId copyset);
  bool goes_on(CopysetId copyset) const;  // somebody is filled, and does not wait for space
  // Everybody who is filled gets the block with the next pass in any case: it changed in this one.
  bool is_filled_again(const Copyset& copyset, const ChunkKey& chunk, uint32_t block) const;

 private:
  void refuse(wire::Connection* connection, SyncKind kind, CopysetId copyset, Code code,
              uint64_t tag);
  struct Filling {
    Index start = 0;  // S of the last kBegin; 0: none
    // When, less the time in which nothing was asked for, and how much had to be filled then.
    uint64_t begun_ns = 0, asked_ns = 0, bytes = 0;
    uint64_t busy_ns = 0;  // when it went on last
    bool listed = false;
    std::vector<SyncPage> pages;
    std::vector<std::byte> head;  // what kBegin answers, until all of it is sent
    Term term = 0;                // of S
    // Whoever waits for space, or for its turn, is not slow.
    void asked(uint64_t now_ns) {
      const uint64_t last_ns = std::max(begun_ns, asked_ns);
      if (now_ns > last_ns + kPauseNs) {
        begun_ns += now_ns - last_ns;
      } else {
        busy_ns = now_ns;
      }
      asked_ns = now_ns;
    }
    static constexpr uint64_t kPauseNs = 500'000'000;
    // Blocks that went to the store since: with those in the overlay, all that changed behind S.
    std::map<chunkstore::PageId, uint64_t> moved;
  };
  // A list that is made: of a full store some hundred thousand pages, and the loop has leases to
  // keep. One after the other, a few pages a turn.
  struct Listing {
    CopysetId copyset = 0;
    StoreId peer;
    SyncRequestBody asked;
    uint64_t tag = 0;
    bool begun = false, follows = false;
    Filling before;                                // of the pass that this one follows
    std::map<chunkstore::PageId, SyncPage> newer;  // what the overlay had at S
    chunkstore::PageId at;
    uint64_t blocks = 0;
  };
  bool has_list(CopysetId copyset, const StoreId& peer) const;
  void list_some();
  bool list(Listing& listing, uint32_t& left);
  Code begin_listing(Listing& listing, Copyset& copyset);
  bool list_next(Listing& listing, Copyset& copyset, Filling& filling);
  void add_page(Listing& listing, SyncPage page, Filling& filling);
  void keep_ahead(Copyset& copyset, const Filling& before, uint64_t bytes);
  void send_head(wire::Connection* connection, CopysetId copyset, Filling& filling, uint32_t from,
                 uint64_t tag);
  void pages(const StoreId& peer, wire::Connection* connection, Copyset& copyset,
             const SyncRequestBody& body, uint64_t tag);
  void block(const StoreId& peer, Copyset& copyset, const SyncRequestBody& body, uint64_t tag);
  StoreServer::State& server_;
  std::map<std::pair<CopysetId, StoreId>, Filling> fillings_;
  std::deque<Listing> listings_;
  io::Timer timer_;  // armed while there are listings
};

// The side that is filled; one per copyset while it lasts.
class SyncTarget {
 public:
  SyncTarget(StoreServer::State& server, Copyset& copyset, const StoreId& leader);
  ~SyncTarget();
  void start();
  [[nodiscard]] bool reply(wire::Frame& frame);  // false: malformed
  void restart(const StoreId& leader);           // another leads
  void lost();                                   // the connection broke: goes on when it is back
  const StoreId& leader() const { return leader_; }
  // What the last checkpoint of the sync must say instead of the replica's own word.
  bool finishing() const { return phase_ == Phase::kFinishing; }
  // R8: the replica acknowledges nothing (R10), so its log has no blocks set aside: what is filled
  // in needs the same ones. Before the end it gets its own, see finish().
  bool log_has_no_space() const;
  Index index() const { return index_; }
  uint64_t bytes_done() const { return bytes_done_; }
  uint64_t bytes_total() const { return std::max(bytes_total_, bytes_done_); }
  uint64_t fence_bytes() const { return fence_bytes_; }  // R8: that it will need in a checkpoint
  void override_blob(replica::GroupBlob& blob, std::vector<std::byte>& fences) const;

 private:
  enum class Phase : uint8_t { kMarking, kBeginning, kListing, kFinishing, kDone };
  struct Write;
  void send(SyncKind kind, uint64_t tag, const ChunkKey& chunk, uint32_t block);
  bool on_head(const SyncReplyBody& reply, std::span<const std::byte> part);
  bool on_begin(const SyncReplyBody& reply, std::span<const std::byte> rest);
  bool on_pages(const SyncReplyBody& reply, std::span<const std::byte> rest);
  bool on_block(const SyncReplyBody& reply, std::span<const std::byte> rest, base::Buffer payload);
  chunkstore::PageId id_of(const SyncPage& page) const;
  void plan();
  void plan_page(const SyncPage& page);
  void want(const chunkstore::PageId& page, uint64_t blocks);
  void take_away(const chunkstore::PageId& page, uint64_t blocks);
  // Comes before each change of a block. R10: where an earlier leader has filled in what is newer
  // than S, the page is no longer complete behind S from here on.
  void clear(const ChunkKey& chunk, uint16_t block, uint16_t mask);
  void clear_gone();
  void block_done(const ChunkKey& chunk, uint16_t block);
  void part_done(const chunkstore::PageId& page);
  void pump();
  void look_at_leader(uint64_t now);
  bool hurries() const;
  bool ask_for_next(uint64_t now);
  void ask_for_blocks(uint64_t now);
  void write_next();
  void mark_complete();
  void begin_list();
  void end_pass();
  void finish();
  void last_checkpoint(Code code);
  void wait_for_space();
  void wait_for_fences();
  void say_it_waits(const char* what);
  void after_checkpoint(std::function<void()> then);
  bool doubts_its_pages() const;
  Index unchanged_since() const;
  bool take_turn();  // of those that may be filled at once
  void give_turn_back();

  StoreServer::State& server_;
  Copyset& copyset_;
  StoreId leader_;
  bool has_turn_ = false;
  Phase phase_ = Phase::kMarking;
  uint64_t attempt_ = 0;  // replies of an earlier attempt are ignored (tag)
  Index index_ = 0;
  Index holds_ = 0;  // the highest index that a block which came may be of
  // S of the last pass of this attempt that came to its end: everything through it is here.
  Index passed_ = 0;
  uint64_t pass_blocks_ = 0;  // asked for in this pass
  uint32_t passes_ = 0;       // that have ended
  Term term_ = 0;
  Term begun_in_ = 0;  // the term of this replica when it heard of S
  raft::Config config_;
  Index config_index_ = 0;
  std::vector<std::byte> head_;  // of what kBegin answers: as much as came
  std::vector<std::byte> fences_;
  uint64_t fence_bytes_ = 0;
  uint32_t listed_ = 0;
  std::deque<SyncPage> pages_;  // of the leader's list, not compared with what is here yet
  struct Gone {
    chunkstore::PageId page;
    uint64_t blocks;
  };
  std::deque<Gone> gone_;  // what is here and not there
  bool waits_for_space_ = false;
  uint64_t said_waits_ns_ = 0;
  bool listing_ = false, all_listed_ = false, all_planned_ = false, begin_sent_ = false;
  uint64_t begin_after_ns_ = 0, ask_after_ns_ = 0, heard_ns_ = 0;
  chunkstore::PageId last_page_;
  struct Want {
    ChunkKey chunk;
    uint16_t block;
    auto operator<=>(const Want&) const = default;
  };
  bool reserve(Write& write);
  uint32_t pages_for(const Want& want) const;
  bool has_place_for(const Want& want) const;
  std::deque<Want> wanted_;
  std::set<Want> asked_;    // and not answered
  uint32_t requested_ = 0;  // blocks asked for and not yet written; each is in the store's budget
  std::map<chunkstore::PageId, uint32_t> pages_left_;  // parts of it that are not written yet
  std::vector<std::pair<chunkstore::PageId, Index>> complete_;  // to be marked with that index
  uint64_t bytes_done_ = 0, bytes_total_ = 0;
  std::deque<std::unique_ptr<Write>> ready_;  // wait while a checkpoint runs
  uint32_t writes_ = 0;
  std::function<void()> then_;  // a checkpoint had no room: it is tried again then
  uint64_t checkpoint_after_ns_ = 0;
  io::Timer timer_;  // asks again, looks whether a checkpoint has ended
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace curve::copyset
