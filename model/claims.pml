/* Two replica sets for one block (docs/explanation/protocol.md, "Disputes"): one address, three servers, two clients.
 *
 * Servers 0 and 1 store the old set, and 0 claims the block. Server 2 founds a new set, with another epoch.
 *
 * Property (the assertion in bind): no server binds the address while another client holds it. Excepted is a
 * dispute, in which a claim was made while another claim or a lease ran: each side of a partition then takes itself
 * for the only owner. Even so, a server must not bind once it is warned: while it claimed the block, it heard the
 * claim of a server that stored the first binding. The warning lasts until its hold times out.
 *
 * A message arrives at once or is lost. There is no clock: a timer may end whenever its guard allows.
 * The comments name the methods that each part follows. README.md lists the parameters.
 */

#ifndef DISPUTES
#define DISPUTES 0
#endif
#ifndef REPLICA
#define REPLICA 1
#endif
#ifndef FORMER
#define FORMER 0
#endif
#ifndef CLAIMS
#define CLAIMS 0
#endif
#ifndef INVITES
#define INVITES 0
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define NEEDS_CLAIM 1        /* a set serves only while a claim runs */
#define MEMBERS_CLAIM 2      /* and only if the claimant is one of its members */
#define OUTSIDER 3           /* a claim that a former member begins is not a member's claim */
#define CLAIMANT_ANSWERS 4   /* a claimant becomes a member only by answering */
#define USED_SET_STAYS 5     /* a set gives way to another only if it is neither claimed nor in use */
#define STRANGER_MERGES 6    /* a new member that is already active comes from another set: compare before allocating */
#define STALE_SET_MERGES 7   /* so may any new member while no member claims the block */
#define MERGE_OUTLASTS_CUT 8 /* that comparison is awaited even if the member is unreachable */
#define DISPUTE_HOLDS 9      /* the winner of a dispute holds the block */
#define HOLD_AWAITS_MERGE 10 /* until the loser is an active member and all have compared */
#define NEWCOMER_MERGES 11   /* a member that has not compared since it joined may claim for another set: await that */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define NODES 3
#define NOBODY 3
#define OLD 1 /* the two epochs */
#define NEW 2

/* A member's entry is 0 if there is none, else its rank and state. Entries merge by their maximum. */
#define JOINING 1
#define ACTIVE 2
#define DOWN 3
#define ENTRY(rank, state) (4 * (rank) + (state))
#define MAX_RANK 2 /* a server that has dropped its set rejoins once */
#define entry(n, m) server[n].members[m]
#define state(n, m) (entry(n, m) & 3)
#define rank(n, m) (entry(n, m) >> 2)
#define is_live(n, m) (state(n, m) == JOINING || state(n, m) == ACTIVE)
#define peers(n) ((is_live(n, 0) | is_live(n, 1) << 1 | is_live(n, 2) << 2) & ~(1 << n))

/* The address's record. A later one in this list replaces an earlier one. */
#define NO_RECORD 0 /* the founder allocates it */
#define FREE_AT_0 1
#define FREE_AT_1 2
#define BOUND 3

typedef Server {
    byte members[NODES];
    unsigned epoch : 2;      /* 0 if it stores no set */
    unsigned record : 2;
    bit has_others;          /* other addresses of the block are bound */
    unsigned owner : 2;      /* whose claim runs, as far as it knows */
    unsigned outsider : 2;
    unsigned contender : 2;
    bit is_held;
    bit is_syncing;
    unsigned newcomers : 3;
    unsigned unmerged : 3;
    unsigned uncompared : 3; /* a bit for each server */
    bit is_warned            /* only the property reads this */
}
Server server[NODES];
byte greater_epoch, stronger; /* both are arbitrary; stronger is OLD or NEW */
byte claims = CLAIMS, disputes = DISPUTES, invites = INVITES;
bool is_founded;
byte holder; /* the number of clients that hold the address */

/* Variables of a single step. Clearing them keeps equal states equal. */
byte s, r, m, was_rank, turn, foreign;
bool is_accepted, is_new_round, is_changed;
inline clear() {
    s = 0; r = 0; m = 0; was_rank = 0; turn = 0;
    is_accepted = false; is_new_round = false; is_changed = false
}

#define exists(n) (REPLICA || n != 1)
#define claims_block(n) (server[n].owner == n)
#define is_claimed_by_other(n) (server[n].owner != NOBODY && !claims_block(n))
#define is_used(n) (server[n].record == BOUND || server[n].has_others)
#define founder(n) (server[n].epoch == NEW || FORMER == 2 -> 2 : 0)
#define allocator(n) (server[n].record == NO_RECORD -> founder(n) : server[n].record - 1)
#define represents(c, n) (entry(n, c) && server[n].outsider != c)
#define precedes(c, n) (founder(n) == c || founder(n) != n && (rank(n, c) < rank(n, n) || rank(n, c) == rank(n, n) && c < n))
#define is_stronger(c, n) (c == 2 -> stronger == NEW : (n == 2 -> stronger == OLD : c > n))

/* Authority.state is NORMAL. */
#define is_claim_valid(n) \
    (server[n].owner == NOBODY -> !RULE(NEEDS_CLAIM) : !RULE(MEMBERS_CLAIM) || represents(server[n].owner, n))
#define allocates(n) \
    (server[n].epoch && is_claim_valid(n) && !server[n].is_syncing && state(n, n) == ACTIVE && !server[n].is_held)

inline bind(n) {
    printf("%d binds the address to client %d\n", n, holder + 1);
    assert(!holder || disputes < DISPUTES && !server[n].is_warned);
    holder++;
    server[n].record = BOUND
}

/* --- replica sets (ReplicaSets) ---------------------------------------------------------------- */

inline compare(n) {
    server[n].uncompared = peers(n);
    is_new_round = true
}

inline resynchronise(n) {
    compare(n);
    server[n].is_syncing = server[n].uncompared != 0
}

inline note_members(n) {
    if
    :: server[n].outsider != NOBODY && is_live(n, server[n].outsider) -> server[n].outsider = NOBODY
    :: else
    fi
}

inline join(n, added) {
    entry(n, added) = ENTRY(rank(n, added) + 1, JOINING);
    server[n].newcomers = server[n].newcomers | (added != n) << added;
    note_members(n);
    compare(n)
}

inline drop(n) {
    printf("%d drops its set\n", n);
    entry(n, 0) = 0; entry(n, 1) = 0; entry(n, 2) = 0;
    server[n].epoch = 0; server[n].record = NO_RECORD; server[n].has_others = false;
    server[n].outsider = NOBODY; server[n].contender = NOBODY;
    server[n].is_syncing = false; server[n].newcomers = 0; server[n].unmerged = 0; server[n].uncompared = 0
}

/* --- claims (PeerClaims._take): r hears the claim of s ------------------------------------------ */

inline take_claim() {
    if
    :: RULE(NEWCOMER_MERGES) && server[r].newcomers >> s & 1 && !(server[r].unmerged >> s & 1) ->
        resynchronise(r);
        server[r].unmerged = server[r].unmerged | 1 << s
    :: else
    fi;
    if
    :: claims_block(r) && !(entry(r, s) -> precedes(s, r) : is_stronger(s, r)) ->
        if
        :: !is_live(r, s) -> server[r].contender = s; server[r].is_held = RULE(DISPUTE_HOLDS)
        :: else
        fi
    :: else ->
        if
        :: server[r].epoch && !claims_block(r) && server[r].owner != s ->
            server[r].outsider = (is_live(r, s) || !RULE(OUTSIDER) && entry(r, s) -> NOBODY : s)
        :: else
        fi;
        server[r].is_held = false;
        server[r].owner = s
    fi
}

inline take_member_claim() {
    if
    :: claims_block(s) && server[r].owner == NOBODY -> take_claim()
    :: else
    fi
}

/* --- SYNC (SyncReceiver.on_sync): r receives the set of s --------------------------------------- */

#define is_needed(n) (claims_block(n) || is_used(n))
#define is_superseded \
    (!(is_claimed_by_other(r) && server[r].owner != s && represents(server[r].owner, r) && !is_live(r, s)) \
     && !claims_block(r) && (!is_used(r) || !RULE(USED_SET_STAYS)))

#define has_members_claim (server[r].owner != NOBODY && represents(server[r].owner, r))
#define is_newcomer(m) (m != r && is_live(s, m) && (!entry(r, m) || rank(s, m) > rank(r, m)))
#define is_foreign(m) \
    (m != r && is_live(s, m) && !is_live(r, m) && \
     (RULE(STRANGER_MERGES) && state(s, m) == ACTIVE || RULE(STALE_SET_MERGES) && !has_members_claim))

inline merge_members() {
    was_rank = rank(r, r);
    is_changed = false;
    for (m : 0 .. NODES - 1) {
        if
        :: entry(s, m) > entry(r, m) ->
            foreign = foreign | is_foreign(m) << m;
            server[r].newcomers = server[r].newcomers | is_newcomer(m) << m;
            is_changed = is_changed || state(s, m) != ACTIVE || entry(s, m) != entry(r, m) + 1
        :: else
        fi
    }
    for (m : 0 .. NODES - 1) {
        entry(r, m) = (entry(s, m) > entry(r, m) -> entry(s, m) : entry(r, m))
    }
    note_members(r);
    if
    :: !is_live(r, r) -> join(r, r)
    :: is_live(r, r) && is_changed -> compare(r)
    :: else
    fi;
    if
    :: foreign || rank(r, r) != was_rank || server[r].epoch != server[s].epoch -> resynchronise(r)
    :: else
    fi;
    server[r].unmerged = server[r].unmerged | foreign;
    foreign = 0;
    server[r].epoch = (server[r].epoch == server[s].epoch -> server[r].epoch : greater_epoch)
}

inline receive() {
    is_accepted = true;
    is_new_round = false;
    if
    :: server[r].epoch && server[r].epoch != server[s].epoch ->
        is_accepted = is_needed(s);
        take_member_claim();
        if
        :: is_accepted && is_superseded -> drop(r)
        :: else
        fi
    :: else
    fi;
    if
    :: is_accepted && server[r].epoch -> merge_members()
    :: !server[r].epoch && is_live(s, r) && rank(s, r) < MAX_RANK && (is_needed(s) || state(s, r) == JOINING) ->
        entry(r, 0) = entry(s, 0); entry(r, 1) = entry(s, 1); entry(r, 2) = entry(s, 2);
        entry(r, r) = (state(s, r) == JOINING -> entry(s, r) : ENTRY(rank(s, r) + 1, JOINING));
        server[r].epoch = server[s].epoch;
        resynchronise(r)
    :: else -> is_accepted = false
    fi;
    is_accepted = is_accepted && is_live(r, s);
    if
    :: is_accepted -> take_member_claim()
    :: else
    fi
}

/* One section from a to b. If is_answered, b's answer with its records arrives too. */
inline exchange(a, b, is_answered) {
    s = a; r = b; turn = 0;
    do
    :: receive();
        if
        :: turn == 0 && is_answered && is_accepted -> turn = 1; s = b; r = a
        :: else -> break
        fi
    od;
    if
    :: turn == 1 && is_accepted ->
        printf("%d answers with its records\n", b);
        server[a].record = (server[b].record > server[a].record -> server[b].record : server[a].record);
        server[a].has_others = server[a].has_others || server[b].has_others;
        server[a].uncompared = server[a].uncompared & (is_new_round -> 7 : ~(1 << b));
        server[a].is_syncing = server[a].is_syncing && server[a].uncompared;
        server[a].newcomers = server[a].newcomers & server[a].uncompared;
        server[a].unmerged = server[a].unmerged & server[a].uncompared
    :: else
    fi
}

/* --- behaviour ---------------------------------------------------------------------------------- */

/* An inquiry is refused while a claim runs, and a lease outlasts no claim. A dispute ignores both. */
#define is_unclaimed (server[0].owner == NOBODY && server[1].owner == NOBODY && server[2].owner == NOBODY && !holder)
#define has_outwaited(n, c) (server[n].contender == c && !server[n].is_held)
#define rival(n) (is_claimed_by_other(n) -> server[n].owner : server[n].contender)

/* The search ends where the assertion can no longer fail. */
#define may_fail(n) \
    (exists(n) && server[n].record != BOUND && \
     (disputes == DISPUTES || server[n].is_warned || claims || claims_block(0) + claims_block(1) + claims_block(2) > 1))
#define is_over (holder == 2 || !may_fail(0) && !may_fail(1) && !may_fail(2))
#define WHEN(condition) d_step { greater_epoch && !is_over && (condition) ->

/* What a server does by itself. */
#define me _pid
active [NODES] proctype node() {
end:
    do
    :: WHEN(allocates(me) && server[me].record != BOUND && allocator(me) == me) bind(me) }
    :: WHEN(server[me].owner != NOBODY)
        printf("%d sees the claim of %d expire\n", me, server[me].owner);
        if
        :: claims_block(me) -> resynchronise(me); clear()
        :: else
        fi;
        server[me].owner = NOBODY }
    :: WHEN(me == 2 && !is_founded && !server[me].epoch && server[me].owner == NOBODY && (is_unclaimed || disputes))
        printf("%d claims the block and founds a set\n", me);
        disputes = disputes - !is_unclaimed; is_founded = true;
        server[me].epoch = NEW; entry(me, me) = ENTRY(0, ACTIVE);
        server[me].owner = me }
    /* ClaimTakeover.review */
    :: WHEN(claims && server[me].epoch && !server[me].is_syncing && server[me].owner == NOBODY && (is_unclaimed || disputes))
        printf("%d claims the block again\n", me);
        disputes = disputes - !is_unclaimed; claims--;
        server[me].owner = me }
    :: WHEN(claims && !server[me].is_syncing && is_claimed_by_other(me) && represents(server[me].owner, me))
        printf("%d takes the claim over\n", me);
        claims--; server[me].owner = me }
    /* ReplicaSelector.reconcile */
    :: WHEN(server[me].epoch && rival(me) != NOBODY && !is_live(me, rival(me)) &&
            (!is_claimed_by_other(me) || represents(rival(me), me) || !RULE(CLAIMANT_ANSWERS)))
        m = rival(me);
        printf("%d adds the claimant %d\n", me, m);
        join(me, m); clear() }
    /* AddressTakeover.activate */
    :: WHEN(state(me, me) == JOINING && !server[me].uncompared &&
            (state(me, 0) == ACTIVE || state(me, 1) == ACTIVE || state(me, 2) == ACTIVE))
        printf("%d becomes active\n", me);
        entry(me, me)++ }
    /* ReplicaSets.finish_sync */
    :: WHEN(server[me].is_syncing && NEEDS(MERGE_OUTLASTS_CUT, !server[me].unmerged))
        printf("%d stops waiting for unreachable members\n", me);
        server[me].is_syncing = false }
    /* ReplicaSets.settle_dispute */
    :: WHEN(server[me].contender != NOBODY && is_live(me, server[me].contender) &&
            (state(me, server[me].contender) == ACTIVE && !server[me].uncompared || !RULE(HOLD_AWAITS_MERGE)))
        printf("%d ends the dispute\n", me);
        server[me].contender = NOBODY; server[me].is_held = false }
    :: WHEN(server[me].is_held)
        printf("%d has held the block for a lease time\n", me);
        server[me].is_held = false; server[me].is_warned = false }
    od
}

/* What one server sends to another. */
#define from ((_pid - NODES) / 2)
#define to ((from + 1 + (_pid - NODES) % 2) % NODES)
active [NODES * 2] proctype link() {
end:
    do
    :: WHEN(exists(to) && claims_block(from))
        printf("%d hears the claim of %d\n", to, from);
        server[to].is_warned = server[to].is_warned ||
            claims_block(to) && server[from].record == BOUND && !has_outwaited(to, from);
        s = from; r = to;
        take_claim(); clear() }
    /* To members, to a rival claimant, and from the claimant to a server whose set it has declined. */
    :: WHEN(exists(to) && server[from].epoch && (entry(from, to) || server[from].owner == to || claims_block(from)))
        printf("%d sends its set to %d\n", from, to);
        exchange(from, to, false); clear() }
    :: WHEN(server[from].uncompared >> to & 1)
        printf("%d asks %d for a comparison\n", from, to);
        exchange(from, to, true); clear() }
    /* ReplicaSelector.adjust_members */
    :: WHEN(exists(to) && invites && from == 2 && claims_block(from) && !server[from].is_syncing && !is_live(from, to))
        printf("%d adds %d as a replica\n", from, to);
        invites--; s = from; r = to;
        join(s, r); clear() }
    od
}

init {
    atomic {
        for (m : 0 .. NODES - 1) {
            server[m].owner = NOBODY; server[m].outsider = NOBODY; server[m].contender = NOBODY
        }
        if
        :: FORMER < 2 -> server[0].record = NO_RECORD
        :: FORMER == 2 -> server[0].record = FREE_AT_0
        :: REPLICA -> server[0].record = FREE_AT_1
        fi;
        if
        :: server[0].has_others = false
        :: server[0].has_others = true
        fi;
        for (m : 0 .. REPLICA) {
            server[m].epoch = OLD; server[m].owner = 0;
            server[m].record = server[0].record; server[m].has_others = server[0].has_others;
            entry(m, 0) = ENTRY(FORMER == 2, ACTIVE); entry(m, 1) = REPLICA * ENTRY(1, ACTIVE);
            entry(m, 2) = (FORMER -> ENTRY(FORMER == 1, DOWN) : 0)
        }
        clear();
        if
        :: stronger = OLD
        :: DISPUTES -> stronger = NEW
        fi;
        if
        :: greater_epoch = OLD
        :: greater_epoch = NEW
        fi
    }
}
