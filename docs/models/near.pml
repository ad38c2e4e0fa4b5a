/* Near reads (rule R23). This extends fencing.pml by a follower that serves reads: one sector, its exclusive
 * holder, a second holder that steals the volume or joins it for a migration, and one follower.
 *
 * The model takes from fencing.pml that a leader with a lease has every committed entry and refuses fenced
 * writes, so the log holds only committed entries. The value of a write is its index. The follower may lag
 * for any time, restart, and be backfilled from a moving state.
 *
 * Checked: a near read returns the newest value that any client has seen or was promised, and none succeeds
 * after the volume was stolen. With CLOCKS_STOP, the holder's grant may never expire. It then still reads its
 * own writes, and never those of its successor.
 * Deliberate bugs, each must be found: see tools/model.
 */
#define SIZE 5
#define NEVER 255
mtype = { sole, both, stolen };

/* By index: the state after that entry. */
byte value[SIZE + 1];
mtype fence[SIZE + 1];
byte size;

/* The follower. */
byte applied, content;
byte heard = NEVER; /* the first commit index since its start or backfill */
bool filling;

/* The holder. */
bool writing;
byte needed;
bool asking;  /* less than a grant's length has passed since it asked for one */
bool granted; /* the grant that it uses has not expired */

/* The leader. */
bool promised; /* it has granted the request that `asking` counts from */
bool waits;    /* its own count of a grant is running */

/* ghosts */
byte known, own; /* the newest value that any client knows of, and that the holder has written */
bool taken;      /* the attach that steals the volume was answered */

inline append(v, f) { value[size + 1] = v; fence[size + 1] = f; size++ }

active proctype Follower() {
end:
  do
  :: atomic { !filling && applied < size ->
       applied++;
       if :: value[applied] == applied -> content = applied :: else fi
     }
  :: atomic { !filling && heard == NEVER -> heard = size }
#ifndef TRUSTS_APPLIED_INDEX
  :: heard = NEVER /* a restart */
#endif
  :: atomic { applied < size -> filling = true; applied = size };
     atomic {
       content = value[size]; filling = false;
#ifndef TRUSTS_APPLIED_INDEX
       heard = NEVER
#endif
     }
  od
}

active proctype Time() {
end:
  do
  :: granted = false
  :: atomic { asking = false; granted = false }
#if defined(CLOCKS_STOP) || defined(NEW_LEADER_DOES_NOT_WAIT)
  :: waits = false
#else
  :: atomic { !granted && !(asking && promised) -> waits = false }
#endif
  od
}

active proctype Grants() {
  byte index;
  bool first = true;
end:
  do
  :: atomic { asking = true; promised = false };
end_refused:
     atomic {
       fence[size] == sole ->
       promised = true; waits = true; index = size
     };
     atomic {
       if
#ifdef LAPSE_KEEPS_THE_FLOOR
       :: first && index > needed -> needed = index
#else
       :: !granted && index > needed -> needed = index
#endif
       :: else
       fi;
#ifdef GRANT_FROM_ARRIVAL
       granted = true;
#else
       granted = asking;
#endif
       first = false; index = 0
     }
  od
}

active proctype Writes() {
  byte index;
end:
  do
  :: atomic { size < SIZE && (fence[size] == sole || fence[size] == both) ->
       writing = true; append(size + 1, fence[size]); index = size
     };
     known = value[size]; /* a read through the leader */
     atomic {
#ifndef WRITE_LEAVES_NO_INDEX
       needed = (index > needed -> index : needed);
#endif
       own = index; writing = false; index = 0
     }
  od
}

#define MAY_SERVE (!filling && applied >= heard && fence[applied] == sole)

active proctype Reads() {
  byte index, got;
end:
  do
  :: atomic { MAY_SERVE -> index = applied };
     atomic {
       got = content;
#ifndef FOLLOWER_CHECKS_AT_START_ONLY
       if :: !MAY_SERVE -> index = NEVER :: else fi
#endif
     };
     atomic {
       if
#ifdef READ_BESIDE_A_WRITE
       :: index != NEVER && granted && index >= needed ->
#else
       :: index != NEVER && granted && index >= needed && !writing ->
#endif
          assert(fence[got] != stolen && got >= own);
#ifndef CLOCKS_STOP
          assert(!taken && got >= known)
#endif
       :: else
       fi;
       index = 0; got = 0
     }
  od
}

/* The second holder attaches, writes, and leaves again unless it has stolen the volume. */
active proctype Other() {
  fence[0] = sole;
end_attach:
  atomic { size < SIZE -> if :: append(value[size], stolen) :: append(value[size], both) fi };
  atomic {
#ifndef FENCE_DOES_NOT_WAIT
    !waits ->
#endif
    taken = (fence[size] == stolen)
  };
end_write:
  atomic { size < SIZE -> append(size + 1, fence[size]); known = size };
end_leave:
  atomic { size < SIZE && !taken -> append(value[size], sole) }
}
