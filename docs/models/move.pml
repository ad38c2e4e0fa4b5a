/* The switch of a volume that moves to another pool (rule R27): two copysets in each pool, one client, the
 * worker and the metaservers.
 *
 * A copyset is one value and one admitted epoch: what its log guarantees is in fencing.pml. Orders reach the
 * copysets one by one, maps reach the client late or are skipped, and an answer may arrive after a newer map.
 * The metaservers may give up a freeze at any moment, as a timeout, a cancellation or a new leader does.
 *
 * Checked: the client never gets an error; whichever copyset admits it has its last acknowledged write; at every
 * moment, a restore of the metadata finds all acknowledged writes on the side that it chooses; the client is
 * never left waiting. Deliberate bugs, each must be found: see tools/model.
 */
#define WRITES 3
#define FREEZES 2
#define SOURCE 0
#define TARGET 1
#define AT(side, i) (2 * (side) + (i))

byte value[4];
byte admits[4] = 1;  /* 0: no epoch. The target counts its own, so its worker may have the client's number */
byte ceiling[4] = 1; /* fences only rise */
bool deleted[2];     /* of the source */

/* the metaservers' state */
mtype = { copying, frozen, switched, done };
mtype step = copying;
byte side = SOURCE, epoch = 1, last_epoch = 1, freezes;
bool admitted = true; /* the fence admits `epoch`; otherwise it admits none */
bool moving = true;   /* what a map says now */
bool confirmed;       /* the client has a map that says so */
byte cut[2];          /* the newest hidden snapshot */
byte idle_epoch;      /* `last_epoch` at its cut, if no client could write then */
bool has_cut, copied;

#define FENCED_EVERYWHERE (ceiling[AT(side, 0)] == last_epoch && ceiling[AT(side, 1)] == last_epoch)

/* the client */
mtype = { none, ok, refused };
byte my_side = SOURCE, my_epoch = 1;
bool my_moving;
byte acknowledged[2]; /* ghost */

inline thaw() { last_epoch++; epoch = last_epoch; admitted = true }

active proctype Stores() {
  byte i;
end:
  do
  :: atomic { ceiling[AT(side, 0)] < last_epoch || ceiling[AT(side, 1)] < last_epoch ->
       if :: ceiling[AT(side, 0)] < last_epoch -> i = 0 :: ceiling[AT(side, 1)] < last_epoch -> i = 1 fi;
       ceiling[AT(side, i)] = last_epoch;
       admits[AT(side, i)] = (admitted -> epoch : 0);
       i = 0 }
  :: atomic { side == TARGET && !deleted[0] -> deleted[0] = true; admits[0] = 0; value[0] = 0 }
  :: atomic { side == TARGET && !deleted[1] -> deleted[1] = true; admits[1] = 0; value[1] = 0 }
  od
}

active proctype Metaservers() {
end:
  do
  /* a round: a snapshot, which the worker then copies */
  :: atomic { side == SOURCE && (!has_cut || copied) ->
       cut[0] = value[0]; cut[1] = value[1]; has_cut = true; copied = false;
#ifdef CUT_BEFORE_FENCE
       idle_epoch = (step == frozen -> last_epoch : 0) }
#else
       idle_epoch = (step == frozen && FENCED_EVERYWHERE -> last_epoch : 0) }
#endif
  :: atomic { side == SOURCE && has_cut && !copied -> value[2] = cut[0]; value[3] = cut[1]; copied = true }
  :: atomic { step == copying && freezes < FREEZES &&
#ifndef FREEZE_BEFORE_CONFIRMATION
       confirmed &&
#endif
       true -> step = frozen; freezes++; last_epoch++; admitted = false }
  :: atomic { step == frozen -> step = copying; thaw() }
  :: atomic { step == frozen && copied &&
#ifdef CUT_OF_AN_EARLIER_FREEZE
       idle_epoch != 0
#else
       idle_epoch == last_epoch
#endif
       -> step = switched; side = TARGET; last_epoch++ }
  :: atomic { step == switched &&
#ifndef ADMIT_BEFORE_DELETION
       deleted[0] && deleted[1] &&
#endif
       true -> step = done; thaw() }
  :: atomic { step == done && moving && FENCED_EVERYWHERE -> moving = false }
  od
}

#ifdef OLD_EPOCH_IN_THE_TARGET
#define MAP_EPOCH epoch
#else
#define MAP_EPOCH (step == switched -> last_epoch : epoch)
#endif
#define HAS_NEWEST_MAP (my_side == side && my_epoch == MAP_EPOCH && my_moving == moving)

active proctype Client() {
  byte count, i;
  bool pending, sent_while_moving;
  mtype answer = none;
end:
  do
  /* another place or epoch closes all connections, so that no earlier answer counts */
  :: atomic { !HAS_NEWEST_MAP ->
       if :: my_side != side || my_epoch != MAP_EPOCH -> answer = none :: else fi;
       my_side = side; my_epoch = MAP_EPOCH; my_moving = moving }
  :: atomic { my_moving && !confirmed -> confirmed = true }
  :: atomic { !pending && count < WRITES -> if :: i = 0 :: i = 1 fi; count++; pending = true }
  :: atomic { pending && answer == none ->
       sent_while_moving = my_moving;
       if
       :: admits[AT(my_side, i)] == my_epoch ->
          assert(value[AT(my_side, i)] >= acknowledged[i]);
          value[AT(my_side, i)] = count; answer = ok
       :: else -> answer = refused
       fi }
  :: atomic { answer == ok -> acknowledged[i] = count; pending = false; answer = none }
  :: atomic { answer == refused ->
#ifdef ONLY_THE_NEWEST_MAP_COUNTS
       assert(my_moving);
#else
       assert(my_moving || sent_while_moving);
#endif
       /* once everything has settled, the client is admitted */
       assert(!(admitted && FENCED_EVERYWHERE && HAS_NEWEST_MAP) || admits[AT(my_side, i)] == my_epoch);
       answer = none }
  od
}

/* The lowest data id that no copyset has deleted is the volume. */
#define RESTORED (deleted[0] || deleted[1] -> TARGET : SOURCE)
active proctype Restore() {
end:
  atomic { value[AT(RESTORED, 0)] < acknowledged[0] || value[AT(RESTORED, 1)] < acknowledged[1] -> assert(false) }
}
