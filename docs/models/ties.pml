/* Two replicas whose ties the metaservers break (rule R28).
 *
 * An entry is a term and the configuration in force from there on. Every committed entry stands for an acknowledged
 * write. Entry 0 is committed in term 1, which replica 0 leads. What a replica knows is durable at once (election.pml
 * covers the rest), so a crash only ends its role and its permission to lead alone. A damaged replica loses any end
 * of its log, its vote and terms, and knows that it may have.
 *
 * A request may arrive at any time and again, for any term that the asker has reached. So may an order that was once
 * given, even after a restore. An answer may be late; it names its move's id, so a new id discards it.
 * With THIRD, replica 2 is the learner of an ordinary move that replaces replica 1. The move may be cancelled.
 * Consent, leases and space are not modelled.
 *
 * Checked: never two leaders that can commit; a new leader has every acknowledged write; so has every undamaged
 * replica in the table, unless a third may vote or the copyset is doubted.
 * Deliberate bugs, each must be found: see tools/model. The NEVER_* flags deny that a good path exists.
 */
#ifndef MAXTERM
#define MAXTERM 5
#endif
#ifndef MAXLEN
#define MAXLEN 3
#endif
#ifndef MAXCRASH
#define MAXCRASH 0
#endif
#ifndef MAXDAMAGE
#define MAXDAMAGE 0
#endif
#ifndef MAXRESTORE
#define MAXRESTORE 0
#endif
#ifdef THIRD
#define N 3
#else
#define N 2
#endif
#define NONE 7
#define FOLLOWER 0
#define CANDIDATE 1
#define LEADER 2

/* the steps of a move: of a return, and of an ordinary one */
#define IDLE 0
#define DEMOTE 1
#define FILL 2
#define COPY 3
#define PROMOTE 4
#define REMOVE 5
#define CANCEL 6

typedef Log { byte size; byte term[MAXLEN + 1]; byte voters[MAXLEN + 1]; byte learners[MAXLEN + 1] };

Log log[N];
byte term[N], role[N], commit[N];
bool voted[N];
byte votes[N];         /* of a candidate: bit per undamaged voter */
byte damaged_votes[N];
byte match_of[N * N];
byte demotes[N];       /* the permission to lead alone: the bit of the other replica */
bool damaged[N];
bool may_mend[N];      /* R3: it stood for election after the damage */
byte crashes, damages, restores;

/* the metaservers */
byte table = 3, step, target, move_term;
bool doubted;
byte doubt_term;       /* the term of the first confirmation since the restore */
byte answer;           /* under way for the present id and step; 0 is none */

/* what has been sent, and may arrive at any time */
byte reached[N];       /* requests: the highest term */
byte orders[N * N];    /* DEMOTE: bit per term */
byte promote_at = NONE;
byte leaving;          /* REMOVE: bit per member */

/* ghosts */
Log acknowledged;
hidden byte k, able, same;

#define BIT(j) (1 << (j))
#define HAS(set, j) (((set) >> (j)) & 1)
#define COUNT(v) (((v) & 1) + (((v) >> 1) & 1) + (((v) >> 2) & 1))
#define MATCH(i, j) match_of[(i) * N + (j)]
#define ORDERS(i, j) orders[(i) * N + (j)]
#define LAST(i) log[i].term[log[i].size]
#define VOTERS(i) log[i].voters[log[i].size]
#define LEARNERS(i) log[i].learners[log[i].size]
#define MAJORITY(set, i) (2 * COUNT((set) & VOTERS(i)) > COUNT(VOTERS(i)))
#define UP_TO_DATE(i, j) (LAST(i) > LAST(j) || (LAST(i) == LAST(j) && log[i].size >= log[j].size))
#define ROOM(i) (log[i].size < MAXLEN)
#define EVERY(F, i) (F(i, 0) | F(i, 1) << 1 | F(i, N - 1) << (N - 1))
#define OBEYS(i, j) (!damaged[j] && term[j] <= term[i])
#define FOLLOWS(i, j) (!damaged[j] && term[j] == term[i])
#define HOLDS_NEXT(i, j) (i == j || MATCH(i, j) >= next)
#define CAN_COMMIT(i) (role[i] == LEADER && MAJORITY(EVERY(OBEYS, i), i))
/* The configuration is committed, and so is an entry of the leader's term. */
#define SETTLED(i) (role[i] == LEADER && log[i].term[commit[i]] == term[i] && \
  log[i].voters[commit[i]] == VOTERS(i) && log[i].learners[commit[i]] == LEARNERS(i))
#define CONFIRMS(i) (SETTLED(i) && MAJORITY(EVERY(FOLLOWS, i), i))
#define COMPLETE(i) (log[i].size >= acknowledged.size && \
  log[i].term[acknowledged.size] == acknowledged.term[acknowledged.size])
#define THIRD_MAY_VOTE (step >= PROMOTE && promote_at != NONE)

inline check() {
  able = 0;
  for (k : 0 .. N - 1) {
    able = able + CAN_COMMIT(k);
    assert(!HAS(table, k) || damaged[k] || doubted || THIRD_MAY_VOTE || COMPLETE(k))
  }
  assert(able <= 1);
#ifndef ORDER_WITHOUT_TERM
  /* Only to save states: once no term can go back, an order for a past term is forgotten. */
  for (k : 0 .. N * N - 1) {
    orders[k] = (damages < MAXDAMAGE -> orders[k] : orders[k] >> term[k / N] << term[k / N])
  }
#endif
  skip
}

inline step_down(who) {
  role[who] = FOLLOWER; votes[who] = 0; damaged_votes[who] = 0; may_mend[who] = false;
  MATCH(who, 0) = 0; MATCH(who, 1) = 0; MATCH(who, N - 1) = 0
}

inline next_term(who) {
  step_down(who);
  term[who]++; voted[who] = true;
  reached[who] = (term[who] > reached[who] -> term[who] : reached[who])
}

/* Another replica's higher term ends the permission. */
inline raise(who, newer) {
  if
  :: newer > term[who] ->
     step_down(who);
     term[who] = newer; voted[who] = false;
#ifndef PERMISSION_OUTLIVES_A_TERM
     demotes[who] = 0;
#endif
     reached[who] = (newer > reached[who] -> newer : reached[who])
  :: else
  fi
}

inline append(who, new_voters, new_learners) {
  log[who].voters[log[who].size + 1] = new_voters;
  log[who].learners[log[who].size + 1] = new_learners;
  log[who].size++;
  LAST(who) = term[who];
  printf("%d appends entry %d in term %d: voters %d, learners %d\n", who, log[who].size, term[who], VOTERS(who),
         LEARNERS(who))
}

inline lead(who) {
  printf("%d leads in term %d\n", who, term[who]);
  assert(COMPLETE(who) || acknowledged.term[acknowledged.size] > term[who]);
  role[who] = LEADER; votes[who] = 0; damaged_votes[who] = 0; damaged[who] = false
}

/* A damaged voter of two gives no vote. Its configuration may be an old one in which it is no voter of two, so the
 * candidate decides, too: with two voters, it counts no vote of a damaged replica, not even its own. */
#if defined(DAMAGED_VOTES)
#define ABSTAINS(j) false
#define COUNTS_DAMAGED(i) true
#elif defined(ONLY_THE_DAMAGED_ABSTAINS)
#define ABSTAINS(j) (damaged[j] && HAS(VOTERS(j), j) && COUNT(VOTERS(j)) == 2)
#define COUNTS_DAMAGED(i) (!ABSTAINS(i))
#else
#define ABSTAINS(j) (damaged[j] && HAS(VOTERS(j), j) && COUNT(VOTERS(j)) == 2)
#define COUNTS_DAMAGED(i) (COUNT(VOTERS(i)) != 2)
#endif
/* R3 and R21: a majority that is whole, or everybody if the damaged ones are no majority */
#define WINS(i) (MAJORITY(votes[i], i) || \
  (COUNTS_DAMAGED(i) && (votes[i] | damaged_votes[i]) == VOTERS(i) && !MAJORITY(damaged_votes[i], i)))

inline count_vote(who, voter) {
  if
  :: damaged[voter] -> damaged_votes[who] = damaged_votes[who] | BIT(voter)
  :: else -> votes[who] = votes[who] | BIT(voter)
  fi
}

/* Loses the entries behind `keep`, and goes back to the term `back`. */
#define DAMAGE(keep, back) d_step { \
  damages < MAXDAMAGE && keep <= log[i].size && log[i].term[keep] <= back && back <= term[i] -> \
  damages++; damaged[i] = true; demotes[i] = 0; step_down(i); \
  for (k : keep + 1 .. MAXLEN) { log[i].term[k] = 0; log[i].voters[k] = 0; log[i].learners[k] = 0 }; \
  log[i].size = keep; term[i] = back; voted[i] = false; commit[i] = 0; \
  printf("%d is damaged: back to entry %d and term %d\n", i, keep, back); check() }
#define DAMAGES(keep) DAMAGE(keep, log[i].term[keep]) :: DAMAGE(keep, term[i])

proctype Replica(byte i) {
  byte next;
end:
  do
  /* stands for election; with the permission, this is a campaign that has failed or is about to win */
  :: d_step { term[i] < MAXTERM && ROOM(i) && HAS(VOTERS(i), i) ->
       next_term(i);
       role[i] = CANDIDATE; may_mend[i] = damages > 0;
       count_vote(i, i);
       printf("%d stands in term %d\n", i, term[i]); check()
     }
  :: d_step { role[i] == CANDIDATE && ROOM(i) && !demotes[i] && WINS(i) ->
       lead(i); append(i, VOTERS(i), LEARNERS(i)); check()
     }
  :: d_step { role[i] == CANDIDATE && ROOM(i) && demotes[i] ->
       lead(i); append(i, BIT(i), demotes[i]); demotes[i] = 0; check()
     }

#ifdef WRITES
  /* takes a write that is neither its first entry nor a change of members */
  :: d_step { role[i] == LEADER && ROOM(i) -> append(i, VOTERS(i), LEARNERS(i)); check() }
#endif

  /* commits the first entry of its term that is not committed */
  :: d_step { role[i] == LEADER && commit[i] < log[i].size ->
       next = commit[i] + 1;
       do :: log[i].term[next] != term[i] -> next++ :: else -> break od;
       if
       :: MAJORITY(EVERY(HOLDS_NEXT, i), i) ->
          commit[i] = next;
          printf("%d commits entry %d\n", i, next);
          for (k : 1 .. next) {
            assert(k > acknowledged.size || acknowledged.term[k] == log[i].term[k]);
            acknowledged.term[k] = log[i].term[k]
          }
          acknowledged.size = (next > acknowledged.size -> next : acknowledged.size);
#ifdef NEVER_COMMITS_ALONE
          assert(VOTERS(i) != BIT(i));
#endif
          if :: !HAS(VOTERS(i), i) && next == log[i].size -> step_down(i) :: else fi
       :: else
       fi;
       next = 0; check()
     }

  :: d_step { crashes < MAXCRASH && (role[i] != FOLLOWER || demotes[i] || commit[i]) ->
       crashes++; step_down(i); demotes[i] = 0; commit[i] = 0;
       printf("%d restarts\n", i); check()
     }
#if MAXDAMAGE > 0
  :: DAMAGES(0) :: DAMAGES(1) :: DAMAGES(2) :: DAMAGES(3)
#endif

  /* answers the order of the present step */
  :: d_step { step == DEMOTE && table == BIT(i) && log[i].term[commit[i]] > move_term -> answer = 1 }
  :: d_step { step == FILL && CONFIRMS(i) && VOTERS(i) == (table | BIT(target)) -> answer = 1 }
  :: d_step { doubted && CONFIRMS(i) && VOTERS(i) == table -> answer = term[i] }
#ifdef THIRD
  :: d_step { step == COPY && SETTLED(i) && HAS(LEARNERS(i), 2) ->
       next = commit[i];
       do
       :: next > 0 && log[i].voters[next - 1] == VOTERS(i) && log[i].learners[next - 1] == LEARNERS(i) -> next--
       :: else -> break
       od;
       answer = next + 1; next = 0
     }
  :: d_step { step == PROMOTE && CONFIRMS(i) && VOTERS(i) == 7 -> answer = 1 }
  :: d_step { step == REMOVE && CONFIRMS(i) && VOTERS(i) == 5 -> answer = 1 }
  :: d_step { step == CANCEL && CONFIRMS(i) && VOTERS(i) == 3 && LEARNERS(i) == 0 -> answer = 1 }

  /* the order that has added the learner arrives again */
  :: d_step { SETTLED(i) && ROOM(i) && !HAS(VOTERS(i) | LEARNERS(i), 2) ->
       append(i, VOTERS(i), LEARNERS(i) | BIT(2)); check()
     }

  /* PROMOTE of the ordinary move: only in the configuration that it names */
  :: d_step { promote_at != NONE && SETTLED(i) && ROOM(i) && HAS(LEARNERS(i), 2) && MATCH(i, 2) >= commit[i] ->
       same = promote_at <= log[i].size;
#ifndef PROMOTION_WITHOUT_INDEX
       for (k : promote_at .. log[i].size) {
         same = same && log[i].voters[k] == VOTERS(i) && log[i].learners[k] == LEARNERS(i)
       }
#endif
       if :: same -> append(i, VOTERS(i) | BIT(2), LEARNERS(i) & ~BIT(2)) :: else fi;
       check()
     }
#endif

  /* A restore that believes a leader forgets the terms of the orders that are under way. */
#ifdef RESTORE_TRUSTS_A_SOLE_VOTER
  :: d_step { restores < MAXRESTORE && role[i] == LEADER && VOTERS(i) == BIT(i) ->
       restores++; table = BIT(i); step = FILL; target = 1 - i; move_term = 0; answer = 0;
       doubted = false; doubt_term = 0;
       printf("restore: %d is the only voter\n", i); check()
     }
#endif
#ifdef RESTORE_TRUSTS_TWO_VOTERS
  :: d_step { restores < MAXRESTORE && CONFIRMS(i) && VOTERS(i) == 3 ->
       restores++; table = 3; step = IDLE; target = 0; move_term = 0; answer = 0;
       printf("restore: %d confirms both voters\n", i); check()
     }
#endif
  od
}

#ifdef ORDER_WITHOUT_TERM
#define ORDERED(i, j) (ORDERS(i, j) != 0)
#else
#define ORDERED(i, j) HAS(ORDERS(i, j), term[i])
#endif
#ifdef IGNORES_THE_TABLE
#define LISTED(i, j) true
#else
#define LISTED(i, j) (HAS(table, i) && (HAS(table, j) || target == j))
#endif
#ifdef TIE_DURING_PROMOTION
#define TIES_BREAK (!doubted)
#else
#define TIES_BREAK (!doubted && !THIRD_MAY_VOTE)
#endif
#ifdef RETURN_PROMOTES_A_THIRD
#define MAY_RETURN(i) true
#else
#define MAY_RETURN(i) (COUNT(VOTERS(i)) == 1)
#endif

inline break_tie(asked) {
#ifdef LATE_REQUEST_LOWERS_THE_TERM
  move_term = asked;
#else
  move_term = (asked > move_term -> asked : move_term);
#endif
#ifndef ANSWER_WITHOUT_ID
  answer = 0;
#endif
  table = BIT(i); target = j; step = DEMOTE;
  ORDERS(i, j) = ORDERS(i, j) | BIT(move_term);
#ifdef NO_DEMOTE_STEP
  step = FILL;
#endif
  printf("the request of %d in term %d is accepted\n", i, asked); check()
}
#define REQUEST(asked) d_step { asked <= reached[i] && asked + 2 <= MAXTERM && LISTED(i, j) && TIES_BREAK -> \
  break_tie(asked) }

/* What replica i does to replica j, or because of it. */
proctype Pair(byte i, j) {
end:
  do
  /* asks for a vote */
  :: d_step { role[i] == CANDIDATE && !demotes[i] && HAS(VOTERS(i), j) && term[j] <= term[i] ->
       raise(j, term[i]);
       if
       :: !voted[j] && UP_TO_DATE(i, j) && !ABSTAINS(j) ->
          voted[j] = true; count_vote(i, j);
          printf("%d votes for %d in term %d\n", j, i, term[i])
       :: else
       fi;
       check()
     }

  /* hears of a higher term */
  :: d_step { role[i] != FOLLOWER && term[j] > term[i] -> raise(i, term[j]); check() }

  /* sends its log */
  :: d_step { role[i] == LEADER && HAS(VOTERS(i) | LEARNERS(i), j) && term[j] <= term[i] &&
              (!damaged[j] || may_mend[i]) ->
       raise(j, term[i]);
       step_down(j);
       for (k : 0 .. MAXLEN) {
         log[j].term[k] = log[i].term[k]; log[j].voters[k] = log[i].voters[k]; log[j].learners[k] = log[i].learners[k]
       }
       log[j].size = log[i].size; damaged[j] = false; voted[j] = true;
       commit[j] = (commit[i] > commit[j] -> commit[i] : commit[j]);
       MATCH(i, j) = log[i].size;
       printf("%d has the log of %d\n", j, i); check()
     }

  /* its request reaches the metaservers; one for a later term could not be obeyed within the bounds */
  :: REQUEST(1) :: REQUEST(2) :: REQUEST(3) :: REQUEST(4)

  /* obeys DEMOTE */
  :: d_step { ORDERED(i, j) && term[i] < MAXTERM && !damaged[i] && VOTERS(i) == (BIT(i) | BIT(j)) ->
       next_term(i); demotes[i] = BIT(j);
       printf("%d obeys, and goes to term %d\n", i, term[i]); check()
     }

  /* PROMOTE of a return, of this one or of any earlier one, names no index, so it only ever makes a second voter */
  :: d_step { MAY_RETURN(i) && SETTLED(i) && ROOM(i) && HAS(LEARNERS(i), j) && !damaged[j] &&
              MATCH(i, j) >= commit[i] ->
       append(i, VOTERS(i) | BIT(j), LEARNERS(i) & ~BIT(j)); check()
     }
  od
}

#ifdef THIRD
/* REMOVE takes a learner or one of three voters. */
proctype Removal(byte i, j) {
end:
  do
  :: d_step { HAS(leaving, j) && SETTLED(i) && ROOM(i) && (HAS(LEARNERS(i), j) || VOTERS(i) == 7) ->
       append(i, VOTERS(i) & ~BIT(j), LEARNERS(i) & ~BIT(j)); check()
     }
  od
}
#endif

proctype Metaservers() {
end:
  do
  :: d_step { step == DEMOTE && answer ->
       step = FILL; answer = 0;
       printf("DEMOTE ends\n")
     }
  :: d_step { step == FILL && answer ->
       table = table | BIT(target); step = IDLE; target = 0; move_term = 0; answer = 0;
       printf("the table has both\n");
#ifdef NEVER_RETURNS
       assert(log[0].voters[1] == 3 || acknowledged.size < 2);
#endif
       check()
     }

#if MAXRESTORE > 0
  /* The copy is from the beginning. Any other would do as well: every copyset is doubted, even one with a leader. */
  :: d_step { restores < MAXRESTORE ->
       restores++; table = 3; step = IDLE; target = 0; move_term = 0; answer = 0; doubt_term = 0;
#ifndef RESTORE_TRUSTS_ITS_COPY
       doubted = true;
#endif
       printf("restore\n"); check()
     }
  /* An order from before the restore may name the term of the first confirmation, but no later one. */
  :: d_step { doubted && answer ->
#ifdef DOUBT_ENDS_IN_THE_SAME_TERM
       doubted = false;
#else
       if
       :: doubt_term == 0 -> doubt_term = answer
       :: doubt_term != 0 && answer > doubt_term -> doubted = false; doubt_term = 0
       :: else
       fi;
#endif
       printf("both voters are confirmed in term %d\n", answer);
#ifdef NEVER_ENDS_DOUBT
       assert(doubted);
#endif
       answer = 0; check()
     }
#endif

#ifdef THIRD
  :: d_step { step == COPY && answer ->
       promote_at = answer - 1; step = PROMOTE; answer = 0;
       printf("the third may vote, at index %d\n", promote_at)
     }
  :: d_step { step == PROMOTE && answer -> step = REMOVE; answer = 0; leaving = BIT(1) }
  :: d_step { step == COPY || step == PROMOTE ->
       step = CANCEL; answer = 0; leaving = BIT(2);
       printf("the move is cancelled\n")
     }
  :: d_step { (step == REMOVE || step == CANCEL) && answer ->
       table = (step == REMOVE -> 5 : 3); step = IDLE; answer = 0;
       printf("the move ends: table %d\n", table);
#ifdef NEVER_MOVES
       assert(table != 5);
#endif
       check()
     }
#endif
  od
}

init {
  byte i, j;
  atomic {
    acknowledged.term[0] = 1;
    for (i : 0 .. N - 1) {
      term[i] = 1; reached[i] = 1; log[i].term[0] = 1; log[i].voters[0] = 3;
#ifdef THIRD
      log[i].learners[0] = BIT(2);
#endif
      run Replica(i);
      for (j : 0 .. N - 1) {
        if :: i != j -> run Pair(i, j) :: else fi;
#ifdef THIRD
        if :: j != 0 -> run Removal(i, j) :: else fi
#endif
      }
    }
#ifdef THIRD
    step = COPY;
#endif
    role[0] = LEADER;
    run Metaservers()
  }
}
